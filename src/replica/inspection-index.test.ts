/** What is changed while a master is stopped, in the index that it has kept or behind its last checkpoint, is found and mended. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { type Engine, Table } from "../store/engine.ts";
import type { KeyEntry } from "../store/key-index.ts";
import { Keyspace } from "../store/keyspace.ts";
import { metaKey } from "../store/meta-keys.ts";
import { RecordEncoder, recordKey } from "../store/record.ts";
import { op, rangeOf } from "../store/test-kit.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { beginningWith } from "./testing/restored.ts";

const VICTIM = 1;
const EVERYTHING = [new Uint8Array(0), new Uint8Array(20).fill(255), 1e6] as const;

function write(cluster: TestCluster, key: string, value = "right"): void {
  cluster.submit(0, put(key, value));
  cluster.run(10);
}

/** The key `role` has had two values, and checkpoints cover that. */
function clusterWithRole(isCompacted: boolean): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  write(cluster, "role", "admin");
  write(cluster, "role", "guest");
  write(cluster, "other");
  if (isCompacted) cluster.submit(0, op.compact(cluster.nodes[0]!.replica.store.revision));
  for (let i = 0; i < 70; i++) write(cluster, `k${i}`);
  cluster.run(1_000);
  return cluster;
}

/** Starts the victim again, and gives what it has loaded. */
function restart(cluster: TestCluster, edit: (engine: Engine) => void = () => {}): Keyspace {
  const { load } = Keyspace.prototype;
  let loaded: Keyspace | undefined;
  Keyspace.prototype.load = function (...given) {
    loaded = this;
    return load.apply(this, given);
  };
  try {
    Array.from(cluster.nodes[VICTIM]!.replica.store.keepIndex());
    cluster.kill(VICTIM);
    edit(cluster.nodes[VICTIM]!.engine);
    cluster.nodes[VICTIM]!.engine.commit();
    cluster.start(VICTIM);
  } finally {
    Keyspace.prototype.load = load;
  }
  return loaded!;
}

function assertMended(cluster: TestCluster): void {
  const { replica } = cluster.nodes[VICTIM]!;
  const all = (member: number) => cluster.nodes[member]!.replica.store.range(rangeOf("\0", "\0")).kvs;
  const told = cluster.traces.filter(({ event }) => event.kind === "mended").map(({ member }) => member);
  assert.deepEqual(told, [VICTIM]);
  assert.ok(replica.serving);
  assert.deepEqual(all(VICTIM), all(0));
}

function change({ index }: Keyspace, key: string, edit: (entry: KeyEntry) => Partial<KeyEntry>): void {
  const entry = index.get("role")!;
  index.set({ ...entry, ...edit(entry), key }, index.get(key));
}

for (const [what, edit] of Object.entries<(space: Keyspace) => void>({
  "has lost a key": ({ index }) => index.set({ ...index.get("role")!, tombstone: true }, index.get("role")),
  "has another version": (space) => change(space, "role", () => ({ version: 77 })),
})) {
  test(`an index that ${what} from before the last compaction is mended`, () => {
    const cluster = clusterWithRole(true);
    const space = restart(cluster);
    cluster.run(5_000);
    edit(space);
    cluster.run(15_000);
    assertMended(cluster);
  });
}

test("an index that leads to an older value of a key, and has the newest among the older ones, is mended", () => {
  const cluster = clusterWithRole(false);
  const space = restart(cluster);
  cluster.run(5_000);
  change(space, "role", ({ history }) => ({ modRevision: 2, version: 1, history: [...history!, 3, 0] }));
  cluster.run(15_000);
  assertMended(cluster);
});

for (const [what, key, edit] of [
  ["a key that nobody has written", "rolf", () => ({ history: undefined })],
  [
    "a deletion that nobody has made",
    "role",
    ({ history }: KeyEntry) => ({ modRevision: 9, tombstone: true, history: [...history!, 3, 0] }),
  ],
] as const) {
  test(`an index that is loaded with ${what} is mended`, () => {
    const cluster = clusterWithRole(false);
    change(restart(cluster), key, edit);
    cluster.run(5_000);
    assertMended(cluster);
  });
}

