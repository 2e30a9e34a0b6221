/** What can wait gets its share of the time, and no more, while others wait for answers. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { HISTORY_SIZE_BYTES_MAX } from "../base/limits.ts";
import { DecisionHistory, KeptDecision } from "../consensus/decision-history.ts";
import { Store } from "../store/store.ts";
import { Execution } from "./execution.ts";
import { SpareTime } from "./spare-time.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { Solo } from "./testing/solo.ts";

/** Slices within a second in which there is a turn every so many milliseconds. */
function slicesIn(spare: SpareTime, turnMs: number, isAsked: boolean): number {
  let slices = 0;
  for (let nowMs = 0; nowMs < 1_000; nowMs += turnMs) {
    if (isAsked) spare.noteAsked(nowMs);
    slices += spare.take(nowMs);
  }
  return slices;
}

test("while others ask it is the same share of the time, however often there is a turn", () => {
  for (const turnMs of [1, 5, 8, 20]) {
    const slices = slicesIn(new SpareTime(), turnMs, true);
    assert.ok(slices > 95 && slices < 130, `a turn every ${turnMs} ms: ${slices}`);
  }
});

test("while nobody asks each turn has a slice, soon after the last answer", () => {
  assert.equal(slicesIn(new SpareTime(), 1, false), 1_000);
  const spare = new SpareTime();
  spare.noteAsked(0);
  assert.ok(spare.isBusy(50));
  assert.ok(!spare.isBusy(200));
});

/** What part of ten busy seconds goes to slices that take so long each, and how many they are. */
function withPauses(sliceMs: number): { share: number; slices: number } {
  const spare = new SpareTime();
  let [slices, nowMs] = [0, 0];
  for (; nowMs < 10_000; nowMs += 0.25) {
    spare.noteAsked(nowMs);
    const taken = spare.take(nowMs);
    if (taken === 0) continue;
    slices += taken;
    nowMs += taken * sliceMs;
    spare.noteWorked(taken, taken * sliceMs);
  }
  return { share: (slices * sliceMs) / nowMs, slices };
}

test("slices that outlast their interval leave half of the time to others, and quick ones lose nothing", () => {
  for (const sliceMs of [5, 10, 50]) {
    const { share } = withPauses(sliceMs);
    assert.ok(share > 0.45 && share < 0.52, `slices of ${sliceMs} ms: ${share}`);
  }
  assert.ok(withPauses(2).slices > 1_240);
});

test("a process that stood still within a slice does not pause for as long", () => {
  assert.ok(withPauses(1_000).share > 0.9);
});

/** Of 100 turns with a request each, those that have slices. Beside these and the execution a turn takes a millisecond. */
function longTurns(context: TestContext, slicesMs = 20, executionMs = 0): number {
  const solo = new Solo();
  context.mock.method(Execution.prototype, "run", () => {
    solo.now += executionMs;
  });
  context.mock.getter(Store.prototype, "hasWork", () => true);
  const { mock } = context.mock.method(Store.prototype, "work", () => {
    solo.now += slicesMs;
    return true;
  });
  for (let id = 0; id < 100; id++, solo.now++) {
    solo.step({ type: "fence", id });
    solo.step({ type: "work" });
  }
  const count = mock.callCount();
  context.mock.reset();
  return count;
}

test("a replica answers for as long as its last slices took before it does the next", (context) => {
  assert.equal(longTurns(context), 5);
});

test("it makes no pauses where writes would soon be refused for want of a checkpoint", (context) => {
  const turnsOf = (uncoveredBytes: number, isLate: boolean) => {
    context.mock.method(DecisionHistory.prototype, "sizeBytesAfter", () => uncoveredBytes);
    context.mock.getter(Store.prototype, "isDigestLate", () => isLate);
    return longTurns(context);
  };
  assert.equal(turnsOf(HISTORY_SIZE_BYTES_MAX / 2, true), 100);
  assert.equal(turnsOf(HISTORY_SIZE_BYTES_MAX / 2, false), 5);
  assert.equal(turnsOf(0, true), 5);
});

test("long executions earn no pause: a client could hold checkpoints up with them", (context) => {
  assert.equal(longTurns(context, 1, 20), 100);
});

test("slow slices are made larger only where others have had much more time, with pauses or without", () => {
  for (const pauseTimes of [1, 0]) {
    const taken = [20, 80, 200].map((othersMs) => {
      const spare = new SpareTime();
      assert.equal(spare.take(0), 1);
      spare.noteWorked(1, 20, pauseTimes);
      spare.noteAsked(20 + othersMs);
      return spare.take(20 + othersMs);
    });
    assert.deepEqual(taken, [1, 2, 3]);
  }
});

test("what is kept for a silent member does not hurry the digest", (context) => {
  const cluster = new TestCluster(4, { checkpointInstances: 1, certifyInstances: 1 });
  cluster.submit(0, put("key", "first"));
  cluster.run(500);
  cluster.kill(3);
  // Each byte counts as 512.
  const real = Object.getOwnPropertyDescriptor(KeptDecision.prototype, "sizeBytes")!.get!;
  context.mock.getter(KeptDecision.prototype, "sizeBytes", function (this: KeptDecision) {
    return 512 * real.call(this);
  });
  const { mock } = context.mock.method(Store.prototype, "work");
  const budgets = [100, 100, 100, 100, 100, 100, 150].map((sizeKb) => {
    mock.resetCalls();
    cluster.submit(0, put("key", "x".repeat(1_000 * sizeKb)));
    cluster.run(200);
    return Math.max(...mock.calls.map((call) => call.arguments[0]));
  });
  assert.deepEqual(budgets, [768, 768, 768, 768, 768, 768, 2 * 768]);
});

test("a replica without clients pauses, too, while a bundle waits, however long its slices were", (context) => {
  const solo = new Solo();
  solo.receive(1, { type: "bundle", bundle: solo.forge.bundle(1, 1).encoded });
  context.mock.getter(Store.prototype, "hasWork", () => true);
  const { mock } = context.mock.method(Store.prototype, "work", () => {
    solo.now += 150;
    return true;
  });
  for (let turn = 0; turn < 50; turn++, solo.now++) solo.step({ type: "work" });
  assert.equal(mock.callCount(), 1);
});
