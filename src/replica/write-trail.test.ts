/** A bug in one member's execution: its report names the operation that met it, and no innocent one. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString } from "../base/bytes.ts";
import { decodeMessage } from "../consensus/messages.ts";
import type { Operation } from "../store/types.ts";
import { DEADLINE_RULES } from "./deadline.ts";
import { put, readKey, TestCluster, testHasher } from "./testing/cluster.ts";
import { TRAIL_OPERATIONS } from "./write-trail.ts";

const BUGGY = 1;
const NOTHING: Operation = { type: "noop" };
/** Of the twentieth write, behind the ten of `calm`. */
const REVISION = 31;

const markOf = (text: string) => ({
  sizeBytes: text.length,
  hash: testHasher.hash(fromByteString(text)),
  excerpt: fromByteString(text),
  offsetBytes: 0,
});
const WRONG_VALUE = [{ key: "k20", revision: REVISION, found: markOf("wrong"), right: markOf("right") }];

function calm(checkpointInstances: number): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances });
  cluster.run(50);
  for (let i = 0; i < 10; i++) {
    cluster.submit(0, put("before", `${i}`));
    cluster.run(10);
  }
  return cluster;
}

/** So often the member executes something else in place of a put of k20 to "right". */
function plant(cluster: TestCluster, instead: Operation, times: number): void {
  const { store } = cluster.nodes[BUGGY]!.replica;
  const execute = store.execute.bind(store);
  let left = times;
  store.execute = (operation, wantResult) => {
    const isHit = operation.type === "put" && operation.put.key === "k20" && operation.put.value.length === 5;
    return execute(isHit && left-- > 0 ? instead : operation, wantResult);
  };
}

/** One instance of thirty operations; gives its number. */
function thirty(cluster: TestCluster, operationOf = (i: number) => put(`k${i}`, "right")): number {
  for (let i = 1; i <= 30; i++) cluster.submit(0, operationOf(i));
  const cid = cluster.nodes[0]!.replica.lastExecuted + 1;
  cluster.run(10);
  return cid;
}

/** What all members have reported by the time that the one with the bug is right again. */
function reports(cluster: TestCluster) {
  const { replica } = cluster.nodes[BUGGY]!;
  const hasDiverged = () => cluster.traces.some(({ event }) => event.kind === "diverged");
  for (let i = 0; i < 200 && !(hasDiverged() && replica.serving); i++) cluster.run(100);
  assert.ok(hasDiverged() && replica.serving);
  assert.deepEqual(readKey(cluster, BUGGY, "k20"), readKey(cluster, 0, "k20"));
  return cluster.traces.flatMap(({ member, event }) =>
    event.kind === "miswritten"
      ? [{ member, operations: event.operations, differences: event.differences }]
      : [],
  );
}

const twentieth = (cid: number) => [`operation 20 of 30 in instance ${cid} (put k20)`];

for (const [checkpointInstances, where] of [
  [4096, "before any checkpoint"],
  [8, "behind a checkpoint"],
  [11, "in the instance of a checkpoint"],
] as const) {
  for (const times of [1, Number.POSITIVE_INFINITY]) {
    test(`operation 20 of 30 is named when it goes wrong ${times === 1 ? "once" : "each time"}, ${where}`, () => {
      const cluster = calm(checkpointInstances);
      plant(cluster, put("k20", "wrong"), times);
      const operations = twentieth(thirty(cluster));
      assert.deepEqual(reports(cluster), [{ member: BUGGY, operations, differences: WRONG_VALUE }]);
    });
  }
}

test("it is named when the root of a later checkpoint is the first thing that differs", () => {
  const cluster = calm(12);
  plant(cluster, put("k20", "wrong"), 1);
  const found = () => cluster.traces.flatMap(({ event }) => (event.kind === "diverged" ? [event] : []));
  // Votes tell of an execution two instances later; only heartbeats would be sooner.
  cluster.drop = (_, to, bytes) =>
    to === BUGGY && found().length === 0 && decodeMessage(bytes).type === "heartbeat";
  const operations = twentieth(thirty(cluster));
  cluster.submit(0, put("after", "right"));
  assert.deepEqual(reports(cluster), [{ member: BUGGY, operations, differences: WRONG_VALUE }]);
  assert.deepEqual(found(), [{ kind: "diverged", cid: 12, operations: [], sinceBeginning: false }]);
});

