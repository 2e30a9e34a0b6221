import assert from "node:assert/strict";
import { test } from "node:test";
import {
  LEASE_KEYS_MAX,
  OPERATION_READ_MAX_BYTES,
  OPERATION_RECORDS_MAX,
  REQUEST_SIZE_BYTES_MAX,
} from "../base/limits.ts";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { TWO_SHARES_RULES } from "./authors.ts";
import { Keyspace } from "./keyspace.ts";
import { LEASE_RESERVE_RULES } from "./lease-book.ts";
import { checkLeaseKeys } from "./restored-state.ts";
import { Store } from "./store.ts";
import { compareOf, op, rangeOf } from "./test-kit.ts";
import type { Operation, RequestOp } from "./types.ts";

/** Runs one batch; gives each operation's error, or its kind. */
function run(store: Store, timeMs: number, ...operations: Operation[]): string[] {
  store.beginBatch(timeMs);
  const results = operations.map((each) => store.execute(each));
  store.endBatch();
  return results.map((result) => (result.type === "error" ? result.error : result.type));
}

function newStore(): Store {
  return new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
}

function numbered(prefix: string, count: number, one: (key: string) => Operation): Operation[] {
  return Array.from({ length: count }, (_, i) => one(`${prefix}${String(i).padStart(6, "0")}`));
}

test("what one operation and one batch may touch is bounded, and refused without effect", () => {
  const store = newStore();
  const count = OPERATION_RECORDS_MAX;
  run(store, 1, ...numbered("a", count, (key) => op.put(key, "")));
  run(store, 1, ...numbered("b", count, (key) => op.put(key, "")));
  run(store, 1, op.put("c", ""));
  const { revision } = store;
  const all = (name: string, more: Partial<Parameters<typeof compareOf>[1]> = {}) =>
    compareOf(name, { rangeEnd: "\0", result: 3, number: 9, ...more });
  const refused = [
    op.delete("a", "b000001"),
    op.txn({ success: [op.delete("a", "b"), op.delete("c", "d")] }),
    op.txn({ success: [op.delete("a", "a1"), op.delete("a", "a1")] }),
    op.txn({ compare: [all("a")], success: [op.put("x", "")] }),
  ];
  for (const each of refused) assert.deepEqual(run(store, 1, each), ["requestTooLarge"]);
  assert.equal(store.revision, revision);
  // Two of the largest fit into a batch.
  const compares = op.txn({ compare: [compareOf("a", { rangeEnd: "b", result: 3, number: 9 })] });
  assert.deepEqual(run(store, 1, compares, op.delete("a", "b"), op.delete("b", "c")), [
    "txn",
    "deleteRange",
    "tooManyRequests",
  ]);
  const compareAll = op.txn({ compare: [compareOf("b", { rangeEnd: "c", result: 3, number: 9 })] });
  // Each master's clients have a share of their own.
  store.beginBatch(1);
  const byMember = [1n, 1n, 1n, 2n].map((member) => {
    store.setAuthor(member);
    const result = store.execute(compareAll);
    return result.type === "error" ? result.error : result.type;
  });
  store.endBatch();
  assert.deepEqual(byMember, ["txn", "txn", "tooManyRequests", "txn"]);
  assert.deepEqual(store.overBudget, { operation: refused.length, share: 2 });
  assert.deepEqual(run(store, 1, op.delete("b", "c"), op.put("y", ""), op.delete("y")), [
    "deleteRange",
    "put",
    "deleteRange",
  ]);
  assert.equal(store.keyCount, 1);
});

