/**
 * Changes of members where one of the others falls silent afterwards, and a correct member is late, or was once: the rest must go
 * on with it. Links are as in the process: a member has them to those that it knows.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { ReplicaOutput } from "./contract.ts";
import { isPlain, unwrap, wrapAnnouncement } from "./envelope.ts";
import type { SignedChange } from "./signed-change.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

/** The liar: it does its part until nobody can do without the late member. */
const LIAR = 0;

function newCluster(certifyInstances = 4): { cluster: TestCluster; silence: () => void } {
  const cluster = new TestCluster(4, { certifyInstances, checkpointInstances: 8 });
  let isSilent = false;
  const knows = (self: number, other: number) => {
    const succession = cluster.nodes[self]?.succession;
    if (succession === undefined) return false;
    const isAnnounced = succession.announcedMembers.some(({ number }) => number === other);
    return isAnnounced || succession.membership.placeOf(other) >= 0;
  };
  cluster.drop = (from, to) => (isSilent && from === LIAR) || !knows(from, to) || !knows(to, from);
  write(cluster, [0, 1, 2, 3]);
  return {
    cluster,
    silence: () => {
      isSilent = true;
    },
  };
}

/** All of it has to be done. */
function write(cluster: TestCluster, members: readonly number[]): void {
  const ids: number[] = [];
  for (let i = 0; i < 5; i++) {
    for (const member of members) ids.push(cluster.submit(member, put(`k${member}`, `${i}`)));
    cluster.run(3);
  }
  for (let waited = 0; waited < 20 && ids.some((id) => !cluster.results.has(id)); waited++) cluster.run(200);
  for (const id of ids) assert.equal(typeof cluster.results.get(id), "object", `request ${id}`);
}

/** Puts a new member in the place of the last one. */
function replace(cluster: TestCluster, number = 4): SignedChange {
  const signed = changeTo(cluster.nodes[1]!.succession.membership, [0, 1, 2, number]);
  const id = cluster.submit(1, { type: "changeMembers", ...signed });
  for (let waited = 0; waited < 500 && !cluster.clusterResults.has(id); waited++) cluster.run(1);
  assert.deepEqual(cluster.clusterResults.get(id), { refusal: undefined });
  return signed;
}

function copyOf(engine: MemoryEngine): MemoryEngine {
  const copy = new MemoryEngine();
  const end = new Uint8Array(64).fill(0xff);
  for (const table of [0, 1, 2] as const) {
    for (const { key, value } of engine.range(table, new Uint8Array(0), end, Number.MAX_SAFE_INTEGER)) {
      copy.put(table, key, value);
    }
  }
  return copy;
}

test("a member that was away hears those that it does not know yet, for only they can tell it where the others are", () => {
  const { cluster, silence } = newCluster();
  cluster.kill(2);
  write(cluster, [0, 1, 3]);
  const signed = replace(cluster);
  cluster.run(200);
  cluster.kill(3);
  cluster.join(signed);
  write(cluster, [0, 1]);
  // What it kept of the view before is gone with that.
  cluster.kill(1);
  cluster.start(1);
  cluster.run(1000);
  silence();
  cluster.start(2);
  cluster.run(1000);
  write(cluster, [1, 2, 4]);
});

test("a member that lost its disk in an earlier view, and has caught up, votes in the next one from its beginning", () => {
  const { cluster, silence } = newCluster();
  cluster.kill(2);
  cluster.start(2, "lost");
  cluster.run(500);
  write(cluster, [0, 1, 2]);
  const signed = replace(cluster);
  silence();
  cluster.kill(3);
  cluster.join(signed);
  cluster.run(500);
  write(cluster, [1, 2]);
});

test("a member whose state is from before the change after a power failure leaves its view once more, alone", () => {
  const { cluster, silence } = newCluster();
  const old = copyOf(cluster.nodes[2]!.engine);
  cluster.join(replace(cluster));
  cluster.run(500);
  for (const member of [0, 1, 2, 3, 4]) cluster.crash(member);
  cluster.nodes[2]!.engine = old;
  silence();
  for (const member of [1, 2, 4]) cluster.start(member);
  cluster.run(500);
  write(cluster, [1, 2]);
});

test("a member that has decided the end of its view and cannot prove it gets the proof from one that is in the next", () => {
  const { cluster, silence } = newCluster();
  cluster.kill(3);
  cluster.run(500);
  // What the liar says of it counts when it comes, and is worth nothing in a certificate.
  cluster.alter = (from, to, bytes) => {
    if (from !== LIAR || to !== 2 || !isPlain(bytes)) return undefined;
    const message = decodeMessage(bytes);
    if (message.type === "decisions") return [];
    if (message.type !== "accept" && message.type !== "decided") return undefined;
    return [encodeMessage({ ...message, signature: new Uint8Array(64) }).slice()];
  };
  const links = cluster.drop;
  const late = cluster.nodes[2]!;
  const { lastDecided } = late.replica;
  cluster.drop = (from, to, bytes) =>
    links(from, to, bytes) || (from === 1 && to === 2 && late.replica.lastDecided > lastDecided);
  const signed = replace(cluster);
  cluster.run(200);
  assert.equal(cluster.nodes[1]!.succession.membership.viewId, 2);
  assert.equal(late.succession.membership.viewId, 1);
  assert.equal(late.replica.lastDecided, lastDecided + 1);
  silence();
  cluster.kill(1);
  cluster.start(1);
  cluster.drop = links;
  cluster.join(signed);
  cluster.run(1000);
  write(cluster, [1, 2, 4]);
});

