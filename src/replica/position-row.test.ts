/** Origins and settings are tables of the state, from the rules on that say so. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EngineCorruptError, Table } from "../store/engine.ts";
import { HEAD_KEY } from "../store/kept-checkpoint.ts";
import { metaKey } from "../store/meta-keys.ts";
import { onlyRowOf, RowTable, rowKey } from "../store/rows.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { encodeForManifest, encodeStanding, ROW_NAME, readStanding, TABLE_RULES } from "./position-row.ts";
import { put, TestCluster } from "./testing/cluster.ts";

function running(n: number, rules: number): TestCluster {
  const cluster = new TestCluster(n, { checkpointInstances: 4 }, [], undefined, rules);
  cluster.run(50);
  writes(cluster, 0, 10);
  return cluster;
}

function writes(cluster: TestCluster, member: number, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(member, put(`key${i}`, `value${i}`));
    cluster.run(10);
  }
}

function assertAllServe(cluster: TestCluster): void {
  const ids = cluster.nodes.map((_, member) => cluster.submit(member, put("after", `${member}`)));
  cluster.run(1_000);
  for (const id of ids) assert.equal((cluster.results.get(id) as { type: string } | undefined)?.type, "put");
  writes(cluster, 0, 8);
  const [first, ...others] = cluster.nodes.map(({ replica }) => replica);
  for (const { store, cluster: state } of others) {
    assert.deepEqual(store.checkpoint()!.root, first!.store.checkpoint()!.root);
    assert.deepEqual(state.encoded, first!.cluster.encoded);
  }
}

function transfers(cluster: TestCluster): number[] {
  const done = cluster.traces.filter(({ event }) => event.kind === "transfer" && event.phase === "done");
  return done.map(({ member }) => member);
}

test("a manifest does not grow with the members: their origins and the settings stand in tables", () => {
  const sizeOf = (n: number, rules: number) => running(n, rules).nodes[0]!.replica.store.manifest()!.length;
  assert.equal(sizeOf(7, TABLE_RULES), sizeOf(4, TABLE_RULES));
  assert.ok(sizeOf(7, TABLE_RULES - 1) > sizeOf(4, TABLE_RULES - 1));
});

test("after an upgrade to those rules a member takes origins and settings with a state, and keeps them over a start", () => {
  const cluster = running(4, TABLE_RULES - 1);
  assert.equal(cluster.nodes[0]!.replica.store.onlyRow("origins"), undefined);
  cluster.upgrade(EXECUTION_RULES);
  cluster.kill(3);
  writes(cluster, 0, 40);
  cluster.start(3);
  cluster.run(5_000);
  assertAllServe(cluster);
  cluster.kill(3);
  cluster.start(3);
  cluster.run(1_000);
  assertAllServe(cluster);
  assert.deepEqual(transfers(cluster), [3]);
});

test("an own row that cannot be read is damage, for which a master sets its state aside", () => {
  const cluster = running(4, TABLE_RULES);
  const { engine, replica } = cluster.nodes[3]!;
  const standing = readStanding(replica.store, replica.store.getMeta(ROW_NAME)!);
  const { position, settings } = standing;
  cluster.kill(3);
  engine.delete(Table.row, rowKey(onlyRowOf(RowTable.origins)));
  for (const row of [
    encodeStanding(standing).subarray(0, -1),
    encodeStanding({ ...standing, settings: settings.subarray(0, -1) }),
    encodeStanding({ ...standing, position: { ...position, table: position.table.subarray(0, -1) } }),
    encodeForManifest(standing, TABLE_RULES),
  ]) {
    engine.put(Table.meta, metaKey(ROW_NAME), row);
    assert.throws(() => cluster.start(3), EngineCorruptError);
  }
});

test("a member that has lost its kept checkpoint asks for another, also where nothing is written or checked", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4, inspectionRateMib: 0 });
  cluster.run(50);
  writes(cluster, 0, 10);
  cluster.kill(3);
  cluster.nodes[3]!.engine.delete(Table.meta, HEAD_KEY);
  cluster.start(3);
  assert.equal(cluster.nodes[3]!.replica.store.checkpoint(), undefined);
  cluster.run(15_000);
  assert.notEqual(cluster.nodes[3]!.replica.store.checkpoint(), undefined);
});
