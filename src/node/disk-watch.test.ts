import assert from "node:assert/strict";
import { test } from "node:test";
import { DiskWatch } from "./disk-watch.ts";

/** How many lines a minute brings. */
function lines(writeAt: (nowMs: number) => unknown, { tickMs = 20, isFull = false } = {}): number {
  let count = 0;
  const state = { awaitedWrite: writeAt(0), isFull };
  const watch = new DiskWatch({ state }, { warn: () => void count++ });
  for (let nowMs = 0; nowMs < 60_000; nowMs += tickMs) {
    state.awaitedWrite = writeAt(nowMs);
    watch.tick(nowMs);
  }
  return count;
}

const hanging = () => 0;
const busy = (nowMs: number) => nowMs;
const idle = () => undefined;

test("a write that hangs is told of twice a minute, and so is a disk for which too much waits", () => {
  assert.deepEqual([lines(hanging), lines(busy, { isFull: true })], [2, 2]);
});

test("a disk that is idle or busy is not blamed, nor that of a process that was paused", () => {
  assert.deepEqual([lines(idle), lines(busy), lines(hanging, { tickMs: 50_000 })], [0, 0, 0]);
});
