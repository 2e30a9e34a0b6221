import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { fromByteString } from "../base/bytes.ts";
import { OPERATION_RECORDS_MAX } from "../base/limits.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Keyspace } from "./keyspace.ts";
import { Store } from "./store.ts";
import { compareOf, op, rangeOf, txnOf, weakHasher } from "./test-kit.ts";
import {
  CompareResult,
  CompareTarget,
  type Operation,
  type OperationResult,
  SortOrder,
  SortTarget,
  StoreError,
  type TxnRequest,
} from "./types.ts";

function run(store: Store, ...operations: Operation[]): OperationResult[] {
  store.beginBatch(store.timeMs);
  const results = operations.map((each) => store.execute(each));
  store.endBatch();
  return results;
}

function storeWith(operations: readonly Operation[]): Store {
  const store = new Store({ engine: new MemoryEngine(), hasher: weakHasher });
  for (const each of operations) run(store, each);
  return store;
}

/** Whether the compares hold or why they are refused, and in how many parts; `between` is called behind each. */
function inParts(store: Store, txn: TxnRequest, between = () => {}): [boolean | string, number] {
  const parts = store.chooseReadTxn(txn);
  for (let count = 1; ; count++, between()) {
    try {
      const next = parts.next();
      if (next.done) return [next.value.succeeded, count];
    } catch (error) {
      assert.ok(error instanceof StoreError);
      return [error.code, count];
    }
  }
}

function executed(store: Store, txn: TxnRequest): boolean | string {
  const [result] = run(store, { type: "txn", txn });
  assert.ok(result?.type === "txn" || result?.type === "error");
  return result.type === "txn" ? result.txn.succeeded : result.error;
}

const key = fc.constantFrom("a", "b", "c");
const value = fc.constantFrom("", "1", "2");
const lease = fc.constantFrom(0n, 7n);
const write = fc.oneof(
  { weight: 3, arbitrary: fc.tuple(key, value, lease).map(([k, v, id]) => op.put(k, v, { lease: id })) },
  { weight: 1, arbitrary: key.map((k) => op.delete(k)) },
);
const compare = fc.record({
  key,
  rangeEnd: fc.constantFrom("", "c", "\0"),
  target: fc.constantFrom(...Object.values(CompareTarget)),
  result: fc.constantFrom(...Object.values(CompareResult)),
  number: fc.nat(4),
  lease,
  value: value.map(fromByteString),
});

