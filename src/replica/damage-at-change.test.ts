/** A master meets a damaged record in the instance that ends a view, behind the change of members. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EngineCorruptError, Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { op } from "../store/test-kit.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";
import { writeKeys } from "./testing/writes.ts";

/** It leads first in each view. */
const VICTIM = 0;

function withDamageAtChange(n: number, next: readonly number[], down?: number): TestCluster {
  const options = { checkpointInstances: 64, keptCheckpoints: 4, heldBodiesSizeBytes: 1 << 20 };
  const cluster = new TestCluster(n, options, [], undefined, EXECUTION_RULES);
  cluster.run(300);
  cluster.submit(1, put("old", "v"));
  writeKeys(cluster, 70);
  // So that the record is not in memory any more.
  cluster.kill(VICTIM);
  cluster.start(VICTIM);
  cluster.run(15_000);
  if (down !== undefined) cluster.kill(down);
  cluster.nodes[VICTIM]!.engine.delete(Table.record, recordKey(2, 0));
  // While this is voted on the next two meet in one value.
  cluster.submit(0, put("before", "v"));
  cluster.run(1);
  cluster.submit(3, { type: "changeMembers", ...changeTo(cluster.membership, next) });
  cluster.submit(1, op.put("old", "", { ignoreValue: true }));
  cluster.run(3_000);
  const { startCid } = cluster.nodes[1]!.replica.cluster.views.current;
  const damagedAt = cluster.traces.flatMap(({ event }) => (event.kind === "damaged" ? event.cid : []));
  assert.deepEqual(damagedAt, [startCid - 1], "it has met the damage within the last instance");
  return cluster;
}

test("a master that meets damage behind a change to more members does not end", () => {
  const cluster = withDamageAtChange(4, [0, 1, 2, 3, 4]);
  assert.equal(cluster.nodes[VICTIM]!.succession.membership.viewId, 2);
  assert.ok(cluster.nodes[VICTIM]!.replica.serving);
});

test("it takes no origins into the next view: beside a silent master it goes on as the others do", () => {
  const cluster = withDamageAtChange(7, [0, 1, 2, 3, 4, 5, 6], 6);
  for (let i = 0; i < 6; i++) {
    writeKeys(cluster, 70);
    cluster.run(2_000);
  }
  const wrongs = cluster.traces.filter(({ event }) =>
    event.kind === "complaint" ? event.member !== 6 : event.kind === "diverged" || event.kind === "dissented",
  );
  assert.deepEqual(wrongs, []);
  assert.ok(cluster.nodes[VICTIM]!.replica.serving);
});

test("nor does it end where it meets the damage behind the last operation, as it writes its tables", (context) => {
  const cluster = new TestCluster(4, {}, [], undefined, EXECUTION_RULES);
  writeKeys(cluster, 10);
  const putOnlyRow = context.mock.method(cluster.nodes[VICTIM]!.replica.store, "putOnlyRow");
  putOnlyRow.mock.mockImplementationOnce(() => {
    throw new EngineCorruptError("a page is out of order");
  });
  cluster.submit(3, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3, 4]) });
  cluster.run(15_000);
  assert.ok(cluster.traces.some(({ event }) => event.kind === "damaged"));
  assert.equal(cluster.nodes[VICTIM]!.succession.membership.viewId, 2);
  assert.ok(cluster.nodes[VICTIM]!.replica.serving);
});
