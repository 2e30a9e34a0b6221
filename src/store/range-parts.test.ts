import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { KeyIndex } from "./key-index.ts";
import { Keyspace } from "./keyspace.ts";
import type { PartLimits } from "./range-parts.ts";
import { Store } from "./store.ts";
import { operation, range } from "./test-arbitraries.test.ts";
import { op, putOf, rangeOf, weakHasher } from "./test-kit.ts";
import {
  type KeyValue,
  type Operation,
  type RangeRequest,
  type RangeResult,
  SortOrder,
  SortTarget,
  StoreError,
} from "./types.ts";
import { WorkBudget } from "./work-budget.ts";

const limits: fc.Arbitrary<PartLimits> = fc.record({
  keysVisited: fc.integer({ min: 1, max: 4 }),
  keysRead: fc.integer({ min: 1, max: 3 }),
  sizeBytes: fc.integer({ min: 0, max: 5 }),
});

function newStore(operations: readonly Operation[]): Store {
  const store = new Store({ engine: new MemoryEngine(), hasher: weakHasher });
  execute(store, operations);
  return store;
}

function execute(store: Store, operations: readonly Operation[]): void {
  for (const each of operations) {
    store.beginBatch(1_000);
    store.execute(each);
    store.endBatch();
  }
}

/** The whole answer, or the code of the refusal; `between` runs after each part. */
function gather(store: Store, request: RangeRequest, each: PartLimits, between = () => {}): unknown {
  const kvs: KeyValue[] = [];
  try {
    const parts = store.rangeInParts(request, undefined, each);
    for (;;) {
      const next = parts.next();
      assert.ok(next.value.kvs.length <= each.keysRead);
      for (const kv of next.value.kvs) kvs.push(kv);
      if (next.done) return { ...next.value, kvs } satisfies RangeResult;
      between();
    }
  } catch (error) {
    if (error instanceof StoreError) return error.code;
    throw error;
  }
}

function atOnce(store: Store, request: RangeRequest): unknown {
  try {
    return store.range(request);
  } catch (error) {
    if (error instanceof StoreError) return error.code;
    throw error;
  }
}

test("a range read in parts is the one read at once, whatever is written meanwhile", async () => {
  const operations = fc.array(operation, { maxLength: 25 });
  await fc.assert(
    fc.property(operations, operations, range, limits, (before, meanwhile, request, each) => {
      const store = newStore(before);
      const expected = atOnce(store, request);
      const rest = meanwhile.filter(({ type }) => type !== "compact");
      const found = gather(store, request, each, () => execute(store, rest.splice(0, 3)));
      assert.deepEqual(found, expected);
    }),
    { numRuns: 1_000 },
  );
});

test("the key that fills a page comes with the count, wherever parts end", async () => {
  const keys = [..."abcdef"];
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 5 }),
      fc.integer({ min: 6, max: 8 }),
      limits,
      (limit, revision, each) => {
        const store = newStore([...keys, "a"].map((key) => op.put(key, "v")));
        const parts = store.rangeInParts(rangeOf("a", "z", { limit, revision }), undefined, each);
        let next = parts.next();
        while (!next.done) next = parts.next();
        assert.equal(next.value.kvs.at(-1)?.key, keys[limit - 1]);
      },
    ),
  );
});

test("a compaction that overtakes a read in parts refuses it", () => {
  const puts = ["a", "b", "c", "a"].map((key): Operation => ({ type: "put", put: putOf(key, "v") }));
  const store = newStore(puts);
  const each = { keysVisited: 1, keysRead: 1, sizeBytes: 1 };
  const compactAll = () => {
    execute(store, [{ type: "put", put: putOf("a", "v") }]);
    execute(store, [{ type: "compact", revision: store.revision }]);
  };
  assert.equal(gather(store, rangeOf("a", "\0"), each, compactAll), "compacted");
});