test("compares in parts come out as an execution at their start would, whatever is written between them", async () => {
  const writes = fc.array(write, { maxLength: 6 });
  const compares = fc.array(compare, { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(writes, compares, writes, (before, compared, meanwhile) => {
      const store = storeWith([op.grant(7n, 100), ...before]);
      const txn = txnOf({ compare: compared });
      const expected = executed(store, txn);
      assert.equal(inParts(store, txn, () => void run(store, ...meanwhile))[0], expected);
    }),
    { numRuns: 1_000 },
  );
});

test("many values are compared in many parts, and too many are refused as in an execution", () => {
  const store = storeWith([]);
  run(store, ...Array.from({ length: OPERATION_RECORDS_MAX / 8 }, (_, i) => op.put(`k${i}`, "v")));
  run(store, op.put("large", new Uint8Array(1 << 20)));
  const differs = { target: CompareTarget.value, result: CompareResult.notEqual };
  const times = (count: number, key: string, rangeEnd = "") =>
    txnOf({ compare: new Array(count).fill(compareOf(key, { ...differs, rangeEnd })) });
  assert.ok(inParts(store, times(1, "k", "l"))[1] >= 16);
  const txns = [times(8, "k", "l"), times(9, "k", "l"), times(7, "large"), times(8, "large")];
  const expected = [true, "requestTooLarge", true, "requestTooLarge"];
  assert.deepEqual(
    txns.map((txn) => executed(store, txn)),
    expected,
  );
  assert.deepEqual(
    txns.map((txn) => inParts(store, txn)[0]),
    expected,
  );
});

test("compares, lists of old keys alone and the choice of one key keep no value between their parts", async (context) => {
  const large = new Uint8Array(300_000);
  const store = storeWith(["c", "a", "b", "a", "b"].map((each) => op.put(each, large)));
  const read: WeakRef<object>[] = [];
  const { keyValueAt } = Keyspace.prototype;
  // Not a mock, which keeps all that it returns.
  Keyspace.prototype.keyValueAt = function (...asked) {
    const kv = keyValueAt.apply(this, asked);
    if (kv !== undefined) read.push(new WeakRef(kv));
    return kv;
  };
  context.after(() => {
    Keyspace.prototype.keyValueAt = keyValueAt;
  });
  const differs = compareOf("a", {
    rangeEnd: "c",
    target: CompareTarget.value,
    result: CompareResult.notEqual,
  });
  const reads = [
    store.chooseReadTxn(txnOf({ compare: [differs] })),
    store.rangeInParts(rangeOf("a", "c", { keysOnly: true, revision: store.revision - 2 })),
  ];
  for (const parts of reads) assert.equal(parts.next().done, false);
  // Of the first two it keeps the better one.
  reads.push(
    store.rangeInParts(
      rangeOf("a", "d", { limit: 1, sortTarget: SortTarget.value, sortOrder: SortOrder.ascend }),
    ),
  );
  for (let part = 0; part < 2; part++) assert.equal(reads[2]!.next().done, false);
  await setImmediate();
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  assert.deepEqual(
    read.map((each) => each.deref() !== undefined),
    [false, false, true, false],
  );
  for (const parts of reads) parts.next();
});

test("a sorted read keeps no copy of the long key at which it went on", () => {
  const short = Array.from({ length: 300 }, (_, i) => op.put(`k${1000 + i}`, "v"));
  const store = storeWith([op.put(`k${"z".repeat(1_000_000)}`, "v"), ...short]);
  const order = { sortTarget: SortTarget.version, sortOrder: SortOrder.descend };
  setFlagsFromString("--expose-gc");
  const usedBytes = (): number => {
    runInNewContext("gc")();
    return process.memoryUsage().heapUsed;
  };
  const beforeBytes = usedBytes();
  const reads = Array.from({ length: 24 }, () =>
    store.rangeInParts(rangeOf("k", "l", { ...order, minModRevision: 3 })),
  );
  for (const parts of reads) while (parts.next().value.kvs.length === 0);
  assert.ok(usedBytes() - beforeBytes < 8_000_000);
  for (const parts of reads) assert.equal(parts.next().done, true);
});

test("the few values that a sorted read has chosen are counted until they are given", () => {
  const store = storeWith(["a", "b", "c"].map((each) => op.put(each, new Uint8Array(300_000))));
  const order = { sortTarget: SortTarget.version, sortOrder: SortOrder.descend };
  const parts = [...store.rangeInParts(rangeOf("a", "d", { ...order, limit: 4 }))];
  assert.ok(parts.find(({ kvs }) => kvs.length > 0)!.heldSizeBytes > 900_000);
});

test("a page of an old revision is read once its range is counted, so that nothing is kept meanwhile", (context) => {
  const store = storeWith(["a", "b", "c", "d", "d"].map((each) => op.put(each, "v")));
  const read = context.mock.method(Keyspace.prototype, "keyValueAt");
  const limits = { keysVisited: 2, keysRead: 9, sizeBytes: 999 };
  const parts = store.rangeInParts(
    rangeOf("a", "e", { limit: 1, revision: store.revision - 1 }),
    undefined,
    limits,
  );
  let next = parts.next();
  for (; !next.done; next = parts.next()) assert.equal(read.mock.callCount(), 0);
  assert.deepEqual([next.value.kvs.length, next.value.count], [1, 4]);
});
