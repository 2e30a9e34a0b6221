/** Chunks of a digest where revisions have many changes or large ones, and checkpoints that come faster than digests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { encodeOperation } from "./operation.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { answer, fetchAll, finishAll, give, op, storedPartsOf, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const NO_EXTRA = new Uint8Array(0);
const PROOF = Uint8Array.of(1, 2, 3);

function open(engine: MemoryEngine): Store {
  return new Store({ engine, hasher: weakHasher });
}

function execute(store: Store, timeMs: number, operations: readonly Operation[]): void {
  store.beginBatch(timeMs);
  for (const each of operations) store.executeBytes(encodeOperation(each));
  store.endBatch();
}

function checkpointOf(store: Store, cid: number) {
  store.captureCheckpoint(cid, NO_EXTRA);
  while (store.work(1000));
  assert.ok(store.keepCheckpoint(cid, PROOF));
  while (store.work(1000));
  return store.checkpoint()!;
}

/** Revisions of many changes and of few, and of large values. */
function growUnevenly(store: Store, seed: number, batches: number): void {
  const prng = new Prng(seed);
  for (let i = 0; i < batches; i++) {
    const count = prng.below(8) === 0 ? prng.below(90) : 1;
    const keys = new Set(Array.from({ length: count }, () => `k${prng.below(3000)}`));
    const value = "v".repeat(prng.below(20) === 0 ? 300 : 3);
    const txn = op.txn({ success: [...keys].map((key) => op.put(key, value)) });
    const compact = op.compact(Math.max(1, store.revision - prng.below(90)));
    execute(store, store.timeMs + 1, i % 40 === 39 ? [txn, compact] : [txn]);
  }
}

test("groups of revisions that are too large for one chunk come in parts, over whatever state there is", () => {
  const uneven = () =>
    new Store({ engine: new MemoryEngine(), hasher: weakHasher, groupSizeMaxBytes: 16_000 });
  let parts = 0;
  for (let seed = 0; seed < 12; seed++) {
    const source = uneven();
    growUnevenly(source, seed, 300);
    const { root } = checkpointOf(source, 1);
    const target = uneven();
    // The same up to some revision, and then another one.
    growUnevenly(target, seed, seed * 20);
    growUnevenly(target, seed + 100, seed % 3 === 0 ? 0 : 200);
    const installer = new StateInstaller(target, root);
    fetchAll(installer, source, 1000);
    finishAll(installer, 1, PROOF);
    assert.equal(target.quotaUsedBytes, source.quotaUsedBytes);
    for (const store of [source, target]) growUnevenly(store, seed + 200, 100);
    assert.deepEqual(checkpointOf(target, 2), checkpointOf(source, 2));
    parts += storedPartsOf(target).filter(([level, number]) => level === 1 && number >= 2 ** 44).length;
  }
  assert.ok(parts > 12, `${parts}`);
});

test("who has a chunk read pays for it, once while it is in memory", () => {
  const source = open(new MemoryEngine());
  const value = new Uint8Array(600_000);
  for (let i = 0; i < 4 * 64; i++) execute(source, i, [op.put(`k${i}`, i % 64 === 1 ? value : "")]);
  checkpointOf(source, 1);
  const workOf = (chunk: number, offsetBytes: number) => {
    const before = source.servingWork;
    assert.ok(source.chunkPart(chunk, offsetBytes, 1000));
    return source.servingWork - before;
  };
  assert.ok(workOf(1, 0) > 600);
  assert.ok(workOf(2, 0) > 600);
  assert.equal(workOf(1, 1000), 0);
});

