/** Shows two of the known holes of SECURITY.md as they are. Who mends one turns its test round. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { TestCluster } from "./testing/cluster.ts";
import { change } from "./testing/going-on.ts";
import { writeKeys } from "./testing/writes.ts";

function open(): TestCluster {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  return cluster;
}

test("known hole: a master whose state was set aside is on probation if it starts twice before it finds the view", () => {
  const isOnProbation = [1, 2].map((starts) => {
    const cluster = open();
    change(cluster, 1, [0, 1, 2, 3]);
    writeKeys(cluster, 60);
    cluster.kill(3);
    const node = cluster.nodes[2]!;
    node.engine = new MemoryEngine();
    cluster.drop = (_from, to) => to === 2;
    for (let i = 0; i < starts; i++) {
      cluster.kill(2);
      cluster.start(2);
      cluster.run(100);
    }
    cluster.drop = () => false;
    cluster.run(5_000);
    assert.equal(node.succession.membership.viewId, 2);
    return node.replica.hasLostPromises;
  });
  assert.deepEqual(isOnProbation, [false, true]);
});

test("known hole: a master that is removed and misses the last instance does not learn of it", () => {
  const cluster = open();
  cluster.drop = (_from, to) => to === 3;
  cluster.join(change(cluster, 1, [0, 1, 2, 4]));
  cluster.drop = () => false;
  cluster.run(20_000);
  const { isRemoved, replica } = cluster.nodes[3]!.succession;
  assert.deepEqual([isRemoved, replica.isWhole], [false, true]);
});
