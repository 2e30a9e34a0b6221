/** A key may be as long as a request. What it costs must be counted, or be paid once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { KeyIndex } from "./key-index.ts";
import { LeaseKeys } from "./lease-keys.ts";
import { Store } from "./store.ts";
import { compareOf, leaseOf, op, rangeOf } from "./test-kit.ts";
import { type Operation, type RangeRequest, SortOrder, SortTarget } from "./types.ts";

const KEY_SIZE_BYTES = 300_000;
const COUNT = 10;

/** Each time another string, as of a request. */
function longKeys(): string[] {
  return Array.from({ length: COUNT }, (_, i) => Buffer.alloc(KEY_SIZE_BYTES, `k${i}`).toString("latin1"));
}

function run(store: Store, operation: Operation): string {
  store.beginBatch(1);
  const result = store.execute(operation);
  store.endBatch();
  return result.type === "error" ? result.error : result.type;
}

function filledStore(): Store {
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher(), recentSizeBytes: 0 });
  for (const key of longKeys()) run(store, op.put(key, ""));
  return store;
}

test("to pass long keys, which counts as little work, does not spell them out", (context) => {
  const store = filledStore();
  const { mock } = context.mock.method(String, "fromCharCode");
  assert.equal(run(store, op.txn({ compare: [compareOf("k", { rangeEnd: "l", number: 1 })] })), "txn");
  const spelledBytes = mock.calls.reduce((sum, call) => sum + call.arguments.length, 0);
  assert.ok(spelledBytes < KEY_SIZE_BYTES, `${spelledBytes} bytes`);
});

test("a long key that gets a lease is in memory once, as the quota counts it", () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const heapBytes = (): number => {
    collect();
    return process.memoryUsage().heapUsed;
  };
  const store = filledStore();
  const leases = [1n, 2n];
  for (const lease of leases) run(store, op.grant(lease, 60));
  const attachAll = () => longKeys().map((key, i) => run(store, op.put(key, "", { lease: leases[i % 2]! })));
  const beforeBytes = heapBytes();
  attachAll();
  const moreBytes = heapBytes() - beforeBytes;
  for (const lease of leases) assert.equal(leaseOf(store, lease)?.keys.length, COUNT / 2);
  assert.ok(moreBytes < (COUNT * KEY_SIZE_BYTES) / 2, `${moreBytes} bytes more`);
});

test("keys count for the size of a transaction's answer", () => {
  const store = filledStore();
  for (const options of [{}, { keysOnly: true }, { revision: store.revision }]) {
    const ranges = (count: number) =>
      op.txn({ success: [op.put("a", ""), ...Array(count).fill(op.range("k", "l", options))] });
    assert.equal(run(store, ranges(23)), "answerTooLarge");
    assert.equal(run(store, ranges(22)), "txn");
  }
});

test("keys count for the size of a range's parts, also those that a filter leaves out, and for what a sorted one holds", () => {
  const store = filledStore();
  const partsOf = (options: Partial<RangeRequest>) => [...store.rangeInParts(rangeOf("k", "l", options))];
  // The last key comes with the end.
  for (const options of [{}, { keysOnly: true }]) assert.equal(partsOf(options).length, COUNT - 1);
  assert.equal(partsOf({ maxModRevision: 1 }).length, COUNT);
  assert.ok(partsOf({ sortOrder: SortOrder.descend }).at(-1)!.heldSizeBytes >= COUNT * KEY_SIZE_BYTES);
});

test("who goes through the keys of a lease holds no copy of the short ones, also beside a long one", () => {
  const keys = new LeaseKeys();
  const [long] = longKeys();
  for (const key of ["a", "b", long!]) keys.add(key);
  const walk = keys.values();
  assert.equal(walk.next().value, "a");
  keys.delete("b");
  assert.ok(walk.next().value === long);
});

test("the keys that a sorted range of a transaction has chosen are not looked up again, which nobody would pay for", (context) => {
  const store = filledStore();
  const sorted = { limit: 100, sortTarget: SortTarget.create, sortOrder: SortOrder.descend, keysOnly: true };
  const { mock } = context.mock.method(KeyIndex.prototype, "live");
  assert.equal(run(store, op.txn({ success: [op.put("a", ""), op.range("k", "l", sorted)] })), "txn");
  assert.equal(mock.calls.filter(({ arguments: [key] }) => key.length === KEY_SIZE_BYTES).length, 0);
});
