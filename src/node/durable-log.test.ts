import assert from "node:assert/strict";
import { mkdtempSync, rmSync, write } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { type Log, openLog } from "../storage/log.ts";
import { Table } from "../store/engine.ts";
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

test("no state comes to the disk before the log has the records of its step", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-durable-log-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const disk = Promise.withResolvers<void>();
  const { log, recovery } = openLog(join(folder, "log"), {
    owner: Uint8Array.of(1),
    onFailure: assert.ifError,
    write: (...asked) => void disk.promise.then(() => write(...asked)),
  });
  const engine = new LmdbEngine({ path: join(folder, "state"), writeSizeBytes: 1 });
  const options = { stateFlushed: () => engine.flushed(), synced: () => {}, fatal: assert.ifError };
  const durable = new DurableLog(log, { info: () => {} }, options);
  engine.beforeWrite = () => durable.caughtUp();
  const key = Uint8Array.of(1);
  for (const value of [1, 2]) {
    // As in a step: the store commits, and then the loop appends.
    engine.put(Table.record, key, Uint8Array.of(value));
    engine.commit();
    durable.append(recovery.nextSequence + value - 1, Uint8Array.of(value));
  }
  const flushed = engine.flushed();
  assert.equal(await Promise.race([flushed, sleep(300, "waits")]), "waits");
  const closed = durable.close();
  disk.resolve();
  await Promise.all([flushed, closed]);
  assert.equal(engine.bufferedSizeBytes, 0);
  assert.equal(engine.get(Table.record, key)![0], 2);
  await engine.close();
});
