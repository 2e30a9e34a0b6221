/** What a compaction has hashed again gets little of a busy member's time, and is done all the same. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { Checkpoints } from "./checkpoints.ts";
import { type DigestNeed, workOnDigest } from "./digest-pace.ts";
import { SpareTime } from "./spare-time.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const MIB = 2 ** 20;
const COUNT = 40;
const LARGE = new Uint8Array(MIB);
const NOTHING = new Uint8Array(0);
/** To read and hash a large value. */
const LARGE_MS = 4;
const CALM: DigestNeed = { uncoveredBytes: 0, runningMs: 0, changedBytes: 0, isBehind: true, mayPause: true };

/** Its clock goes on with what is read. */
class TimedEngine extends MemoryEngine {
  nowMs = 0;

  override get(...of: Parameters<MemoryEngine["get"]>): Uint8Array | undefined {
    const value = super.get(...of);
    this.nowMs += (LARGE_MS * (value?.length ?? 0)) / LARGE.length;
    return value;
  }
}

/** Each revision has a large value and a tiny one. The keys from this one on are compacted away before the second checkpoint. */
function compacted(from: string, sizeBytes: number) {
  const engine = new TimedEngine();
  const store = new Store({ engine, hasher: new NodeHasher(), recentSizeBytes: 0 });
  const run = (operation: Operation): void => {
    store.beginBatch(1);
    assert.notEqual(store.execute(operation).type, "error");
    store.endBatch();
  };
  for (let i = 0; i < COUNT; i++) {
    const puts = [op.put(`tiny${i}`, ""), op.put(`large${i}`, LARGE.subarray(0, sizeBytes))];
    run(op.txn({ success: puts }));
  }
  store.captureCheckpoint(1, NOTHING);
  while (store.work(256));
  run(op.delete(from, "z"));
  run(op.compact(store.revision));
  store.captureCheckpoint(2, NOTHING);
  engine.nowMs = 0;
  return { engine, store };
}

/** The second checkpoint on a member that is always asked. */
function hashed(need: DigestNeed, from = "tiny", sizeBytes = MIB) {
  const { engine, store } = compacted(from, sizeBytes);
  const spare = new SpareTime();
  let [workedMs, longestMs, calls] = [0, 0, 0];
  for (; store.computedCheckpoint(2) === undefined; engine.nowMs += 0.25) {
    const { nowMs } = engine;
    spare.noteAsked(nowMs);
    const slices = spare.take(nowMs);
    if (slices === 0) continue;
    const pauseTimes = workOnDigest(store, slices, need);
    const durationMs = engine.nowMs - nowMs;
    spare.noteWorked(slices, durationMs, pauseTimes);
    workedMs += durationMs;
    longestMs = Math.max(longestMs, durationMs);
    calls++;
  }
  return { share: workedMs / engine.nowMs, longestMs, calls, root: store.computedCheckpoint(2)!.root };
}

test("large values that a compaction has hashed again take a ninth of the time, one at a time, and give the same root", () => {
  const { share, longestMs, root } = hashed(CALM);
  assert.ok(share > 0.1 && share < 0.125, `${share}`);
  assert.ok(longestMs < 1.1 * LARGE_MS, `${longestMs} ms`);
  assert.deepEqual(root, hashed({ ...CALM, mayPause: false }).root);
});

test("so do smaller ones, also where no other checkpoint waits", () => {
  for (const sizeBytes of [1_030_000, 700_000, 300_000]) {
    const { share } = hashed({ ...CALM, isBehind: false }, "tiny", sizeBytes);
    assert.ok(share < 0.125, `${sizeBytes} bytes: ${share}`);
  }
});

test("they get more where decisions or garbage pile up, or where it takes long", () => {
  for (const [steps, least] of [
    [1, 0.19],
    [2, 0.32],
    [3, 0.45],
    [2_000, 0.45],
  ] as const) {
    for (const need of [
      { uncoveredBytes: steps * 64 * MIB },
      { runningMs: steps * 20_000 },
      { changedBytes: steps * 128 * MIB },
    ]) {
      const { share } = hashed({ ...CALM, ...need });
      assert.ok(share > least, `${JSON.stringify(need)}: ${share}`);
    }
  }
});

test("the time, and what is written, count for each checkpoint anew", (context) => {
  const cluster = new TestCluster(4, { checkpointInstances: 1, certifyInstances: 1 });
  let isSlow = true;
  const { work } = Store.prototype;
  const { mock } = context.mock.method(
    Store.prototype,
    "work",
    function (this: Store, ...of: [number, number]) {
      return isSlow ? true : work.apply(this, of);
    },
  );
  context.mock.method(SpareTime.prototype, "isBusy", () => true);
  const mostWithin = (durationMs: number): number => {
    mock.resetCalls();
    cluster.submit(0, put("key", "value"));
    cluster.run(durationMs);
    return Math.max(...mock.calls.map((call) => call.arguments[1]!));
  };
  cluster.run(21_000);
  assert.deepEqual([mostWithin(19_000), mostWithin(2_000)], [256, 512]);
  isSlow = false;
  cluster.run(1_000);
  assert.equal(mostWithin(1_000), 256);
  const { count } = Checkpoints.prototype;
  context.mock.method(Checkpoints.prototype, "count", function (this: Checkpoints, cid: number) {
    return count.call(this, cid, 128 * MIB);
  });
  isSlow = true;
  // The first put begins the checkpoint.
  assert.deepEqual([mostWithin(1_000), mostWithin(1_000), mostWithin(1_000)], [256, 512, 1024]);
});

test("garbage is found as quickly as ever, for it grows with what is written", () => {
  assert.equal(hashed(CALM, "large").calls, hashed({ ...CALM, mayPause: false }, "large").calls);
});
