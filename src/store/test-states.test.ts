/** States with some history, for the tests of their transfer. */
import assert from "node:assert/strict";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { KeptCheckpoint } from "./kept-checkpoint.ts";
import { encodeOperation } from "./operation.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { plain } from "./test-arbitraries.test.ts";
import { fetchAll, leaseOf, op, rangeOf, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

export const NO_EXTRA: Uint8Array = new Uint8Array(0);
export const PROOF: Uint8Array = Uint8Array.of(1, 2, 3);

export function open(engine: MemoryEngine, recentSizeBytes = 1_000_000): Store {
  return new Store({ engine, hasher: weakHasher, recentSizeBytes });
}

export function execute(store: Store, timeMs: number, operations: readonly Operation[]): void {
  store.beginBatch(timeMs);
  for (const each of operations) store.executeBytes(encodeOperation(each));
  store.endBatch();
}

export function checkpointOf(store: Store, cid: number, extra: Uint8Array = NO_EXTRA): KeptCheckpoint {
  store.captureCheckpoint(cid, extra);
  while (store.work(1000));
  assert.ok(store.keepCheckpoint(cid, PROOF));
  while (store.work(1000));
  return store.checkpoint()!;
}

/** A store with some history: puts, rewrites, deletes, leases and a compaction, over many chunks. */
export function grownStore(seed: number, revisions: number): Store {
  const store = open(new MemoryEngine({ crashable: true }), 5_000);
  grow(store, seed, revisions);
  return store;
}

export function grow(store: Store, seed: number, revisions: number): void {
  const prng = new Prng(seed);
  const end = store.revision + revisions;
  while (store.revision < end) {
    const operations: Operation[] = [];
    for (let i = 0; i < 10; i++) {
      const key = `k${prng.below(40)}`;
      if (prng.chance(0.2)) operations.push(op.delete(key));
      else if (prng.chance(0.02)) operations.push(op.delete("k", "l"));
      else if (prng.chance(0.05)) operations.push(op.grant(BigInt(prng.below(9) + 1), 2 + prng.below(50)));
      else operations.push(op.put(key, "v".repeat(prng.below(60)), { lease: BigInt(prng.below(4)) }));
    }
    if (prng.chance(0.02)) operations.push(op.compact(store.revision - 300 - prng.below(1000)));
    execute(store, store.timeMs + prng.below(300), operations);
  }
}

/** Every part of the kept checkpoint is there and fits its root. */
export function assertServed(store: Store): void {
  const reader = new StateInstaller(open(new MemoryEngine()), store.checkpoint()!.root);
  fetchAll(reader, store);
}

export function assertSameState(a: Store, b: Store): void {
  for (const name of ["revision", "compactRevision", "timeMs", "keyCount", "quotaUsedBytes"] as const) {
    assert.equal(a[name], b[name], name);
  }
  assert.deepEqual(
    plain(a.leases().map((id) => leaseOf(a, id))),
    plain(b.leases().map((id) => leaseOf(b, id))),
  );
  for (let revision = Math.max(a.compactRevision, 1); revision <= a.revision; revision += 97) {
    const range = rangeOf("\0", "\0", { revision });
    assert.deepEqual(plain(a.range(range)), plain(b.range(range)), `at revision ${revision}`);
  }
  const eventsOf = (store: Store) =>
    store
      .events(Math.max(store.compactRevision, 1), store.revision)
      // Whether what was before the compacted revision is still held is each master's own affair.
      .map(({ type, kv, prevKv }) => ({
        type,
        kv,
        prevKv: kv.modRevision > store.compactRevision && prevKv,
      }));
  assert.deepEqual(plain(eventsOf(a)), plain(eventsOf(b)));
}
