import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { HASHED_LENGTH_MAX } from "../../base/bytes.ts";
import { MAX_OPERATION_SIZE_BYTES } from "../../base/limits.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { type RestoredChange, UnfitStateError } from "../../store/restored-state.ts";
import { StateWriter } from "../../store/state-writer.ts";
import { Store } from "../../store/store.ts";
import { operation } from "../../store/test-arbitraries.test.ts";
import { askedOfMaps, weakHasher as hasher, leaseOf, op, rangeOf } from "../../store/test-kit.ts";
import type { Operation } from "../../store/types.ts";
import { LeafPlan, LeafWriter, layOut } from "./bolt-file.ts";
import { BoltFileError } from "./bolt-reader.ts";
import { SnapshotFile } from "./snapshot-file.ts";
import { SnapshotReader } from "./snapshot-reader.ts";

function fileOf(store: Store): Buffer {
  const snapshot = new SnapshotFile(store, "3.7.0");
  for (const _ of snapshot.plan());
  const file = Buffer.concat([...snapshot.pieces()].filter((piece) => piece !== undefined));
  snapshot.release();
  return file;
}

/** A store that begins with what is in a file. */
function restored(file: Buffer, bumpRevision?: number): Store {
  const reader = new SnapshotReader({
    sizeBytes: file.length,
    read: (at, size) => file.subarray(at, at + size),
  });
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, bumpRevision, compactRevision: reader.compactRevision });
  for (const change of reader.changes()) writer.add(change);
  for (const lease of reader.leases()) writer.addLease(lease);
  writer.addUsers(reader.users());
  writer.end();
  engine.commit();
  return new Store({ engine, hasher });
}

function execute(store: Store, operations: readonly Operation[]): void {
  for (const each of operations) {
    store.beginBatch(store.timeMs + 1_000);
    store.execute(each);
    store.endBatch();
  }
}

const permission = { type: 2, key: "a", rangeEnd: "b" } as const;
const auth = fc.constantFrom<Operation>(
  {
    type: "auth",
    change: { type: "addUser", name: "root", hasPassword: true, passwordHash: Buffer.from("x") },
  },
  { type: "auth", change: { type: "addUser", name: "u", hasPassword: false, passwordHash: Buffer.alloc(0) } },
  { type: "auth", change: { type: "addRole", name: "r" } },
  { type: "auth", change: { type: "grantPermission", name: "r", permission } },
  { type: "auth", change: { type: "grantRole", name: "u", role: "r" } },
  { type: "auth", change: { type: "grantRole", name: "root", role: "root" } },
  { type: "auth", change: { type: "deleteRole", name: "r" } },
);
const history = fc.array(fc.oneof({ weight: 6, arbitrary: operation }, { weight: 1, arbitrary: auth }), {
  maxLength: 60,
});

test("a store that begins with the snapshot of another one has all that it had, and goes on alike", async () => {
  await fc.assert(
    fc.property(history, history, (before, after) => {
      const first = new Store({ engine: new MemoryEngine(), hasher });
      execute(first, before);
      const second = restored(fileOf(first));
      assert.ok(fileOf(second).equals(fileOf(first)));
      assert.equal(second.revision, first.revision);
      for (let revision = Math.max(first.compactRevision, 1); revision <= first.revision; revision++) {
        const all = rangeOf("\0", "\0", { revision });
        assert.deepEqual(second.range(all), first.range(all));
        // What was before the compaction's own revision is in no snapshot, though the first store may hold it still.
        const hasPrevious = revision > first.compactRevision;
        const events = (store: Store) =>
          store
            .events(revision, revision)
            .map(({ type, key, kv, prevKv }) => [type, key, kv, hasPrevious && prevKv]);
        assert.deepEqual(events(second), events(first));
      }
      // Leases have their whole time again, so only what does not depend on time.
      const timeless = after.filter(({ type }) => !type.startsWith("lease"));
      for (const store of [first, second]) {
        store.beginBatch(1_000_000);
        for (const each of timeless) store.execute(each);
        store.endBatch();
      }
      if (first.leases().length === 0) assert.ok(fileOf(second).equals(fileOf(first)));
    }),
    { numRuns: 150 },
  );
});