for (const [what, history] of [
  ["takes an older value for a deletion", [2, 1]],
  ["has a deletion between two values", [2, 0, 2, 3]],
] as const) {
  test(`an index that ${what} is mended`, () => {
    const cluster = clusterWithRole(false);
    change(restart(cluster), "role", () => ({ history: [...history] }));
    cluster.run(5_000);
    assertMended(cluster);
  });
}

test("an index that leads to a record which was added at a revision to come is mended", () => {
  const cluster = clusterWithRole(false);
  const modRevision = 1e9;
  change(restart(cluster), "role", (entry) => {
    const fields = { ...entry, put: true, modRevision, prevRevision: 0, prevSub: 0 };
    const bytes = new RecordEncoder().encode(
      fields,
      { author: entry.author, timeMs: 5 },
      fromByteString("admin"),
    );
    cluster.nodes[VICTIM]!.engine.put(Table.record, recordKey(modRevision, 0), bytes);
    return { modRevision, history: [...entry.history!, entry.modRevision, 0] };
  });
  cluster.run(5_000);
  assertMended(cluster);
});

test("the first pass finds that the index lacks a key which is newer than the last checkpoint", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 64 });
  for (let i = 0; i < 70; i++) write(cluster, `k${i}`);
  const { index } = restart(cluster);
  index.set({ ...index.get("k69")!, tombstone: true }, index.get("k69"));
  index.remove(index.get("k69")!);
  cluster.run(5_000);
  assertMended(cluster);
});

test("a record behind the last checkpoint that is changed while its master is stopped is mended, though nobody writes", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 64 });
  for (let i = 0; i < 70; i++) write(cluster, `k${i}`);
  write(cluster, "secret");
  cluster.run(500);
  const sinceCount = cluster.traces.length;
  restart(cluster, (engine) => {
    const { key, value } = engine.range(Table.record, ...EVERYTHING).at(-1)!;
    engine.put(Table.record, key, fromByteString(toByteString(value).replace("right", "wrong")));
  });
  cluster.run(8_000);
  assertMended(cluster);
  const own = cluster.traces.slice(sinceCount).filter(({ member }) => member === VICTIM);
  const kinds = own.map(({ event }) => event.kind);
  assert.ok(kinds.indexOf("inspected") > kinds.indexOf("mended"), "no pass calls it right before");
});

test("so is a row, and a last write that is taken back, where nothing else is newer than the checkpoint", () => {
  const editRow = (engine: Engine) => {
    const { key, value } = engine
      .range(Table.row, ...EVERYTHING)
      .find((row) => toByteString(row.value).includes("right"))!;
    engine.put(Table.row, key, fromByteString(toByteString(value).replace("right", "wrong")));
  };
  const takeBack = (engine: Engine) => {
    engine.delete(Table.record, engine.range(Table.record, ...EVERYTHING).at(-1)!.key);
    const state = engine.get(Table.meta, metaKey("store/state"))!.slice();
    // The last byte of the revision.
    state[7]! -= 1;
    engine.put(Table.meta, metaKey("store/state"), state);
  };
  for (const edit of [editRow, takeBack]) {
    const cluster = new TestCluster(4, { checkpointInstances: 1024, certifyInstances: 16 });
    cluster.upgrade(2);
    const passwordHash = fromByteString("right");
    cluster.submit(0, {
      type: "auth",
      change: { type: "addUser", name: "alice", hasPassword: true, passwordHash },
    });
    write(cluster, "role", "admin");
    restart(cluster);
    cluster.run(11_000);
    if (edit === takeBack) write(cluster, "role", "guest");
    restart(cluster, edit);
    cluster.run(8_000);
    assertMended(cluster);
  }
});

