/** What is hashed when it is written gives the same state as what is read from the engine. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { LEAF_RULES } from "./change-digest.ts";
import { chunkBytes, leafOf, leafOfRows } from "./state-tree.ts";
import { Store } from "./store.ts";
import { op, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

/** Small, so that some groups have several chunks. */
const GROUP_SIZE_MAX_BYTES = 6000;

function open(engine: MemoryEngine): Store {
  const store = new Store({ engine, hasher: weakHasher, groupSizeMaxBytes: GROUP_SIZE_MAX_BYTES });
  store.maxTxnOps = MANY;
  return store;
}

/** More than a chunk may have. */
const MANY = 1100;
const manyPuts = op.txn({ success: Array.from({ length: MANY }, (_, i) => op.put(`many${i}`, "")) });

const key = fc.nat({ max: 30 }).map((i) => `k${i}`);
const change = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.tuple(key, fc.nat({ max: 150 })).map(([k, size]) => op.put(k, "v".repeat(size))),
  },
  { weight: 1, arbitrary: key.map((k) => op.delete(k)) },
  { weight: 1, arbitrary: fc.constant(op.txn({ success: ["x", "y", "z"].map((k) => op.put(k, "1")) })) },
);
/** Some changes, how far behind a compaction is if there is one, and how much of the checkpoint is made before the next. */
const stretch = fc.record({
  changes: fc.array(change, { minLength: 1, maxLength: 150, size: "max" }),
  compactBehind: fc.option(fc.nat({ max: 60 }), { freq: 2 }),
  isKept: fc.boolean(),
  hasMany: fc.boolean(),
  large: fc.array(
    key.map((k) => op.put(k, "v".repeat(17_000))),
    { maxLength: 1 },
  ),
});

test("rows have the leaf of their chunk's bytes, be they large or small", async () => {
  const row = fc.nat({ max: 10_000 }).map((size) => new Uint8Array(size).fill(size));
  await fc.assert(
    fc.property(fc.array(row, { minLength: 1 }), (rows) => {
      assert.deepEqual(leafOfRows(weakHasher, 7, rows), leafOf(weakHasher, 7, chunkBytes(rows)));
    }),
  );
});

test("the state has the same hash for who was there all the time and for who starts before each checkpoint", async () => {
  await fc.assert(
    fc.property(fc.array(stretch, { minLength: 2, maxLength: 6 }), (stretches) => {
      const engine = new MemoryEngine();
      const always = open(new MemoryEngine());
      let restarted = open(engine);
      let cid = 0;
      for (const { changes, compactBehind, isKept, hasMany, large } of stretches) {
        const compact = always.revision - (compactBehind ?? 0);
        const compaction: Operation[] =
          compactBehind !== null && compact > always.compactRevision && compact > 0
            ? [op.compact(compact)]
            : [];
        cid++;
        for (const store of [always, restarted]) {
          for (const each of [...large, ...changes, ...(hasMany ? [manyPuts] : []), ...compaction]) {
            store.beginBatch(cid);
            store.execute(each);
            store.endBatch();
          }
        }
        restarted = open(engine);
        for (const store of [always, restarted]) {
          store.captureCheckpoint(cid, new Uint8Array(0));
          // What is written before the checkpoint is hashed is no part of it.
          store.beginBatch(cid);
          store.execute(op.put("later", "v".repeat(isKept ? GROUP_SIZE_MAX_BYTES : 1)));
          store.endBatch();
          while (store.work(7));
        }
        assert.deepEqual(always.computedCheckpoint(cid)?.root, restarted.computedCheckpoint(cid)?.root);
        if (isKept) for (const store of [always, restarted]) store.keepCheckpoint(cid, new Uint8Array(1));
      }
    }),
    { numRuns: 60, endOnFailure: true },
  );
});

/** The root behind these batches, and how many bytes were hashed for it and for the execution. */
function hashed(batches: readonly Operation[][], rules: number): { root: Uint8Array; sizeBytes: number } {
  let sizeBytes = 0;
  const hash = (...parts: Uint8Array[]) => {
    for (const part of parts) sizeBytes += part.length;
    return weakHasher.hash(...parts);
  };
  const store = new Store({ engine: new MemoryEngine(), hasher: { hash }, groupSizeMaxBytes: 100_000 });
  store.permits.executionRules = rules;
  for (const batch of batches) {
    store.beginBatch(1);
    for (const each of batch) store.execute(each);
    store.takeBatchDigest();
    store.endBatch();
  }
  store.captureCheckpoint(1, new Uint8Array(0));
  while (store.work(256));
  return { root: store.computedCheckpoint(1)!.root, sizeBytes };
}

test("a large value is hashed once for the execution and the state, and twice by earlier rules", () => {
  const batches = Array.from({ length: 100 }, (_, i) => [op.put(`k${i}`, "v".repeat(20_000))]);
  const timesOf = (rules: number) => (hashed(batches, rules).sizeBytes / 2_000_000).toFixed(1);
  assert.deepEqual([timesOf(LEAF_RULES), timesOf(LEAF_RULES - 1)], ["1.0", "2.0"]);
});

test("the state has the same hash where leaves come from the execution", async () => {
  const puts = fc
    .array(fc.constantFrom(0, 5_000, 17_000), { minLength: 1, maxLength: 2 })
    .map((sizes) => op.txn({ success: sizes.map((size, i) => op.put(`k${i}`, "v".repeat(size))) }));
  await fc.assert(
    fc.property(fc.array(fc.array(puts), { maxLength: 20, size: "max" }), (batches) => {
      assert.deepEqual(hashed(batches, LEAF_RULES).root, hashed(batches, LEAF_RULES - 1).root);
    }),
    { numRuns: 20 },
  );
});
