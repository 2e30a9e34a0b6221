/** A master meets a missing record in the first instance of a view, before the view's first state is stable there. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { op } from "../store/test-kit.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { unwrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";
import { writeKeys } from "./testing/writes.ts";

const VICTIM = 2;

function isOfCheckpoint(bytes: Uint8Array): boolean {
  const envelope = unwrap(bytes);
  return envelope.type === "ofView" && decodeMessage(envelope.bytes).type.startsWith("checkpoint");
}

test("after a restart half of an instance is not signed as the first state of the view", () => {
  const options = { checkpointInstances: 64, inspectionRateMib: 0 };
  const cluster = new TestCluster(4, options, [], undefined, EXECUTION_RULES);
  const victim = cluster.nodes[VICTIM]!;
  cluster.run(300);
  cluster.submit(1, put("old", "v"));
  writeKeys(cluster, 70);
  // So that the record is not in memory any more.
  cluster.kill(VICTIM);
  cluster.start(VICTIM);
  cluster.run(12_000);
  cluster.drop = (_from, to, bytes) => to === VICTIM && isOfCheckpoint(bytes);
  cluster.submit(3, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  while (victim.succession.membership.viewId === 1) cluster.run(1);
  victim.engine.delete(Table.record, recordKey(2, 0));
  cluster.submit(1, op.grant(8n, 1000));
  cluster.submit(1, op.put("old", "", { ignoreValue: true }));
  cluster.run(50);
  const damagedAt = cluster.traces.flatMap(({ event }) => (event.kind === "damaged" ? event.cid : []));
  assert.deepEqual(damagedAt, [victim.replica.cluster.views.current.startCid]);
  cluster.kill(VICTIM);
  cluster.start(VICTIM);
  cluster.run(50);
  cluster.drop = () => false;
  cluster.run(3_000);
  const named = cluster.traces.filter(({ event }) => event.kind === "dissented");
  assert.deepEqual(named, []);
  assert.ok(victim.replica.serving);
});
