import assert from "node:assert/strict";
import { test } from "node:test";
import { concatBytes } from "../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { encodeBundleBody } from "../consensus/bundle.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { put, TestCluster } from "./testing/cluster.ts";

/** Heartbeats that each member sends to another one in a time. */
function heartbeats(cluster: TestCluster, durationMs: number): number[] {
  const counts = [0, 0, 0, 0];
  cluster.observe = (member, output) => {
    if (output.type !== "send" || output.to !== (member + 1) % 4) return;
    if (decodeMessage(output.bytes).type === "heartbeat") counts[member]! += 1;
  };
  cluster.run(durationMs);
  cluster.observe = () => {};
  return counts;
}

const atRest = (cluster: TestCluster) => cluster.nodes.map(({ replica }) => replica.isAtRest);

/** A cluster with something in it, for which nobody has asked anything lately. */
function quietCluster(): TestCluster {
  const cluster = new TestCluster();
  cluster.run(500);
  cluster.submit(1, put("key", "x"));
  cluster.run(500);
  assert.deepEqual(atRest(cluster), [false, false, false, false]);
  cluster.run(1_500);
  assert.deepEqual(atRest(cluster), [true, true, true, true]);
  return cluster;
}

test("while nothing happens only the leader says ten times a second that it is alive", () => {
  const cluster = quietCluster();
  assert.deepEqual(heartbeats(cluster, 4_000), [40, 10, 10, 10]);
  assert.equal(cluster.nodes[0]!.replica.leader, 0);
  cluster.submit(2, put("key", "y"));
  cluster.run(20);
  assert.deepEqual(heartbeats(cluster, 800), [8, 8, 8, 8]);
});

test("a request that waits, a read, and a leader that is silent or cut off end the rest at once", () => {
  const cluster = quietCluster();
  cluster.submit(2, put("key", "y"));
  cluster.run(3);
  assert.deepEqual(atRest(cluster), [false, false, false, false]);
  cluster.run(2_000);
  cluster.fence(1);
  assert.deepEqual(atRest(cluster), [true, false, true, true]);
  cluster.run(100);
  cluster.drop = (from) => from === 0;
  cluster.run(320);
  assert.deepEqual(atRest(cluster).slice(1), [false, false, false]);
  cluster.drop = () => false;
  cluster.run(200);
  assert.deepEqual(atRest(cluster), [true, true, true, true]);
  cluster.kill(0);
  assert.deepEqual(atRest(cluster).slice(1), [false, false, false]);
});

test("a bundle that nobody can propose keeps nobody awake", () => {
  const cluster = quietCluster();
  const behindGap = concatBytes([encodeBundleBody(3, 1, 1_000, []), new Uint8Array(SIGNATURE_SIZE_BYTES)]);
  for (const to of [0, 1, 2]) cluster.send(3, to, { type: "bundle", bundle: behindGap });
  const sent = new Set<string>();
  cluster.observe = (_, output) => {
    if (output.type === "send") sent.add(decodeMessage(output.bytes).type);
  };
  cluster.run(3_000);
  assert.deepEqual([atRest(cluster), [...sent]], [[true, true, true, true], ["heartbeat"]]);
});
