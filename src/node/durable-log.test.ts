import assert from "node:assert/strict";
import { test } from "node:test";
import type { Log } from "../storage/log.ts";
import { DurableLog } from "./durable-log.ts";

test("that the log has fallen back to the page cache is said once", () => {
  const log = { isDirect: true, sync: (done: (sequence: number) => void) => done(1) };
  const lines: string[] = [];
  const logger = { info: (line: string) => void lines.push(line) };
  const options = { stateFlushed: async () => {}, synced: () => {}, fatal: assert.ifError };
  const durable = new DurableLog(log as unknown as Log, logger, options);
  durable.sync(() => {});
  assert.equal(lines.length, 0);
  log.isDirect = false;
  for (let i = 0; i < 3; i++) durable.sync(() => {});
  assert.match(lines.join("\n"), /^.*O_DIRECT.*$/);
});