test("existing values that requests name without sending them are bounded by their size", () => {
  const store = newStore();
  // With its key each is a mebibyte at most.
  const value = new Uint8Array(2 ** 20 - 3);
  const count = OPERATION_READ_MAX_BYTES / 2 ** 20;
  const keys = Array.from({ length: count }, (_, i) => `k${i}`);
  run(store, 1, ...keys.map((key) => op.put(key, value)));
  const txn = (one: (key: string) => RequestOp) => op.txn({ success: keys.map(one) });
  const compare = keys.map((key) => compareOf(key, { target: 3, value }));
  const { revision } = store;
  const refused = [
    txn((key) => op.put(key, "", { ignoreValue: true })),
    txn((key) => op.put(key, "", { prevKv: true })),
    txn((key) => op.delete(key, "", true)),
    op.delete("k", "l", true),
    // All masters read what is compared.
    op.txn({ compare: compare.slice(0, 8) }),
  ];
  for (const each of refused) assert.deepEqual(run(store, 1, each), ["requestTooLarge"]);
  assert.deepEqual(run(store, 1, op.txn({ compare: compare.slice(0, 7) })), ["txn"]);
  assert.equal(store.revision, revision);

  // Only who answers reads ranges: the others know nothing of their size, so what is changed stays changed.
  const reading = { success: ["k0", ...keys].map((key) => op.range(key)) };
  assert.deepEqual(run(store, 1, op.txn({ success: [op.put("x", ""), ...reading.success] })), [
    "answerTooLarge",
  ]);
  assert.equal(store.revision, revision + 1);
  assert.equal(store.range(rangeOf("k", "l")).kvs.length, count, "a range by itself has no such bound");

  // All answers of a batch are in memory together. Short ones are there whatever others have read.
  const readAll = op.txn({ success: [op.put("x", ""), op.range("k", "l")] });
  const short = op.txn({ success: [op.put("x", ""), op.range("x")] });
  const answers = run(store, 1, readAll, readAll, readAll, short, readAll);
  assert.deepEqual(answers, ["txn", "txn", "answerTooLarge", "txn", "answerTooLarge"]);
  assert.deepEqual(run(store, 1, readAll), ["txn"]);
});

test("who has all masters work without end gets a fifth of their time, and the others all of theirs", () => {
  const engine = new MemoryEngine();
  let store = new Store({ engine, hasher: new NodeHasher() });
  run(store, 1, ...numbered("a", OPERATION_RECORDS_MAX, (key) => op.put(key, "")));
  const large = op.txn({ compare: [compareOf("a", { rangeEnd: "b", result: 3, number: 9 })] });
  const small = op.txn({ compare: [compareOf("a", { rangeEnd: "a000400", result: 3, number: 9 })] });
  const doneBy = new Map([1n, 2n].map((member) => [member, 0]));
  for (let timeMs = 100; timeMs <= 60_000; timeMs += 100) {
    store.beginBatch(timeMs);
    for (const [member, done] of doneBy) {
      if (member === 2n && timeMs % 10_000 !== 0) continue;
      store.setAuthor(member);
      assert.equal(store.execute(small).type, "txn", "there is always something for small ones");
      if (store.execute(large).type === "txn") doneBy.set(member, done + 1);
    }
    store.endBatch();
    // Part of the state: it is the same for who starts again, or takes the state over.
    if (timeMs % 7_000 === 0) store = new Store({ engine, hasher: new NodeHasher() });
  }
  // 0.2 s each: two seconds' work at once, then a fifth of 60 s.
  const [flooding, modest] = [...doneBy.values()] as [number, number];
  assert.ok(flooding >= 60 && flooding <= 75, `${flooding}`);
  assert.equal(modest, 6);
});

test("the clients of all masters together get two fifths of their time, in equal parts, however they time their requests", () => {
  const large = op.txn({ success: [op.range("x", "y", { revision: 1 })] });
  /** Of each of so many masters, which asks once in `everyMs`: the part of two minutes that its clients have had, behind the first. */
  const partsOf = (masters: number, rules: number, everyMs: number, batchMs: number): number[] => {
    const store = newStore();
    store.permits.executionRules = rules;
    const done = Array.from({ length: masters }, () => 0);
    for (let timeMs = batchMs; timeMs <= 180_000; timeMs += batchMs) {
      store.beginBatch(timeMs);
      for (const master of done.keys()) {
        if ((timeMs + 100 * master) % everyMs !== 0) continue;
        store.setAuthor(BigInt(master + 1));
        if (store.executeForAll(large, false).type === "txn" && timeMs > 60_000) done[master]!++;
      }
      store.endBatch();
    }
    return done.map((count) => (count * 204) / 120_000);
  };
  for (const [masters, rules, everyMs, batchMs, part] of [
    [1, TWO_SHARES_RULES, 100, 100, 1 / 5],
    [2, TWO_SHARES_RULES, 100, 100, 1 / 5],
    [4, TWO_SHARES_RULES, 1_050, 50, 1 / 10],
    [7, TWO_SHARES_RULES, 100, 5, 2 / 35],
    [10, TWO_SHARES_RULES, 100, 100, 1 / 25],
    [4, TWO_SHARES_RULES - 1, 100, 100, 1 / 5],
  ] as const) {
    for (const had of partsOf(masters, rules, everyMs, batchMs))
      assert.ok(Math.abs(had / part - 1) < 0.1, `${masters}: ${had}`);
  }
});