test("with a limit and no order etcd sorts only what it read: the first keys, and one more", () => {
  const keys = ["a", "b", "c", "d", "e"];
  const store = newStore(keys.map((key, i) => ({ type: "put", put: putOf(key, `v${9 - i}`) })));
  for (const limit of [1, 2, 3, 4, 5]) {
    for (const sortTarget of Object.values(SortTarget)) {
      const request = { ...rangeOf("a", "\0"), limit, sortTarget };
      const each = { keysVisited: 2, keysRead: 2, sizeBytes: 100 };
      assert.deepEqual(gather(store, request, each), atOnce(store, request), `${limit} ${sortTarget}`);
    }
  }
});

const queue = Array.from({ length: 50 }, (_, i): Operation => ({ type: "put", put: putOf(`q${i}`, "v") }));
const oldest = (limit: number) =>
  rangeOf("q", "r", { limit, sortTarget: SortTarget.create, sortOrder: SortOrder.ascend });

test("who asks for the first of a queue has no value behind it read", (context) => {
  const store = newStore(queue);
  const expected = atOnce(store, oldest(1));
  const { mock } = context.mock.method(Keyspace.prototype, "keyValue");
  assert.deepEqual(gather(store, oldest(1), { keysVisited: 8, keysRead: 8, sizeBytes: 100 }), expected);
  assert.equal(mock.callCount(), 1);
});

test("a transaction pays once for a key that is first chosen and then read", (context) => {
  const store = newStore(queue);
  const { mock } = context.mock.method(WorkBudget.prototype, "take");
  const paidFor = (limit: number) => {
    mock.resetCalls();
    execute(store, [op.txn({ success: [op.put("p", ""), { type: "range", range: oldest(limit) }] })]);
    return mock.calls.reduce((sum, call) => sum + call.arguments[0]!, 0);
  };
  assert.ok(paidFor(1) >= queue.length);
  assert.equal(paidFor(queue.length), paidFor(1));
});

test("a sorted list counts long keys for what they take of the heap", () => {
  const [count, sizeBytes] = [20, 70_000];
  const store = newStore(Array.from({ length: count }, (_, i) => op.put(`k${i}`.padEnd(sizeBytes), "")));
  const request = rangeOf("k", "l", { sortTarget: SortTarget.mod, sortOrder: SortOrder.descend });
  const heldBytes = Math.max(...store.rangeInParts(request).map(({ heldSizeBytes }) => heldSizeBytes));
  assert.ok(heldBytes >= 2 * count * sizeBytes, `${heldBytes}`);
});

test("the newest keys of a range of long values are found without holding all of it", () => {
  const [count, limit, sizeBytes] = [200, 10, 300_000];
  const store = newStore(
    Array.from({ length: count }, (_, i) => op.put(`k${(i * 7) % count}`, new Uint8Array(sizeBytes))),
  );
  const request = rangeOf("k", "l", { limit, sortTarget: SortTarget.mod, sortOrder: SortOrder.descend });
  const parts = store.rangeInParts(request);
  const kvs: KeyValue[] = [];
  let next = parts.next();
  for (; !next.done; next = parts.next()) {
    const { heldSizeBytes, kvs: given } = next.value;
    assert.ok(heldSizeBytes < (given.length > 0 ? 1.1 : 2.1) * limit * sizeBytes, `${heldSizeBytes}`);
    kvs.push(...given);
  }
  const keysOf = (all: readonly KeyValue[]) => all.map(({ key }) => key);
  assert.deepEqual(keysOf([...kvs, ...next.value.kvs]), keysOf(store.range(request).kvs));
});

test("a read goes on behind a long key without making a copy of it", (context) => {
  const keys = ["a", "b", "c"].map((start) => start.padEnd(300_000, "x"));
  const store = newStore(keys.map((key) => op.put(key, "")));
  const { mock } = context.mock.method(KeyIndex.prototype, "scan");
  Array.from(store.rangeInParts(rangeOf("a", "d")));
  assert.deepEqual(
    mock.calls.map((call) => keys.indexOf(call.arguments[0]!)),
    [-1, 0, 1],
  );
});
