/** Small batches are written on the calling thread wherever the disk is quick, and nowhere else for long. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { WriteThread } from "./write-thread.ts";

/** Writes a batch every 5 ms for a second; gives how many were written on the calling thread, each of which took so long. */
function callingWrites(thread: WriteThread, fromMs: number, durationMs: number): number {
  let count = 0;
  for (let nowMs = fromMs; nowMs < fromMs + 1_000; nowMs += 5) {
    if (!thread.isCalling(500, nowMs)) continue;
    count += 1;
    thread.note(durationMs, nowMs + durationMs);
  }
  return count;
}

test("a quick disk is written to at once, and again soon after it was slow", () => {
  const thread = new WriteThread({});
  assert.equal(callingWrites(thread, 0, 0.2), 200);
  const slow = callingWrites(thread, 1_000, 10);
  assert.ok(slow > 0 && slow < 5, `${slow} writes of 10 ms`);
  assert.ok(callingWrites(thread, 2_000, 0.2) > 100);
});

test("one write that took long is no slow disk", () => {
  const thread = new WriteThread({});
  callingWrites(thread, 0, 0.2);
  thread.note(50, 1_000);
  assert.equal(callingWrites(thread, 1_000, 0.2), 200);
});

test("large batches, and those of a test that brings its own function, go to the pool", () => {
  assert.equal(new WriteThread({}).isCalling(5_000, 0), false);
  assert.equal(new WriteThread({ write: () => {} }).isCalling(500, 0), false);
});