test("a lease goes on with the first batch, with the rest of its time where that is known", () => {
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision: -1 });
  writer.addLease({ id: 1n, ttlSeconds: 60, remainingSeconds: 60 });
  writer.addLease({ id: 2n, ttlSeconds: 60, remainingSeconds: 5 });
  writer.addLease({ id: 3n, ttlSeconds: 9_000_000_000, remainingSeconds: 9_000_000_000 });
  writer.end();
  const store = new Store({ engine, hasher });
  const now = 1_700_000_000_000;
  store.beginBatch(now);
  store.endBatch();
  const ends = [1n, 2n, 3n].map((id) => (leaseOf(store, id)!.expiresAtMs - now) / 1000);
  assert.deepEqual(ends, [60, 5, 9_000_000_000]);
});

test("with higher revisions there is no history, and the keys are as they were", () => {
  const first = new Store({ engine: new MemoryEngine(), hasher });
  const change = (key: string, text: string): Operation => {
    const value = Buffer.from(text);
    return {
      type: "put",
      put: { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false },
    };
  };
  const removal: Operation = { type: "deleteRange", deleteRange: { key: "b", rangeEnd: "", prevKv: false } };
  execute(first, [change("a", "1"), change("b", "1"), change("a", "2"), removal]);
  const second = restored(fileOf(first), 1_000_000_000);
  assert.equal(second.revision, 1_000_000_005);
  assert.equal(second.compactRevision, 1_000_000_005);
  assert.deepEqual(second.range(rangeOf("\0", "\0")).kvs, first.range(rangeOf("\0", "\0")).kvs);
  assert.throws(() => second.events(5, 5), /compacted/);
  assert.deepEqual([...second.versions("b")], []);
});

test("what a compaction had not come to when the snapshot was taken is not there afterwards", () => {
  const write = (changes: readonly RestoredChange[]) => {
    const engine = new MemoryEngine();
    const writer = new StateWriter({ engine, hasher, compactRevision: 5 });
    for (const change of changes) writer.add(change);
    writer.end();
    return fileOf(new Store({ engine, hasher }));
  };
  const put = (key: string, revision: number, createRevision: number, version: number): RestoredChange => {
    return {
      type: "put",
      revision,
      sub: 0,
      key,
      createRevision,
      version,
      lease: 0n,
      value: Buffer.from("x"),
    };
  };
  const garbage = [
    put("a", 2, 2, 1),
    put("b", 3, 3, 1),
    { type: "delete", revision: 4, sub: 0, key: "b" },
  ] as const;
  const left = [put("a", 5, 2, 2), put("a", 6, 2, 3)];
  assert.deepEqual(write([...garbage, ...left]), write(left));
});

test("a value that only a master without a door can put is restored", () => {
  const store = new Store({ engine: new MemoryEngine(), hasher });
  execute(store, [op.put("a", "x".repeat(MAX_OPERATION_SIZE_BYTES - 19))]);
  assert.equal(restored(fileOf(store)).revision, 2);
});

test("the largest revision is restored: all that may be deleted, and a put that is deleted with it", () => {
  const store = new Store({ engine: new MemoryEngine(), hasher });
  const [last, ...before] = [..."abcd"].map((key) => op.put(key.padEnd(MAX_OPERATION_SIZE_BYTES - 100), ""));
  execute(store, [...before, op.txn({ success: [last!, op.delete("a", "\0")] })]);
  assert.equal(store.events(5, 5).length, 5);
  assert.equal(restored(fileOf(store)).revision, 5);
});

test("what no master can hold is refused, with what to do", () => {
  const value = Buffer.alloc(2 ** 21);
  const fields = { type: "put", createRevision: 2, version: 1, lease: 0n } as const;
  const add = (...changes: readonly RestoredChange[]) => {
    const writer = new StateWriter({ engine: new MemoryEngine(), hasher, compactRevision: -1 });
    for (const change of changes) writer.add(change);
    writer.end();
  };
  const small = { ...fields, value: Buffer.alloc(2 ** 20) };
  for (const [changes, text] of [
    [
      [{ ...fields, revision: 2, sub: 0, key: "a", value }],
      /revision 2 of "a" has 2097153 bytes.*make it smaller/,
    ],
    [
      Array.from({ length: 13 }, (_, sub) => ({ ...small, revision: 2, sub, key: `${sub}` })),
      /etcdctl compact 3; put any key first.*--bump-revision 1 --mark-compacted/,
    ],
    [[{ ...small, revision: 2 ** 46, sub: 0, key: "a" }], /copy the keys instead/],
    [[{ ...small, revision: 2 ** 40, sub: 0, key: "a" }], /damaged/],
    [[{ ...small, revision: 2, sub: 0, key: "" }], /damaged/],
    [
      Array.from({ length: 40_000 }, (_, i) => ({
        ...fields,
        revision: 2,
        sub: i,
        key: `${i}`,
        lease: 7n,
        value: value.subarray(0, 1),
      })),
      /lease 7 has 40000 keys/,
    ],
  ] as const) {
    assert.throws(
      () => add(...changes),
      (error) => error instanceof UnfitStateError && text.test(error.message),
    );
  }
});

