import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { TransientMap } from "../../base/transient-map.ts";
import { askedOfMaps } from "../../store/test-kit.ts";
import { DeadlineQueue } from "./deadline.ts";

test("calls that run out together are ended some at a time, each once, and none that was removed meanwhile", async (context) => {
  let nowMs = 1_000;
  context.mock.method(performance, "now", () => nowMs);
  const queue = new DeadlineQueue(assert.ifError);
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

test("a sweep does not take longer the longer some call has always been overdue", async (context) => {
  let nowMs = 1_000;
  context.mock.method(performance, "now", () => nowMs);
  const queue = new DeadlineQueue(assert.ifError);
  context.after(() => queue.stop());
  for (let i = 0; i < 1_000; i++) queue.add({ deadlineSlot: -1, expire() {} }, 1e6 + 100 * i);
  let endedCount = 0;
  const again = () => {
    const expire = () => {
      again();
      nowMs += 100;
      endedCount++;
    };
    queue.add({ deadlineSlot: -1, expire }, 1);
  };
  again();
  nowMs += 100;
  while (endedCount < 100) await nextTurn();
  const { mock } = context.mock.method(TransientMap.prototype, "get");
  await nextTurn();
  assert.ok(mock.callCount() < 20, `${mock.callCount()} slots`);
});

test("no number that a client chooses by its timeout is hashed", () => {
  const queue = new DeadlineQueue(assert.ifError);
  const call = { deadlineSlot: -1, expire() {} };
  const asked = askedOfMaps(() => {
    queue.add(call, 1e9);
    queue.remove(call);
  });
  queue.stop();
  assert.ok(asked.length > 0 && !asked.includes(call.deadlineSlot));
});

test("what a call throws as it runs out is told, and the next one runs out, too", async () => {
  const faults: unknown[] = [];
  const queue = new DeadlineQueue((error) => faults.push(error));
  let isEnded = false;
  queue.add({ deadlineSlot: -1, expire: () => assert.fail("of our own") }, 1);
  queue.add({ deadlineSlot: -1, expire: () => (isEnded = true) }, 1);
  while (!isEnded) await nextTurn();
  assert.match(String(faults), /of our own/);
});
