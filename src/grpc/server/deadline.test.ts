import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { DeadlineQueue } from "./deadline.ts";

test("calls that run out together are ended some at a time, each once, and none that was removed meanwhile", async (context) => {
  let nowMs = 1_000;
  context.mock.method(performance, "now", () => nowMs);
  const queue = new DeadlineQueue();
  const ended: number[] = [];
  const calls = Array.from({ length: 100 }, (_, number) => ({
    deadlineSlot: -1,
    expire() {
      nowMs += 0.5;
      ended.push(number);
      queue.remove(calls[99]!);
    },
  }));
  for (const call of calls) queue.add(call, 10);
  nowMs += 100;
  while (ended.length < 99) {
    const before = ended.length;
    await nextTurn();
    assert.ok(ended.length - before <= 8, `${ended.length - before} in one turn`);
  }
  await nextTurn();
  assert.deepEqual(ended, [...calls.keys()].slice(0, 99));
});