test("a damaged file is refused, or read as if it were another one; nothing else happens", async () => {
  const store = new Store({ engine: new MemoryEngine(), hasher });
  execute(store, (await fc.sample(history, { numRuns: 20, seed: 1 })).flat());
  const file = fileOf(store);
  const places = fc.array(fc.record({ at: fc.nat(file.length - 1), byte: fc.nat(255) }), {
    minLength: 1,
    maxLength: 8,
  });
  let refused = 0;
  await fc.assert(
    fc.property(places, fc.nat(file.length), fc.boolean(), (damage, end, isCut) => {
      const damaged = Buffer.from(isCut ? file.subarray(0, end) : file);
      for (const { at, byte } of damage) if (at < damaged.length) damaged[at] = byte;
      try {
        restored(damaged);
      } catch (error) {
        refused += 1;
        assert.ok(error instanceof BoltFileError || error instanceof UnfitStateError, String(error));
      }
    }),
    { numRuns: 3_000 },
  );
  assert.ok(refused > 1_000, `${refused}`);
});

test("ids of restored leases, which V8 hashes as clients choose, are in no map", () => {
  const id = 2n ** 62n + 1n;
  const store = new Store({ engine: new MemoryEngine(), hasher });
  execute(store, [op.grant(id, 60), op.put("key", "1", { lease: id })]);
  const file = fileOf(store);
  const asked = askedOfMaps(() => assert.deepEqual(leaseOf(restored(file), id)?.keys, ["key"]));
  assert.ok(!asked.includes(id));
});

test("counters that are about to run over are refused, and so are users that are asked for without a root", () => {
  const writer = () => new StateWriter({ engine: new MemoryEngine(), hasher, compactRevision: -1 });
  const last = Number.MAX_SAFE_INTEGER;
  const put = {
    type: "put",
    revision: 2,
    sub: 0,
    key: "a",
    createRevision: 2,
    lease: 0n,
    value: Buffer.from("v"),
  } as const;
  const nobody = { isEnabled: false, revision: 1, users: [], roles: [] };
  writer().add({ ...put, version: 1 });
  writer().addUsers(nobody);
  assert.throws(() => writer().add({ ...put, version: last }), UnfitStateError);
  assert.throws(() => writer().addUsers({ ...nobody, revision: last }), UnfitStateError);
  assert.throws(() => writer().addUsers({ ...nobody, isEnabled: true }), UnfitStateError);
  const root = { name: "root", roles: ["root"], hasPassword: false, passwordHash: new Uint8Array(0) };
  const asked = { ...nobody, isEnabled: true, users: [root] };
  writer().addUsers(asked);
  assert.throws(
    () => writer().addUsers({ ...asked, users: [root, { ...root, roles: [] }] }),
    UnfitStateError,
  );
  assert.throws(() => writer().addUsers({ ...asked, revision: 0 }), UnfitStateError);
  assert.throws(() => writer().addUsers({ ...asked, isEnabled: false, revision: 0 }), UnfitStateError);
});

test("two changes at one place, a lease twice, and many gaps between revisions are refused", () => {
  const write = (...changes: (readonly [revision: number, sub: number])[]) => {
    const writer = new StateWriter({ engine: new MemoryEngine(), hasher, compactRevision: -1 });
    for (const [revision, sub] of changes) writer.add({ type: "delete", revision, sub, key: "a" });
    return writer;
  };
  const writer = write([2, 0], [2, 1], [3, 0], [600_000, 0]);
  assert.throws(() => write([2, 0], [2, 0]), UnfitStateError);
  assert.throws(() => write([0, 0]), UnfitStateError);
  assert.throws(() => write([2, 0], [600_000, 0], [1_200_000, 0]), UnfitStateError);
  const lease = { id: 1n, ttlSeconds: 10, remainingSeconds: 10 };
  writer.addLease(lease);
  assert.throws(() => writer.addLease(lease), UnfitStateError);
});

