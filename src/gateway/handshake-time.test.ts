/** Who gets how much of the time for handshakes, by a clock of the test's. */
import assert from "node:assert/strict";
import test from "node:test";
import { HandshakeTime } from "./handshake-time.ts";

interface Asker {
  readonly source: string;
  readonly costMs: number;
  readonly end: "failed" | "anonymous" | "known";
}

const flooder = (source: string, costMs = 1): Asker => ({ source, costMs, end: "failed" });

function start() {
  let nowMs = 0;
  const time = new HandshakeTime(50, () => nowMs);
  /** All ask without end, in turns. Gives the per cent of the thread that each got. */
  return (durationMs: number, ...askers: Asker[]): number[] => {
    const usedMs = askers.map(() => 0);
    let turn = 0;
    for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs++) {
      const at = askers
        .map((_, i) => (turn + i) % askers.length)
        .find((i) => time.mayBegin(askers[i]!.source, nowMs));
      if (at === undefined) continue;
      const { source, costMs, end } = askers[at]!;
      const account = time.open(source);
      account.take(costMs);
      if (end !== "failed") account.succeed(end === "known");
      usedMs[at]! += costMs;
      turn = at + 1;
    }
    return usedMs.map((ms) => Math.round((100 * ms) / durationMs));
  };
}

test("honest clients behind one address have 35 % of the thread, and known ones 45 %", () => {
  assert.deepEqual(start()(60_000, { source: "a", costMs: 2, end: "anonymous" }), [35]);
  assert.deepEqual(start()(60_000, { source: "a", costMs: 20, end: "known" }), [45]);
});

test("handshakes that come to nothing, or that a stranger makes costly, get a tenth of the thread", () => {
  assert.deepEqual(start()(60_000, flooder("a")), [10]);
  const [costly] = start()(60_000, { source: "a", costMs: 100, end: "anonymous" });
  assert.ok(costly! <= 12, `${costly} %`);
});

test("floods from ten addresses leave another one nearly all its time", () => {
  const flooders = Array.from({ length: 10 }, (_, i) => flooder(`${i}`, 100));
  const [honest] = start()(60_000, { source: "a", costMs: 2, end: "known" }, ...flooders);
  assert.ok(honest! >= 25, `${honest} %`);
});

test("who shares the address of a flood has its turns, and all the time again once that is over", () => {
  const run = start();
  const honest: Asker = { source: "a", costMs: 1, end: "known" };
  const [beside] = run(600_000, honest, flooder("a"));
  assert.ok(beside! >= 10, `${beside} %`);
  assert.deepEqual(run(10_000, honest), [45]);
});