test("operations are counted through all bundles of the instance, without their deadlines", () => {
  const cluster = calm(8);
  cluster.upgrade(DEADLINE_RULES);
  cluster.run(500);
  plant(cluster, put("k20", "wrong"), 1);
  // While this one is agreed on, the others gather.
  cluster.submit(0, NOTHING);
  cluster.run(1);
  const cid = cluster.nodes[0]!.replica.lastExecuted + 2;
  for (let i = 1; i <= 30; i++) cluster.submit(i <= 15 ? 2 : 3, put(`k${i}`, "right"), 7_000);
  assert.deepEqual(reports(cluster), [
    { member: BUGGY, operations: twentieth(cid), differences: WRONG_VALUE },
  ]);
});

test("of thirty writes of one key it is the twentieth", () => {
  const cluster = calm(8);
  plant(cluster, put("k20", "wrong"), 1);
  const operations = twentieth(thirty(cluster, (i) => put("k20", i === 20 ? "right" : `${i}`)));
  assert.deepEqual(reports(cluster), [{ member: BUGGY, operations, differences: WRONG_VALUE }]);
});

test("an operation that wrote nothing is named, and not the one that took its revision", () => {
  const cluster = calm(8);
  plant(cluster, NOTHING, 1);
  const operations = twentieth(thirty(cluster));
  const differences = [
    { key: "k21", revision: REVISION, found: markOf("right"), right: undefined },
    { key: "k20", revision: REVISION, found: undefined, right: markOf("right") },
  ];
  assert.deepEqual(reports(cluster), [{ member: BUGGY, operations, differences }]);
});

test("a write that came of no operation is named by its key, and blamed on none", () => {
  const cluster = calm(8);
  const { store } = cluster.nodes[BUGGY]!.replica;
  store.beginBatch(store.timeMs);
  store.execute(put("stray", "wrong"));
  store.endBatch();
  thirty(cluster);
  const [{ operations, differences } = assert.fail()] = reports(cluster);
  assert.deepEqual([operations, differences[0]?.key], [[], "stray"]);
});

test("a lease that did not end is not blamed on the operation that took its revision", () => {
  const cluster = calm(8);
  const leased = put("leased", "right");
  assert.ok(leased.type === "put");
  cluster.submit(0, { type: "leaseGrant", id: 7n, ttlSeconds: 2 });
  cluster.submit(0, { type: "put", put: { ...leased.put, lease: 7n } });
  cluster.run(10);
  cluster.nodes[BUGGY]!.replica.store.leaseGraceMs = 60_000;
  for (let i = 0; i < 1000 && readKey(cluster, 0, "leased").length > 0; i++) {
    cluster.submit(0, put("innocent", "right"));
    cluster.run(3);
  }
  const [{ operations, differences } = assert.fail()] = reports(cluster);
  assert.deepEqual([operations, differences.map(({ key }) => key)], [[], ["innocent", "leased"]]);
});

test("what cannot be put aside is not looked at again for each vote", () => {
  const cluster = calm(4096);
  const { store } = cluster.nodes[BUGGY]!.replica;
  let looks = 0;
  // As where more was written than is kept in memory.
  store.recentEvents = () => void looks++;
  plant(cluster, put("k20", "wrong"), Number.POSITIVE_INFINITY);
  thirty(cluster);
  for (let i = 0; i < 100; i++) {
    cluster.submit(0, NOTHING);
    cluster.run(5);
  }
  // Before it has executed all again, and after.
  assert.equal(looks, 2);
});

test("it is named behind more operations than are noted", () => {
  const cluster = calm(4096);
  for (let i = 0; i < TRAIL_OPERATIONS; i++) cluster.submit(0, NOTHING);
  cluster.run(200);
  plant(cluster, put("k20", "wrong"), 1);
  const operations = twentieth(thirty(cluster));
  assert.deepEqual(reports(cluster), [{ member: BUGGY, operations, differences: WRONG_VALUE }]);
});

test("where a state was wrong when the member started, no operation since is blamed", () => {
  const cluster = calm(8);
  plant(cluster, NOTHING, 1);
  cluster.drop = (_, to, bytes) => to === BUGGY && decodeMessage(bytes).type === "heartbeat";
  thirty(cluster);
  cluster.kill(BUGGY);
  cluster.submit(0, put("after", "right"));
  cluster.run(50);
  cluster.drop = () => false;
  cluster.start(BUGGY);
  assert.deepEqual(reports(cluster), []);
});
