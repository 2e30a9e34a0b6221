/** A member that waits for a state sees no decision, and one that hears few others asks for another leader all that time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { put, readKey, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { transfers } from "../replica/testing/transfers.ts";
import { overwriteKeys } from "../replica/testing/writes.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";

const [LEADER, OTHER, LATE] = [0, 2, 3];

const stopsOfLate = ({ traces }: TestCluster) =>
  traces.flatMap(({ member, event }) => (member === LATE && event.kind === "stop" ? [event.reason] : []));

function withMemberBehind(instances: number, checkpointInstances: number): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances });
  cluster.run(50);
  overwriteKeys(cluster, 2);
  cluster.kill(LATE);
  overwriteKeys(cluster, instances);
  cluster.drop = (_from, to, bytes) => to === LATE && decodeMessage(bytes).type === "stateReply";
  cluster.start(LATE);
  cluster.submit(LATE, put("waits", "here"));
  cluster.run(3_000);
  assert.ok(transfers(cluster, "start", LATE) > 0);
  return cluster;
}

/** It is far behind, and does not hear the leader. */
function withLateMember(): TestCluster {
  const cluster = withMemberBehind(1_100, 256);
  const { drop } = cluster;
  cluster.drop = (from, to, bytes) => (from === LEADER && to === LATE) || drop(from, to, bytes);
  cluster.run(1_000);
  assert.ok(stopsOfLate(cluster).length > 0);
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

test("a member that takes a state blames no leader for what waits there, meanwhile or afterwards", () => {
  const cluster = withMemberBehind(60, 16);
  cluster.drop = () => false;
  cluster.run(3_000);
  assert.equal(cluster.nodes[LATE]!.replica.lastDecided, cluster.nodes[LEADER]!.replica.lastDecided);
  assert.deepEqual(stopsOfLate(cluster), []);
});

test("a member that takes a state stops asking for another leader when it hears this one again", () => {
  const cluster = withMemberBehind(60, 16);
  const { drop } = cluster;
  cluster.drop = (_from, to) => to === LATE;
  cluster.run(1_000);
  cluster.drop = drop;
  cluster.run(1_500);
  const stop = new Forge(cluster.membership).stop(OTHER, 2, cluster.nodes[OTHER]!.replica.lastDecided);
  for (const to of [LEADER, 1, LATE]) cluster.send(OTHER, to, stop);
  cluster.run(500);
  assert.deepEqual(regencies(cluster), [1, 1, 1, 1]);
});

for (const censored of [OTHER, LATE]) {
  test(`a member that takes a state helps to replace a leader that censors member ${censored}`, () => {
    const cluster = withMemberBehind(60, 16);
    const { drop } = cluster;
    cluster.drop = (from, to, bytes) => {
      const { type } = decodeMessage(bytes);
      return (
        (from === LEADER && type === "stop") || (to === LEADER && type === "stop") || drop(from, to, bytes)
      );
    };
    const liar = cluster.nodes[LEADER]!.replica.seat as Core;
    const next = liar.pool.next.bind(liar.pool);
    liar.pool.next = (origin) => (origin === censored ? undefined : next(origin));
    cluster.submit(censored, put(`of-${censored}`, "x"));
    overwriteKeys(cluster, 100);
    assert.deepEqual(regencies(cluster), [2, 2, 2, 2]);
    assert.equal(readKey(cluster, 1, `of-${censored}`).length, 1);
  });
}

test("a member that only trails still blames the leader, which may keep it behind to censor it", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  cluster.drop = (_from, to, bytes) => to === LATE && decodeMessage(bytes).type !== "heartbeat";
  overwriteKeys(cluster, 5);
  cluster.submit(LATE, put("waits", "here"));
  cluster.run(3_000);
  assert.ok(stopsOfLate(cluster).length > 0);
});

/** Sixteen instances are decided, whose votes it gets at once. Gives what lets the bodies trickle in, and heals all. */
function withBodiesBehind(cluster: TestCluster): () => void {
  const bodies = new Set<string>();
  const isBody = (bytes: Uint8Array) => decodeMessage(bytes).type === "bundle";
  const isHelp = (bytes: Uint8Array) => ["decisions", "fenceReply"].includes(decodeMessage(bytes).type);
  cluster.drop = (from, to, bytes) => {
    if (from === 1 && isBody(bytes)) bodies.add(toByteString(bytes));
    return to === LATE && (isBody(bytes) || isHelp(bytes));
  };
  overwriteKeys(cluster, 16);
  cluster.drop = (_from, to, bytes) => to === LATE && (bodies.has(toByteString(bytes)) || isHelp(bytes));
  return () => {
    for (const body of bodies) {
      bodies.delete(body);
      cluster.send(1, LATE, fromByteString(body));
      cluster.run(90);
    }
    cluster.drop = () => false;
    cluster.stallDisk(LATE, false);
    cluster.run(1_000);
    assert.ok(cluster.nodes[LATE]!.replica.serving);
  };
}

test("a member that waits for its disk does not blame the leader for bodies that others had in time", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  overwriteKeys(cluster, 2);
  cluster.stallDisk(LATE, true);
  withBodiesBehind(cluster)();
  assert.deepEqual(stopsOfLate(cluster), []);
});

test("a member that catches up does not blame the leader that old values lack new requests", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  overwriteKeys(cluster, 2);
  cluster.kill(LATE);
  cluster.start(LATE);
  const catchUp = withBodiesBehind(cluster);
  cluster.submit(OTHER, put("new", "request"));
  catchUp();
  assert.deepEqual(stopsOfLate(cluster), []);
});
