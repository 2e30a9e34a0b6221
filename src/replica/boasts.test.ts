/** A liar whose heartbeats say that it is far ahead, and that gives no decisions: it is asked in every pause. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { BROADCAST_RULES } from "./broadcast-request.ts";
import { isPlain, unwrap, wrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const LIAR = 2;
const PAUSES_MS = [300, 350, 400, 450];

function boast(cluster: TestCluster, victim: number): void {
  cluster.alter = (from, to, bytes) => {
    const envelope = unwrap(bytes);
    if (from !== LIAR || to !== victim || envelope.type !== "ofView") return undefined;
    const message = decodeMessage(envelope.bytes);
    if (message.type !== "heartbeat") return [];
    const lie = encodeMessage({ ...message, decided: 1_000_000 }).slice();
    return [isPlain(bytes) ? lie : wrap(envelope.viewId, lie)];
  };
}

function write(cluster: TestCluster): void {
  const id = cluster.submit(0, put("key", "value"));
  while (!cluster.results.has(id)) cluster.run(1);
}

function assertFollows(cluster: TestCluster, victim: number, withinMs: number): void {
  cluster.run(withinMs);
  assert.equal(cluster.nodes[victim]!.replica.lastDecided, cluster.nodes[0]!.replica.lastDecided);
}

test("a member does not wait for one that boasts once correct ones are ahead", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  boast(cluster, 3);
  for (const pauseMs of PAUSES_MS) {
    cluster.run(pauseMs);
    cluster.drop = (_from, to) => to === 3;
    write(cluster);
    cluster.run(5);
    cluster.drop = () => false;
    write(cluster);
    assertFollows(cluster, 3, 30);
  }
});

test("a learner goes on with the member that brings news while one that boasts is asked", () => {
  const cluster = new TestCluster(4);
  cluster.upgrade(BROADCAST_RULES);
  const signed = changeTo(cluster.nodes[0]!.succession.membership, [0, 1, 2, 3], [4]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(1000);
  cluster.join(signed);
  boast(cluster, 4);
  cluster.run(1000);
  write(cluster);
  assertFollows(cluster, 4, 1000);
  for (const pauseMs of PAUSES_MS) {
    cluster.run(pauseMs);
    for (let i = 0; i < 3; i++) {
      write(cluster);
      assertFollows(cluster, 4, 20);
    }
  }
});
