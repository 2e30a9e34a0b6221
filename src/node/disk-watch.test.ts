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

/** The seconds of a minute in which it begins, and ends, to say that the disk hangs. */
function changes(writeAt: (nowMs: number) => unknown, tickMs = 20): number[] {
  const log = { awaitedWrite: writeAt(0) };
  const watch = new DiskWatch({ log }, { warn: () => {} });
  const seconds: number[] = [];
  for (let nowMs = 0; nowMs < 60_000; nowMs += tickMs) {
    log.awaitedWrite = writeAt(nowMs);
    const before = watch.hanging;
    watch.tick(nowMs);
    if (watch.hanging !== before) seconds.push(nowMs / 1_000);
  }
  return seconds;
}

const each = (durationMs: number) => (nowMs: number) => Math.floor(nowMs / durationMs);

test("a disk hangs after five seconds, and until five after its write has ended", () => {
  assert.deepEqual(
    changes((nowMs) => (nowMs < 20_000 ? 0 : undefined)),
    [5, 25],
  );
  assert.deepEqual(
    changes((nowMs) => (nowMs < 20_000 ? 0 : each(2_500)(nowMs))),
    [5, 25],
  );
});

test("short stalls of the disk, a pause of the process, and one long write after the other make nothing flap", () => {
  assert.deepEqual([changes(each(4_900)), changes(hanging, 20_000), changes(each(7_000))], [[], [], [5]]);
});
