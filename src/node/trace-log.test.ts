import assert from "node:assert/strict";
import { test } from "node:test";
import { marksOf } from "../store/differences.ts";
import { NodeHasher } from "./crypto.ts";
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

test("the log says once that a quorum is not reached, but not of a moment, and that it is back", () => {
  const lines: string[] = [];
  const say = (message: string) => void lines.push(message);
  const log = new TraceLog(
    {
      debug: say,
      info: say,
      warn: say,
      error: say,
      component() {
        return this;
      },
    },
    false,
    String,
  );
  const linkedBySecond = [1, 2, 4, 4, 4, 4, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3];
  for (const [second, linked] of linkedBySecond.entries()) log.links(second * 1000, () => linked, 3);
  assert.deepEqual(lines, ["reaches too few masters for a quorum", "reaches a quorum again"]);
});

test("of values that were wrong the log has the sizes and nothing else", () => {
  const logged: unknown[] = [];
  const say = (_: string, fields?: object) => void logged.push(fields);
  const logger: Logger = { debug: say, info: say, warn: say, error: say, component: () => logger };
  const marks = marksOf(Buffer.from("secret"), Buffer.from("secrets"), new NodeHasher());
  const differences = [{ key: "k", revision: 7, ...marks }];
  new TraceLog(logger, true, String).write({ kind: "mended", cid: 4, differences });
  assert.deepEqual(logged, [
    { cid: 4, differences: [{ key: "k", revision: 7, foundBytes: 6, rightBytes: 7 }] },
  ]);
});

test("a flood of one kind of line leaves the others in the log", (context) => {
  context.mock.method(performance, "now", () => 5_000);
  const lines: string[] = [];
  const say = (message: string) => void lines.push(message);
  const logger: Logger = { debug: say, info: say, warn: say, error: say, component: () => logger };
  const log = new TraceLog(logger, false, String);
  for (let i = 0; i < 200; i++) log.write({ kind: "announced", viewId: 2 });
  log.write({ kind: "stop", regency: 1, reason: "silent" });
  assert.deepEqual([lines.length, lines.at(-1)], [21, "wants another leader"]);
});
