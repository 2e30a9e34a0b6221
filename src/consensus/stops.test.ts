/** A member that waits for a state sees no decision, and asks for another leader all that time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { transfers } from "../replica/testing/transfers.ts";
import { overwriteKeys } from "../replica/testing/writes.ts";
import { decodeMessage } from "./messages.ts";

const [LEADER, OTHER, LATE] = [0, 2, 3];

function withLateMember(): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: 256 });
  cluster.run(50);
  overwriteKeys(cluster, 2);
  cluster.kill(LATE);
  overwriteKeys(cluster, 1_100);
  cluster.drop = (_from, to, bytes) => to === LATE && decodeMessage(bytes).type === "stateReply";
  cluster.start(LATE);
  cluster.submit(LATE, put("waits", "here"));
  cluster.run(3_000);
  assert.ok(cluster.traces.some(({ member, event }) => member === LATE && event.kind === "stop"));
  assert.ok(transfers(cluster, "start", LATE) > 0);
  return cluster;
}

const regencies = ({ nodes }: TestCluster) => nodes.map(({ replica }) => replica.regency);

test("a member that is far behind does not help a liar to depose the leader", () => {
  const cluster = withLateMember();
  const stop = new Forge(cluster.membership).stop(OTHER, 2, cluster.nodes[OTHER]!.replica.lastDecided);
  for (const to of [LEADER, 1, LATE]) cluster.send(OTHER, to, stop);
  overwriteKeys(cluster, 50);
  assert.deepEqual(regencies(cluster), [1, 1, 1, 1]);
});

test("a member that is far behind does not turn a hiccup into a leader change, and takes part in one once it has its state", () => {
  const cluster = withLateMember();
  cluster.stallDisk(OTHER, true);
  overwriteKeys(cluster, 55);
  cluster.stallDisk(OTHER, false);
  overwriteKeys(cluster, 50);
  assert.deepEqual(regencies(cluster), [1, 1, 1, 1]);
  cluster.kill(LEADER);
  cluster.drop = () => false;
  const id = cluster.submit(1, put("after", "that"));
  cluster.run(3_000);
  assert.equal(typeof cluster.results.get(id), "object");
});