test("more than a million revisions that follow each other are no gap", () => {
  const engine = Object.assign(new MemoryEngine(), { put: () => {} });
  const writer = new StateWriter({ engine, hasher, compactRevision: -1 });
  for (let revision = 2; revision < 1_000_100; revision++)
    writer.add({ type: "delete", revision, sub: 0, key: "a" });
});

test("a key that is put again and again in one revision is refused", () => {
  const writer = new StateWriter({ engine: new MemoryEngine(), hasher, compactRevision: -1 });
  const put = {
    type: "put",
    key: "a",
    createRevision: 2,
    version: 1,
    lease: 0n,
    value: new Uint8Array(0),
  } as const;
  for (let revision = 2; revision < 20; revision++) writer.add({ ...put, revision, sub: 0 });
  assert.throws(() => {
    for (let sub = 0; sub < 20; sub++) writer.add({ ...put, revision: 20, sub });
  }, UnfitStateError);
});

test("a permission whose range ends before it begins grants nothing", () => {
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision: -1 });
  const roles = [{ name: "r", permissions: [permission, { type: 2, key: "d", rangeEnd: "c" } as const] }];
  writer.addUsers({ isEnabled: false, revision: 2, users: [], roles });
  writer.end();
  engine.commit();
  assert.deepEqual(new Store({ engine, hasher }).auth.role("r")?.permissions, [permission]);
});

test("a put behind a deletion of more keys than a revision may have is restored with higher revisions", () => {
  const put = {
    type: "put",
    revision: 2,
    createRevision: 2,
    version: 1,
    lease: 0n,
    value: Buffer.from("v"),
  } as const;
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, bumpRevision: 1, compactRevision: 3 });
  for (const sub of [0, 70_000, 70_001]) writer.add({ ...put, sub, key: `k${sub}` });
  writer.add({ ...put, revision: 3, sub: 0, version: 2, key: "k70000" });
  writer.end();
  engine.commit();
  const { kvs } = new Store({ engine, hasher }).range(rangeOf("k", "l"));
  assert.deepEqual(
    kvs.map(({ key, version }) => `${key} ${version}`),
    ["k0 1", "k70000 2", "k70001 1"],
  );
});

test("a user in a snapshot has no role whose name is not UTF-8: etcd would not start", () => {
  const store = new Store({ engine: new MemoryEngine(), hasher });
  execute(store, [
    {
      type: "auth",
      change: { type: "addUser", name: "u", hasPassword: false, passwordHash: Buffer.alloc(0) },
    },
    ...["r\xc3\xa4", "r\xff"].flatMap((role): Operation[] => [
      { type: "auth", change: { type: "addRole", name: role } },
      { type: "auth", change: { type: "grantRole", name: "u", role } },
    ]),
  ]);
  assert.equal(store.auth.user("u")!.roles.length, 2);
  assert.deepEqual(restored(fileOf(store)).auth.user("u")!.roles, ["r\xc3\xa4"]);
});

/** A file with no keys, and one row in another bucket. */
function forged(name: string, key: string, value = Buffer.alloc(1)): Buffer {
  const row = { key: Buffer.from(key), value };
  const plan = new LeafPlan();
  plan.add(row.key.length, value.length, () => row.key);
  const { head, tail, firstPages } = layOut([
    { name: "key", rows: [] },
    { name, plan },
  ]);
  const writer = new LeafWriter(firstPages[0]!);
  return Buffer.concat([head, writer.add(row) ?? Buffer.alloc(0), writer.end(), ...tail]);
}

test("long names of notes and buckets, which V8 hashes by their length, are in no map", () => {
  const long = "x".repeat(HASHED_LENGTH_MAX + 1);
  const asked = askedOfMaps(() => {
    for (const bucket of ["auth", "meta"]) assert.equal(restored(forged(bucket, long)).revision, 1);
    assert.throws(() => restored(forged(long, "a")), BoltFileError);
  });
  assert.ok(!asked.includes(long));
});

test("a permission of a type that only etcd takes is refused, with what to do", () => {
  // The role "r", with type 5 for the key "a".
  const role = Buffer.from("0a017212050805120161", "hex");
  assert.throws(
    () => restored(forged("authRoles", "r", role)),
    /role "r" .* type 5 for "a".*etcdctl role revoke-permission.*take another snapshot/,
  );
});