test("no chunk is larger than what one operation may write", () => {
  const source = open(new MemoryEngine());
  const value = new Uint8Array(2 ** 20);
  for (let i = 0; i < 64; i++) execute(source, i, [op.put(`k${i}`, value)]);
  // 1.7 MB of deletions in one revision.
  const many = Array.from({ length: 5000 }, (_, i) => op.put(`many/${i}/${"x".repeat(250)}`, ""));
  execute(source, 65, [...many, op.delete("many/", "many0")]);
  const { root } = checkpointOf(source, 1);
  const installer = new StateInstaller(open(new MemoryEngine()), root);
  let largest = 0;
  while (!installer.isComplete) {
    for (const request of installer.requests(8)) {
      const bytes = answer(source, request, Number.POSITIVE_INFINITY)!;
      largest = Math.max(largest, bytes.length);
      give(installer, request, bytes);
    }
  }
  assert.ok(largest > 2 ** 20 && largest < 1.4 * 2 ** 20, `${largest}`);
});

test("a checkpoint that comes while one is computed waits, and of many the same one is computed everywhere", () => {
  const computed = [300, 500, 900].map((budget) => {
    const store = open(new MemoryEngine());
    const found: number[] = [];
    for (let cid = 1; cid <= 400; cid++) {
      const puts = Array.from({ length: 200 }, (_, i) => op.put(`k${(cid * 7 + i * 13) % 2000}`, "v"));
      execute(store, cid, [...puts, op.compact(store.revision - 1)]);
      const before = store.hasWork;
      store.captureCheckpoint(cid, NO_EXTRA);
      assert.ok(!before || store.computedCheckpoint(cid) === undefined, "nothing is finished in one go");
      store.work(budget);
      for (let past = cid; past > cid - 40; past--) {
        if (store.computedCheckpoint(past) !== undefined && !found.includes(past)) found.push(past);
      }
    }
    return found;
  });
  const common = computed[0]!.filter((cid) => computed.every((of) => of.includes(cid)));
  assert.ok(computed[0]!.length < 200, "the slowest one gives up some");
  assert.ok(common.length > computed[0]!.length / 4, `${common.length} of ${computed[0]!.length}`);
});

test("what a checkpoint takes over from the one before is what one from nothing finds", () => {
  for (let seed = 0; seed < 12; seed++) {
    const make = (recentSizeBytes: number) =>
      new Store({
        engine: new MemoryEngine(),
        hasher: weakHasher,
        groupSizeMaxBytes: 16_000,
        recentSizeBytes,
      });
    const often = make(seed % 2 === 0 ? 1_000_000 : 5_000);
    const once = make(1000);
    for (let cid = 1; cid <= 12; cid++) {
      for (const store of [often, once]) growUnevenly(store, 100 * seed + cid, 41);
      // In small steps, beside which memory loses what it had.
      often.captureCheckpoint(cid, NO_EXTRA);
      for (const store of [often, once]) growUnevenly(store, 50 * seed + cid, 7);
      while (often.work(20));
      if (cid % 3 > 0) often.keepCheckpoint(cid, PROOF);
    }
    assert.deepEqual(checkpointOf(often, 20), checkpointOf(once, 20));
  }
});

test("one record that is removed has few others read again, however many were written beside it", () => {
  class CountingEngine extends MemoryEngine {
    readCount = 0;
    override keys(...parameters: Parameters<MemoryEngine["keys"]>) {
      const keys = super.keys(...parameters);
      this.readCount += keys.length;
      return keys;
    }
    override range(...parameters: Parameters<MemoryEngine["range"]>) {
      const entries = super.range(...parameters);
      this.readCount += entries.length;
      return entries;
    }
  }
  for (const perRevision of [160, 15_000]) {
    const engine = new CountingEngine();
    const store = new Store({ engine, hasher: weakHasher, recentSizeBytes: 1000 });
    store.maxTxnOps = perRevision;
    const keys = Array.from({ length: perRevision }, (_, i) => `many/${i}`);
    for (let i = 0; i < 45_000 / perRevision; i++)
      execute(store, i, [op.txn({ success: keys.map((key) => op.put(`${i}/${key}`, "")) })]);
    checkpointOf(store, 1);
    execute(store, 1000, [op.put("1/many/7", "")]);
    execute(store, 1001, [op.compact(store.revision)]);
    engine.readCount = 0;
    checkpointOf(store, 2);
    assert.ok(engine.readCount < 3000, `${engine.readCount} for ${perRevision} a revision`);
  }
});
