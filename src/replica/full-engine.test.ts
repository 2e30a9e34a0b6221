/** The disk under the state hangs, while the log is still written. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "./testing/cluster.ts";
import { transfers } from "./testing/transfers.ts";

function write(cluster: TestCluster, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(1, put(`key${i}`, "value"));
    cluster.run(20);
  }
  cluster.run(3_000);
}

const revisions = ({ nodes }: TestCluster) => nodes.map(({ replica }) => replica.store.revision);

for (const [role, member] of [
  ["leader", 0],
  ["follower", 2],
] as const) {
  test(`a ${role} whose engine is full takes no decisions, the others go on, and it comes back`, (context) => {
    const cluster = new TestCluster(4, { checkpointInstances: 8, certifyInstances: 4 });
    write(cluster, 1);
    const { engine, replica } = cluster.nodes[member]!;
    const { lastDecided } = replica;
    const { mock } = context.mock.method(engine, "put");
    engine.hangs = () => true;
    write(cluster, 150);
    assert.deepEqual([replica.lastDecided, mock.callCount()], [lastDecided, 0]);
    assert.equal(revisions(cluster)[1], 152);
    mock.restore();
    engine.hangs = () => false;
    cluster.run(3_000);
    assert.equal(replica.store.revision, 152);
    assert.ok(replica.serving);
  });
}

test("where all engines were full, what has waited is done", () => {
  const cluster = new TestCluster(4);
  write(cluster, 1);
  for (const { engine } of cluster.nodes) engine.hangs = () => true;
  write(cluster, 10);
  cluster.run(20_000);
  for (const { engine } of cluster.nodes) engine.hangs = () => false;
  cluster.run(1_000);
  assert.deepEqual(revisions(cluster), [12, 12, 12, 12]);
});

for (const kind of ["decided", "executed"] as const) {
  test(`an engine that fills when an instance is ${kind} gets no work, and that goes on by itself later`, (context) => {
    const cluster = new TestCluster(4, { checkpointInstances: 1, certifyInstances: 1 });
    write(cluster, 1);
    const { engine, replica } = cluster.nodes[2]!;
    const { mock } = context.mock.method(engine, "commit");
    cluster.observe = (member, output) => {
      if (member !== 2 || output.type !== "trace" || output.event.kind !== kind) return;
      engine.hangs = () => true;
      mock.resetCalls();
    };
    const work = context.mock.method(replica.store, "work", () => {
      engine.commit();
      return true;
    });
    write(cluster, 1);
    assert.equal(mock.callCount(), 0);
    work.mock.restore();
    cluster.observe = () => {};
    engine.hangs = () => false;
    cluster.run(500);
    assert.deepEqual([replica.store.revision, replica.store.hasWork], [3, false]);
  });
}

test("no parts of a state are fetched for an engine that is full, and the transfer goes on afterwards", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8, certifyInstances: 4 });
  write(cluster, 1);
  cluster.kill(2);
  write(cluster, 50);
  const node = cluster.nodes[2]!;
  node.engine.hangs = () => transfers(cluster, "start") > 0;
  cluster.start(2);
  cluster.run(12_000);
  assert.equal(node.replica.store.revision, 2);
  node.engine.hangs = () => false;
  cluster.run(500);
  assert.deepEqual([node.replica.store.revision, transfers(cluster, "start")], [52, 1]);
});

test("a follower whose engine is full does not blame the leader for what waits there", () => {
  const cluster = new TestCluster(4);
  write(cluster, 1);
  const { engine } = cluster.nodes[2]!;
  engine.hangs = () => true;
  write(cluster, 20);
  engine.hangs = () => false;
  write(cluster, 20);
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "stop"),
    [],
  );
});
