/** The quota has to come before the heap's end: what it counts for small things, against the memory of this process. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "./store.ts";
import { op, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

/** Just above a power of two, where maps have most room to spare. */
const COUNT = 16_500;
const BATCH = 500;
/** As in life, for small numbers take less. */
const NOW_MS = 1_800_000_000_000;

/** What a master's engine holds is on its disk. */
class ForgetfulEngine extends MemoryEngine {
  override put(): void {}
}

function usedBytes(): number {
  // The second one waits until the buffers that the first one found are freed.
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

function fill(one: (i: number) => readonly Operation[], count: number): Store {
  const store = new Store({ engine: new ForgetfulEngine(), hasher: weakHasher, recentSizeBytes: 0 });
  for (let first = 0; first < count; first += BATCH) {
    store.beginBatch(NOW_MS);
    for (let i = first; i < first + BATCH; i++) {
      for (const operation of one(i)) assert.notEqual(store.execute(operation).type, "error");
    }
    store.endBatch();
    store.takeBatchDigest();
  }
  return store;
}

const keyOf = (i: number): string => i.toString(36);
const leaseOf = (i: number): bigint => -(2n ** 62n) - BigInt(i);

const KINDS: Readonly<Record<string, (i: number) => readonly Operation[]>> = {
  keys: (i) => [op.put(keyOf(i), "")],
  "deleted keys": (i) => [op.put(keyOf(i), ""), op.delete(keyOf(i))],
  "versions of one key": () => [op.put("k", "")],
  "second versions": (i) => [op.put(keyOf(i >> 1), "")],
  leases: (i) => [op.grant(leaseOf(i), 1_000)],
  "leases with a key each": (i) => [op.grant(leaseOf(i), 1_000), op.put(keyOf(i), "", { lease: leaseOf(i) })],
  "keys of few leases": (i) => {
    const lease = leaseOf(Math.floor(i / BATCH));
    return [...(i % BATCH === 0 ? [op.grant(lease, 1_000)] : []), op.put(keyOf(i), "", { lease })];
  },
};

for (const [kind, one] of Object.entries(KINDS)) {
  test(`${kind} take no more memory than the quota counts for them`, (context) => {
    // Compiled code is no data.
    fill(one, 4 * BATCH);
    const beforeBytes = usedBytes();
    const store = fill(one, COUNT);
    const grownBytes = usedBytes() - beforeBytes;
    const figures = `${Math.round(grownBytes / COUNT)} of ${Math.round(store.quotaUsedBytes / COUNT)} bytes each`;
    context.diagnostic(figures);
    assert.ok(grownBytes <= store.quotaUsedBytes, figures);
  });
}
