/** The quota has to come before the heap's end: what it counts for small things, against the memory of this process. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { toByteString } from "../base/bytes.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { LeaseKeys } from "./lease-keys.ts";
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

test("a lease that its keys have left keeps nothing for them", () => {
  const keys = ["k", toByteString(Buffer.alloc(16_384))];
  const leases = Array.from({ length: COUNT }, () => new LeaseKeys());
  const beforeBytes = usedBytes();
  for (const lease of leases) {
    for (const key of keys) lease.add(key);
    for (const key of keys) assert.ok(lease.delete(key));
  }
  assert.ok((usedBytes() - beforeBytes) / leases.length < 64);
});

/** What V8 holds against its limit: pages, also where they are half empty. */
function pagesBytes(): number {
  usedBytes();
  const spaces = getHeapSpaceStatistics().filter(({ space_name }) => /^(old|large_object)_/.test(space_name));
  return spaces.reduce((sum, { space_size }) => sum + space_size, 0);
}

// Just too long for one more to fit into a page of 256 KiB.
for (const length of [4_090, 16_380, 43_700, 65_540, 87_400, 131_050, 131_100]) {
  test(`keys of ${length} bytes take no more pages of the heap than the quota counts, and a tenth`, (context) => {
    const beforeBytes = pagesBytes();
    const store = fill(
      (i) => [op.put(toByteString(Buffer.alloc(length, `${i} `)), "")],
      Math.max(BATCH, 2 ** 25 / length),
    );
    const share = (pagesBytes() - beforeBytes) / store.quotaUsedBytes;
    context.diagnostic(share.toFixed(2));
    assert.ok(share <= 1.1, `${share}`);
  });
}

test("keys leave no page emptier than V8 would want it: it would pack those in vain, and never get to pages with holes", () => {
  for (const length of [65_000, 65_540, 87_400, 131_050]) {
    const pages = () => {
      usedBytes();
      return getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space")!;
    };
    const before = pages();
    const keys = Array.from({ length: 400 }, (_, i) => toByteString(Buffer.alloc(length, `${i} `))).sort();
    const { space_size, space_used_size } = pages();
    const emptyBytes = space_size - space_used_size - (before.space_size - before.space_used_size);
    assert.ok(emptyBytes < 0.2 * keys.length * length, `${emptyBytes} bytes beside keys of ${length}`);
    assert.deepEqual(Buffer.from(keys[0]!, "latin1"), Buffer.alloc(length, "0 "));
  }
});

test("from rules 24 a long key counts twice while it exists, however the state was opened", () => {
  const engine = new MemoryEngine();
  const open = () => new Store({ engine, hasher: weakHasher });
  const longKeysBytes = (store: Store) => {
    const [before, after] = [23, 24].map((rules) => {
      store.permits.executionRules = rules;
      return store.quotaUsedBytes;
    });
    return after! - before!;
  };
  const [short, long, longer] = ["k".repeat(4_096), "k".repeat(4_097), "k".repeat(200_000)];
  let store = open();
  for (const [operation, expectedBytes] of [
    [op.put(short, ""), 0],
    [op.put(long, ""), 4_097],
    [op.put(long, "again"), 4_097],
    [op.put(longer, ""), 204_097],
    [op.delete(long), 200_000],
    [op.compact(6), 200_000],
    [op.put(long, ""), 204_097],
  ] as const) {
    store.beginBatch(NOW_MS);
    assert.notEqual(store.execute(operation).type, "error");
    store.endBatch();
    assert.equal(longKeysBytes(store), expectedBytes);
    assert.equal(longKeysBytes(open()), expectedBytes, "from its records");
    Array.from(store.keepIndex());
    store = open();
    assert.equal(longKeysBytes(store), expectedBytes, "from the kept index");
  }
});
