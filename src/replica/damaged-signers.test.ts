/** Two of the three masters that stay meet damage in old records, each in another, while they hash the first state of a view. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EngineCorruptError, Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { op, rangeOf } from "../store/test-kit.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { readKey, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";
import { writeKeys } from "./testing/writes.ts";

/** The master, and the key and revision of the record that it loses. */
const LOSSES = [
  [1, "key70", 72],
  [2, "key140", 142],
] as const;

function damagedAtStart(): TestCluster {
  const options = { checkpointInstances: 64, inspectionRateMib: 0 };
  const cluster = new TestCluster(4, options, [], undefined, EXECUTION_RULES);
  cluster.run(300);
  writeKeys(cluster, 270);
  // So that the records are not in memory any more.
  for (const [member] of LOSSES) restart(cluster, member);
  cluster.kill(3);
  // So that the first state takes two turns to hash.
  cluster.submit(0, op.compact(2));
  cluster.run(5);
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.observe = (member, output) => {
    const [, key, revision] = LOSSES.find(([loser]) => loser === member) ?? [];
    if (key === undefined || output.type !== "trace" || output.event.kind !== "view") return;
    const { succession, engine } = cluster.nodes[member]!;
    engine.delete(Table.record, recordKey(revision!, 0));
    // As the door does for a client's read between two turns.
    assert.throws(() => succession.store.range(rangeOf(key)), EngineCorruptError);
    succession.store.noteDamage();
  };
  cluster.run(200);
  assert.equal(cluster.traces.filter(({ event }) => event.kind === "damaged").length, LOSSES.length);
  cluster.join(signed);
  cluster.run(20);
  return cluster;
}

function restart(cluster: TestCluster, member: number): void {
  cluster.kill(member);
  cluster.start(member);
  cluster.run(1_000);
}

test("two masters that meet damage before they have signed the first state of a view sign it after a restart", () => {
  const cluster = damagedAtStart();
  for (const [member] of LOSSES) restart(cluster, member);
  assertGoesOn(cluster, 0, 70_000);
  cluster.run(3_000);
  for (const member of [0, 1, 2, 4]) {
    assert.ok(cluster.nodes[member]!.replica.serving);
    for (const [, key] of LOSSES) assert.deepEqual(readKey(cluster, member, key), [["v", 1]]);
  }
  assert.ok(cluster.traces.every(({ event }) => event.kind !== "dissented"));
});
