/** Masters that are in a view which has ended: they were removed meanwhile, or their state was set aside. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeMessage } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { LogRecovery } from "./contract.ts";
import { wrap, wrapAnnouncement } from "./envelope.ts";
import { TestCluster } from "./testing/cluster.ts";
import { assertGoesOn, change } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";
import { writeKeys } from "./testing/writes.ts";

function open(): TestCluster {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  return cluster;
}

/** Master 2 loses its state, and starts with its log in these conditions while it hears nobody. Master 3 is down. */
function setAside(cluster: TestCluster, starts: readonly LogRecovery["state"][]): void {
  change(cluster, 1, [0, 1, 2, 3]);
  writeKeys(cluster, 60);
  cluster.kill(3);
  cluster.nodes[2]!.engine = new MemoryEngine();
  cluster.drop = (_from, to) => to === 2;
  for (const state of starts) {
    cluster.kill(2);
    cluster.start(2, state);
    cluster.run(100);
    assert.ok(cluster.nodes[2]!.replica.hasLostPromises, "in the view that has ended");
  }
  cluster.drop = () => false;
}

test("a master whose state was set aside has its vote where it finds the view at its first start", () => {
  const cluster = open();
  setAside(cluster, ["clean"]);
  assertGoesOn(cluster, 1);
});

test("and where it finds it at the third", () => {
  const cluster = open();
  setAside(cluster, ["clean", "clean", "clean"]);
  assertGoesOn(cluster, 1);
});

test("it stays on probation where its log was uncertain at any of these starts", () => {
  for (const at of [0, 1, 2]) {
    const cluster = open();
    setAside(cluster, new Array(3).fill("clean").with(at, "uncertain"));
    cluster.run(5_000);
    const { membership, replica } = cluster.nodes[2]!.succession;
    assert.deepEqual([membership.viewId, replica.hasLostPromises], [2, true]);
  }
});

test("it stays on probation in each ended view, also where it has got a state of that by its next start", () => {
  for (const viewId of [1, 2]) {
    const [cluster, twin] = [open(), open()];
    if (viewId === 2) change(twin, 1, [0, 1, 2, 3]);
    change(cluster, 1, [0, 1, 2, 3]);
    cluster.run(1_000);
    setAside(cluster, ["clean"]);
    cluster.kill(2);
    cluster.nodes[2]!.engine = twin.nodes[2]!.engine;
    cluster.start(2);
    const { membership, replica } = cluster.nodes[2]!.succession;
    assert.ok(replica.lastExecuted > 0);
    assert.deepEqual([membership.viewId, replica.hasLostPromises], [viewId, true]);
  }
});

/** Master 3 misses so many writes and its removal. Then it hears masters 1 and 2. */
function removeUnheard(writes: number): TestCluster {
  const cluster = open();
  cluster.drop = (_from, to) => to === 3;
  writeKeys(cluster, writes);
  cluster.join(change(cluster, 1, [0, 1, 2, 4]));
  cluster.drop = (from, to) => to === 3 && (from === 0 || from === 4);
  cluster.run(5_000);
  return cluster;
}

test("a master that is removed and misses the last instance learns of it, and for good", () => {
  const cluster = removeUnheard(0);
  assert.ok(cluster.nodes[3]!.succession.isRemoved);
  cluster.kill(3);
  cluster.start(3);
  assert.ok(cluster.nodes[3]!.succession.isRemoved);
});

test("one that is too far behind for decisions learns of it, too", () => {
  assert.ok(removeUnheard(60).nodes[3]!.succession.isRemoved);
});

test("a liar makes nobody believe in a removal that was signed and never ordered", () => {
  const cluster = open();
  const blank = { regency: 1, timeMs: 0, machineMs: 0, execution: undefined, held: [] };
  for (let i = 0; i < 10; i++) {
    cluster.send(1, 3, wrap(2, encodeMessage({ type: "heartbeat", decided: 99, ...blank })));
    cluster.send(1, 3, wrapAnnouncement([changeTo(cluster.membership, [0, 1, 2, 4])]));
    cluster.run(200);
  }
  assertGoesOn(cluster, 3);
});

test("a master with a disk from before a change is reminded of its votes when it has found the view", () => {
  const [cluster, copy] = [open(), open()];
  change(cluster, 1, [0, 1, 2, 3]);
  writeKeys(cluster, 20);
  cluster.kill(2);
  const { engine, log, durable, asked } = copy.nodes[2]!;
  Object.assign(cluster.nodes[2]!, { engine, log, durable, asked });
  // So that nothing is decided without it, which would end its probation.
  cluster.kill(3);
  cluster.start(2);
  cluster.run(3_000);
  const { membership, replica } = cluster.nodes[2]!.succession;
  assert.deepEqual([membership.viewId, replica.hasLostPromises], [2, true]);
});