test("a master whose checkpoints from catching up never become stable asks for another one, and ends its pass", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 32, certifyInstances: 16, keptCheckpoints: 4 });
  for (let i = 0; i < 10; i++) write(cluster, `k${i}`);
  cluster.kill(VICTIM);
  for (let i = 0; i < 100; i++) write(cluster, `x${i}`);
  cluster.run(500);
  cluster.start(VICTIM);
  cluster.run(35_000);
  assert.equal(cluster.nodes[VICTIM]!.replica.inspection.report.passes, 1);
});

test("while no checkpoint can be had, a master goes on looking at the rest", () => {
  const cluster = clusterWithRole(false);
  for (const member of [2, 3]) cluster.kill(member);
  const space = restart(cluster);
  cluster.run(16_000);
  change(space, "role", () => ({ version: 77 }));
  cluster.run(16_000);
  assert.ok(cluster.traces.some(({ event }) => event.kind === "damaged"));
});

test("a key that came from an etcd with a lease that was gone is no damage, nor once it is written again and that lease is asked for", () => {
  const cluster = new TestCluster(4);
  for (const [member, node] of cluster.nodes.entries()) {
    cluster.kill(member);
    node.engine = beginningWith("x", { lease: 7n, compactRevision: 10 });
    node.log = [];
  }
  // What is on its way is from members that had no state.
  cluster.run(10);
  for (const member of cluster.nodes.keys()) cluster.start(member);
  cluster.run(3_000);
  cluster.submit(0, op.put("old", "y", { ignoreLease: true }));
  cluster.submit(0, op.grant(7n, 100));
  cluster.run(12_000);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "damaged"));
  for (const { replica } of cluster.nodes) assert.equal(replica.inspection.report.passes, 2);
});

test("a master that starts with nothing wrong has one checkpoint made, and then leaves the others in peace", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 64 });
  for (let i = 0; i < 70; i++) write(cluster, `k${i}`);
  restart(cluster);
  cluster.run(8_000);
  const { replica } = cluster.nodes[VICTIM]!;
  const { lastDecided } = replica;
  assert.equal(replica.inspection.report.passes, 1);
  cluster.run(30_000);
  assert.equal(replica.lastDecided, lastDecided);
  assert.ok(replica.inspection.report.passes > 1);
});

test("masters that start one after the other do not ask for checkpoints that would be refused", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 64 });
  write(cluster, "key");
  for (const member of [1, 2, 3]) {
    cluster.kill(member);
    cluster.start(member);
    cluster.run(1_000);
  }
  cluster.run(12_000);
  assert.ok(cluster.nodes[0]!.replica.lastDecided < 10);
  for (const { replica } of cluster.nodes) assert.ok(replica.inspection.report.passes > 0);
});

for (const [what, key, claimed] of [
  ["that it lies behind them", recordKey(70, 0), 127],
  ["that it lies before them", recordKey(70, 0), 65],
  ["nothing else, but has too short a key", recordKey(70, 0).subarray(0, 9), 70],
] as const) {
  test(`a record among revisions that a compaction has emptied is mended, also where it says ${what}`, () => {
    const cluster = new TestCluster(4, { checkpointInstances: 8 });
    for (let i = 0; i < 200; i++) write(cluster, "role");
    cluster.submit(0, op.compact(cluster.nodes[0]!.replica.store.revision));
    for (let i = 0; i < 20; i++) write(cluster, "role");
    const entry = restart(cluster).index.get("role")!;
    cluster.run(5_000);
    const fields = { ...entry, put: true, modRevision: claimed, prevRevision: 0, prevSub: 0 };
    const bytes = new RecordEncoder().encode(
      fields,
      { author: entry.author, timeMs: 5 },
      fromByteString("admin"),
    );
    const { engine } = cluster.nodes[VICTIM]!;
    engine.put(Table.record, key, bytes);
    cluster.run(15_000);
    assertMended(cluster);
    assert.equal(engine.get(Table.record, key), undefined);
  });
}