test("a member begins with the operator's word alone: what was never ordered takes nobody else along", () => {
  const { cluster } = newCluster();
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.join(signed);
  for (let i = 0; i < 20; i++) {
    for (const to of [1, 2, 3]) cluster.send(LIAR, to, wrapAnnouncement([signed]));
    cluster.run(50);
  }
  for (const member of [1, 2, 3]) assert.equal(cluster.nodes[member]!.succession.membership.viewId, 1);
  write(cluster, [1, 2, 3]);
});

test("all members lose power when each has decided the end of their view, and nobody can prove it yet", () => {
  const { cluster } = newCluster();
  const isProof = (bytes: Uint8Array) =>
    isPlain(bytes) && ["accept", "decided"].includes(decodeMessage(bytes).type);
  const { drop } = cluster;
  cluster.drop = (from, to, bytes) => drop(from, to, bytes) || isProof(bytes);
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  const { lastDecided } = cluster.nodes[1]!.replica;
  cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(200);
  assert.ok(cluster.nodes.every(({ replica }) => replica.lastDecided === lastDecided + 1));
  assert.ok(cluster.nodes.every(({ succession }) => succession.membership.viewId === 1));
  for (const member of [0, 1, 2, 3]) cluster.crash(member);
  cluster.drop = drop;
  for (const member of [0, 1, 2]) cluster.start(member);
  cluster.join(signed);
  cluster.run(3_000);
  const states = [0, 1, 2, 4].map((member) => cluster.nodes[member]!.replica.lastExecuted);
  assert.equal(new Set(states).size, 1, `${states}`);
  assert.ok(states[0]! > 0);
});

/** Member 2 alone learns by these votes that its view has ended, and nothing comes to its disk from a certain output on. */
function assertOthersGetOn(
  certifyInstances: number,
  votes: readonly Message["type"][],
  isLostFrom: (output: ReplicaOutput) => boolean,
): void {
  const { cluster, silence } = newCluster(certifyInstances);
  const knows = cluster.nodes[2]!;
  const { drop } = cluster;
  cluster.drop = (from, to, bytes) => drop(from, to, bytes) || (to !== 2 && isOneOf(votes, bytes));
  cluster.observe = (member, output) => {
    if (member === 2 && isLostFrom(output)) knows.diskStalls = true;
  };
  const { lastDecided } = knows.replica;
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(50);
  const decided = [1, 2, 3].map((member) => cluster.nodes[member]!.replica.lastDecided);
  assert.deepEqual(decided, [lastDecided, lastDecided + 1, lastDecided]);
  assert.ok(knows.diskStalls);
  cluster.crash(2);
  silence();
  cluster.drop = drop;
  cluster.observe = () => {};
  knows.diskStalls = false;
  cluster.start(2);
  cluster.join(signed);
  cluster.run(5_000);
  write(cluster, [1, 2, 4]);
}

function isOneOf(types: readonly Message["type"][], bytes: Uint8Array): boolean {
  return isPlain(bytes) && types.includes(decodeMessage(bytes).type);
}

const ACCEPTS = ["accept", "decided"] as const;
const WRITES = ["write", ...ACCEPTS] as const;

test("one member alone has decided the end of its view by ACCEPTs, and a power failure takes the proof", () => {
  assertOthersGetOn(1, ACCEPTS, (output) => output.type === "send" && isOneOf(["accept"], output.bytes));
});

test("one member alone has decided the end of its view by the WRITEs of all, and a power failure takes them", () => {
  assertOthersGetOn(4, WRITES, (output) => output.type === "send" && isOneOf(["write"], output.bytes));
});

test("one member alone has left its view, and a power failure takes what it wrote down of that", () => {
  assertOthersGetOn(
    1,
    ACCEPTS,
    (output) =>
      output.type === "append" && !isPlain(output.record) && unwrap(output.record).type === "ending",
  );
});

test("the one member that has the first state of a view hands it out once the new one shows who else has signed it", () => {
  const { cluster, silence } = newCluster();
  cluster.kill(2);
  write(cluster, [0, 1, 3]);
  cluster.join(replace(cluster));
  cluster.run(500);
  write(cluster, [0, 1, 4]);
  // The liar keeps its own signature from the only other member that has the state, and shows both to the new one.
  cluster.alter = (from, to, bytes) => {
    const envelope = unwrap(bytes);
    if (from !== LIAR || to !== 1 || envelope.type !== "ofView" || envelope.viewId !== 3) return undefined;
    return decodeMessage(envelope.bytes).type.startsWith("checkpoint") ? [] : undefined;
  };
  const signed = replace(cluster, 5);
  cluster.kill(3);
  cluster.kill(4);
  cluster.join(signed);
  cluster.run(300);
  silence();
  cluster.start(2);
  cluster.run(5000);
  write(cluster, [1, 2, 5]);
});

test("who comes to a view a moment late, and has missed the one other signature of its first state, soon votes", () => {
  const cluster = new TestCluster(4);
  cluster.run(100);
  const late = 2;
  cluster.drop = (from, to, bytes) => to === late || (from === LIAR && !isPlain(bytes));
  cluster.submit(1, { type: "changeMembers", ...changeTo(cluster.membership, [LIAR, 1, late, 4]) });
  cluster.run(50);
  cluster.drop = (from) => from === LIAR;
  cluster.run(1_000);
  const { membership, replica } = cluster.nodes[late]!.succession;
  assert.deepEqual([membership.viewId, replica.offersState], [2, true]);
});
