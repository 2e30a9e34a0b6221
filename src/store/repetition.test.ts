import assert from "node:assert/strict";
import { test } from "node:test";
import { toHex } from "../base/bytes.ts";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { markBeginning } from "./beginning.ts";
import { RULES_KEY } from "./permits.ts";
import { type RestoredChange, UnfitStateError } from "./restored-state.ts";
import { StateWriter } from "./state-writer.ts";
import { Store } from "./store.ts";
import { weakHasher as hasher, leaseOf, op } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const LEASES = [
  { id: 3n, ttlSeconds: 60 },
  { id: 5n, ttlSeconds: 600 },
];

/** What a store did, by revisions. */
function history(seed: number, operations: number): RestoredChange[][] {
  const prng = new Prng(seed);
  const store = new Store({ engine: new MemoryEngine(), hasher });
  store.beginBatch(1);
  for (const { id, ttlSeconds } of LEASES) store.execute(op.grant(id, ttlSeconds));
  const key = () => `key${prng.below(12)}`;
  for (let i = 0; i < operations; i++) {
    const lease = [0n, 3n, 5n][prng.below(3)]!;
    const change = prng.below(4);
    if (change === 0) store.execute(op.delete("key3", "key6"));
    else if (change === 1) store.execute(op.txn({ success: [op.put("txn", `${i}`), op.delete(key())] }));
    else store.execute(op.put(key(), `${i}`, { lease }));
  }
  store.endBatch();
  const changes = store.events(2, store.revision).map((record): RestoredChange => {
    const { type, modRevision: revision, sub, ...of } = record;
    const { key: name, createRevision, version, lease, value } = { ...of, ...record.kv };
    return type === "delete"
      ? { type, revision, sub, key: name }
      : { type, revision, sub, key: name, createRevision, version, lease, value };
  });
  return [...Map.groupBy(changes, ({ revision }) => revision).values()];
}

/** A state whose first revisions come from a snapshot, the others one by one. */
function stateOf(
  revisions: readonly RestoredChange[][],
  since: number,
  inSnapshot: number,
  engine = new MemoryEngine(),
): Store {
  const writer = new StateWriter({ engine, hasher, compactRevision: since });
  for (const change of revisions.slice(0, inSnapshot).flat()) writer.add(change);
  writer.end();
  engine.commit();
  const store = new Store({ engine, hasher });
  for (const [i, changes] of revisions.slice(inSnapshot).entries()) {
    store.beginBatch(0);
    store.repeat(changes);
    store.endBatch();
    // As a follower hashes ahead.
    if (i % 20 !== 0) continue;
    store.captureCheckpoint(store.revision, new Uint8Array(0));
    while (store.work(10));
  }
  store.beginBatch(0);
  store.repeatLeases(LEASES);
  store.endBatch();
  return store;
}

function rootOf(store: Store): string {
  const marking = markBeginning(store);
  let marked = marking.next();
  while (!marked.done) marked = marking.next();
  return toHex(marked.value);
}

test("whenever its snapshot was taken, who follows another store has the same state in the end", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const revisions = history(seed, 150);
    const since = 40;
    const [first, ...others] = [since, 60, 90, revisions.length].map((count) => {
      const store = stateOf(revisions, since, count);
      assert.equal(store.revision, revisions.length + 1);
      const keys = leaseOf(store, 5n)!.keys;
      return [rootOf(store), keys];
    });
    for (const other of others) assert.deepEqual(other, first, `seed ${seed}`);
  }
});

test("what does not follow from the revisions before is refused", () => {
  const revisions = history(1, 30);
  const value = new Uint8Array(1);
  const put = { type: "put", sub: 0, key: "new", createRevision: 12, version: 1, lease: 0n, value } as const;
  const wrong: RestoredChange[][] = [
    revisions[11]!,
    [{ type: "delete", revision: 12, sub: 0, key: "none" }],
    [{ ...put, revision: 12, version: 2 }],
    [{ ...put, revision: 12, createRevision: 11 }],
  ];
  for (const changes of wrong) {
    const store = stateOf(revisions.slice(0, 10), 5, 8);
    store.beginBatch(0);
    assert.throws(() => store.repeat(changes), UnfitStateError);
  }
  const store = stateOf(revisions.slice(0, 10), 5, 8);
  store.beginBatch(0);
  store.repeat([{ ...put, revision: 12 }]);
});

test("what a client of etcd has put into the key of the rules is taken only if it is rules, without a lease", () => {
  const put = (text: string, lease: bigint): RestoredChange[] => [
    {
      type: "put",
      revision: 2,
      sub: 0,
      key: RULES_KEY,
      createRevision: 2,
      version: 1,
      lease,
      value: Buffer.from(text),
    },
  ];
  for (const inSnapshot of [0, 1]) {
    stateOf([put("/a any", 0n)], 1, inSnapshot);
    assert.throws(() => stateOf([put("hello", 0n)], 1, inSnapshot), /holds no rules: delete it in etcd/);
    assert.throws(() => stateOf([put("/a any", 3n)], 1, inSnapshot), /has a lease: delete it in etcd/);
  }
  stateOf([put("hello", 0n), [{ type: "delete", revision: 3, sub: 0, key: RULES_KEY }]], 1, 2);
});

/** A revision that puts so many keys on a lease. */
const leased = (count: number, lease: bigint): RestoredChange[] =>
  Array.from({ length: count }, (_, sub) => ({
    type: "put",
    revision: 2,
    sub,
    key: `k${sub}`,
    createRevision: 2,
    version: 1,
    lease,
    value: new Uint8Array(0),
  }));

/** The kind of its result, or why it is refused. */
function outcomeOf(store: Store, operation: Operation): string {
  store.beginBatch(store.timeMs + 1);
  const result = store.execute(operation);
  store.endBatch();
  return result.type === "error" ? result.error : result.type;
}

test("keys whose lease was gone in etcd end with no new lease, whether or not a master has restarted", () => {
  for (const inSnapshot of [0, 1]) {
    const left = [false, true].map((restarts) => {
      const engine = new MemoryEngine();
      let store = stateOf([leased(2, 7n)], 1, inSnapshot, engine);
      outcomeOf(store, op.grant(7n, 60));
      if (restarts) store = new Store({ engine, hasher });
      outcomeOf(store, op.revoke(7n));
      return store.keyCount;
    });
    assert.deepEqual(left, [2, 2]);
  }
});

test("the id of such a lease is free once no key names it", () => {
  const store = stateOf([leased(2, 7n)], 1, 1);
  const grants = [op.put("k0", "", { ignoreLease: true }), op.delete("k1"), op.put("k0", "")].map(
    (change) => {
      outcomeOf(store, change);
      return outcomeOf(store, op.grant(7n, 60));
    },
  );
  assert.deepEqual(grants, ["leaseExists", "leaseExists", "leaseGrant"]);
  assert.deepEqual(stateOf([leased(2, 3n)], 1, 1).goneLeases(), [], "a lease that is migrated is not gone");
});
