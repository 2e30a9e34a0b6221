import assert from "node:assert/strict";
import { test } from "node:test";
import type { Logger } from "./logger.ts";
import { TraceLog } from "./trace-log.ts";

test("the log says once, in plain words, when a master serves and when it wants another leader", () => {
  const lines: string[] = [];
  const say = (message: string) => void lines.push(message);
  const logger: Logger = { debug: say, info: say, warn: say, error: say, component: () => logger };
  const log = new TraceLog(logger, false, String);
  for (const serves of [false, true, true, false, false, true]) log.serving(serves, 1);
  log.write({ kind: "stop", regency: 1, reason: "silent" });
  assert.deepEqual(lines, ["ready to serve", "serves nobody for now", "caught up", "wants another leader"]);
});