test("what touches a key or two is done, whatever other clients of the same master have asked for", () => {
  const store = newStore();
  run(store, 1, ...numbered("a", OPERATION_RECORDS_MAX, (key) => op.put(key, "")));
  run(store, 1, op.put("b1", "old"), op.put("b2", ""), op.grant(1n, 5), op.put("c", "", { lease: 1n }));
  const greedy = op.txn({ compare: [compareOf("a", { rangeEnd: "b", result: 3, number: 9 })] });
  const modest = [op.put("b1", "new", { prevKv: true }), op.delete("b", "c"), op.revoke(1n)];
  assert.deepEqual(run(store, 1, greedy, greedy, greedy, ...modest), [
    "txn",
    "txn",
    "tooManyRequests",
    "put",
    "deleteRange",
    "leaseRevoke",
  ]);
});

test("a lease takes no more keys than can go with it, and many leases go a batch at a time", () => {
  const store = newStore();
  run(store, 1000, op.grant(1n, 5), op.grant(2n, 5), op.grant(3n, 5), op.grant(4n, 5));
  for (const lease of [1n, 2n, 3n]) {
    run(store, 1000, ...numbered(`l${lease}`, LEASE_KEYS_MAX, (key) => op.put(key, "", { lease })));
  }
  const more = op.put("x", "", { lease: 3n });
  const again = op.put("l3000000", "", { lease: 3n });
  assert.deepEqual(run(store, 1000, more, again, op.txn({ success: [more] })), [
    "leaseFull",
    "put",
    "leaseFull",
  ]);
  const { revision } = store;
  const left = () => store.leases().join();
  run(store, 6500);
  assert.equal(left(), "2,3,4");
  assert.equal(store.nextExpiryMs(), 6500, "the next batch is due at once");
  // However late that comes: these leases had their chance, so none gets its time again.
  run(store, 60_000);
  assert.equal(left(), "3,4");
  run(store, 60_000);
  run(store, 60_000);
  assert.equal(left(), "");
  assert.equal(store.revision, revision + 3);
  assert.equal(store.keyCount, 0);
});

test("leases that are due at the same moment end some at a time: others' operations wait behind them", () => {
  const store = newStore();
  run(store, 1000, ...Array.from({ length: 10_000 }, (_, i) => op.grant(BigInt(i + 1), 5)));
  for (let left = 10_000; left > 0; left = store.leases().length) {
    run(store, 6500);
    const ended = left - store.leases().length;
    assert.ok(ended > 0 && ended <= 2048, `${ended} ended in one batch`);
  }
});

test("what an operation writes without naming it is bounded: kept values, and keys in records of deletions", () => {
  const store = newStore();
  const long = (name: string) => name + "x".repeat(1000);
  run(store, 1, ...numbered("k", 8000, (key) => op.put(long(key), "", { lease: 0n })));
  assert.deepEqual(run(store, 1, op.delete("k", "l")), ["requestTooLarge"]);
  assert.deepEqual(run(store, 1, op.delete("k", "k004")), ["deleteRange"]);
  const value = new Uint8Array(2 ** 20);
  const keys = ["1", "2", "3", "4", "5", "6"];
  run(store, 1, ...keys.map((key) => op.put(key, value)));
  const kept = (count: number) =>
    op.txn({ success: keys.slice(0, count).map((key) => op.put(key, "", { ignoreValue: true })) });
  assert.deepEqual(run(store, 1, kept(2)), ["requestTooLarge"]);
  assert.deepEqual(run(store, 1, kept(1), kept(1), kept(1), kept(1)), [
    "txn",
    "txn",
    "txn",
    "tooManyRequests",
  ]);
  // The largest value that a request can bring may be kept.
  run(store, 1, op.put("largest", new Uint8Array(REQUEST_SIZE_BYTES_MAX)));
  assert.deepEqual(run(store, 1, op.put("largest", "", { ignoreValue: true })), ["put"]);

  run(store, 1, op.grant(1n, 5));
  const attached = run(store, 1, ...numbered("z", 4000, (key) => op.put(long(key), "", { lease: 1n })));
  assert.ok(attached.includes("put") && attached.at(-1) === "leaseFull");
  const { keyCount } = store;
  run(store, 5501);
  assert.equal(store.keyCount, keyCount - attached.filter((result) => result === "put").length);
});

test("what all masters read for an answer is work of all: one master's requests are refused before it is too much", () => {
  const readers = [newStore(), newStore()] as const;
  const range = rangeOf("a", "b", { limit: 1_000 });
  const past = rangeOf("a", "b", { limit: 1_000, revision: 2 });
  for (const store of readers) run(store, 1, ...numbered("a", 2_000, (key) => op.put(key, "value")));
  const [awaited, ahead] = readers.map((store, i) => {
    store.beginBatch(1);
    const answered = [1n, 2n].map((member) => {
      store.setAuthor(member);
      const read = member === 1n ? range : past;
      const operation = op.txn({ success: [{ type: "range", range: read }] });
      const results = Array.from({ length: 500 }, () => store.executeForAll(operation, i === 0));
      return results.filter((result) => result.type !== "error" || result.error !== "tooManyRequests").length;
    });
    store.endBatch();
    return answered;
  });
  assert.deepEqual(awaited, ahead);
  assert.deepEqual(awaited, [65, 2]);
});

test("no Map has an entry for each key: V8's throws at 2^24 of them", (context) => {
  const store = newStore();
  const puts = numbered("a", 1_000, (key) => op.put(key, ""));
  const { mock } = context.mock.method(Map.prototype, "set");
  for (let i = 0; i < puts.length; i += 100) run(store, 1, ...puts.slice(i, i + 100));
  const maps = new Set(mock.calls.map((call) => call.this as Map<unknown, unknown>));
  assert.equal(store.keyCount, puts.length);
  for (const map of maps) assert.ok(!(map.has("a000000") && map.size >= puts.length));
});

for (const [what, revision] of [
  ["newest", 0],
  ["older", 2],
] as const) {
  test(`${what} values are not read for answers that are refused`, (context) => {
    const store = newStore();
    const long = "v".repeat(1_000_000);
    run(store, 1, op.put("k", long), op.put("k", long));
    const read = op.txn({ success: [{ type: "range", range: { ...rangeOf("k"), revision } }] });
    const { mock } = context.mock.method(Keyspace.prototype, revision === 0 ? "keyValue" : "keyValueAt");
    const results = run(store, 1, ...new Array<Operation>(1_000).fill(read));
    const answered = results.filter((result) => result === "txn").length;
    assert.ok(answered > 0 && answered < 500);
    // How long an older one is shows only when it is read.
    assert.equal(mock.callCount(), revision === 0 ? answered : answered + 1);
  });
}

test("long keys leave room on a lease for short ones: kube-apiserver has the events of all tenants on one", () => {
  const attach = (executionRules: number) => {
    const store = newStore();
    store.permits.executionRules = executionRules;
    run(store, 1, op.grant(1n, 60));
    const putOf = (sizeBytes: number) => (key: string) => op.put(key.padEnd(sizeBytes), "", { lease: 1n });
    // The last long one comes just below the bound.
    const long = [...numbered("a", 3, putOf(520_000)), ...numbered("b", 9, putOf(530_000))];
    const ofLong = long.flatMap((put) => run(store, 1, put));
    const ofShort = run(store, 1, ...numbered("c", 1000, putOf(512)));
    return [ofLong, ofShort].map((results) => results.filter((result) => result === "put").length);
  };
  assert.deepEqual(attach(LEASE_RESERVE_RULES), [4, 1000]);
  assert.deepEqual(attach(LEASE_RESERVE_RULES - 1), [6, 0]);
});

test("a restored lease whose keys are too long together is refused for that, with a way out", () => {
  assert.throws(() => checkLeaseKeys(0xabn, 40, 16 << 20), /40 keys of 16384 KiB.*6144 KiB.*lease revoke ab/);
});
