/** Lies that are told to different members meet at once: messages take one millisecond here, and no timer is waited for. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { otherProposal } from "../lies/lie.ts";
import {
  put,
  TestCluster,
  type TestOptions,
  testHasher,
  testSigner,
  testVerifier,
} from "../replica/testing/cluster.ts";
import { Forge, WALL_START_MS } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { writeStatement } from "./statements.ts";

/** Lets time pass until all but the liar are so far; returns how long that took. */
function until(cluster: TestCluster, liar: number, isSo: (member: number) => boolean): number {
  const beganAt = cluster.now;
  const others = cluster.nodes.flatMap((_, member) => (member === liar ? [] : [member]));
  while (!others.every(isSo)) {
    cluster.run(1);
    assert.ok(cluster.now - beganAt < 1_000, "it takes too long");
  }
  return cluster.now - beganAt;
}

function isConvicted(cluster: TestCluster, liar: number) {
  return (member: number) =>
    cluster.nodes[member]!.replica.cluster.convictions.records.some((record) => record.member === liar);
}

for (const [n, options] of [
  [4, {}],
  [7, {}],
  [4, { certifyInstances: 16 }],
] as readonly (readonly [number, TestOptions])[]) {
  test(`of ${n}, a leader that proposes two values is found out by the votes, and replaced (${JSON.stringify(options)})`, () => {
    const cluster = new TestCluster(n, options);
    cluster.run(200);
    const { membership } = cluster;
    const self = { membership, self: 0, signer: testSigner(0), hasher: testHasher };
    let liedAt = 0;
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (from !== 0 || to !== 1 || message.type !== "propose") return undefined;
      if (liedAt === 0) liedAt = cluster.now;
      const other = otherProposal(self, message, ({ timestampMs }) => ({ timestampMs: timestampMs + 1 }));
      return [encodeMessage(other)];
    };
    cluster.submit(1, put("key", "1"));
    until(cluster, 0, () => liedAt > 0);
    until(cluster, 0, (member) => cluster.nodes[member]!.replica.regency === 2);
    const replacedAfter = cluster.now - liedAt;
    until(cluster, 0, isConvicted(cluster, 0));
    const convictedAfter = cluster.now - liedAt;
    // PROPOSE, WRITE, both WRITEs shown, STOP.
    assert.ok(replacedAfter <= 5, `replaced after ${replacedAfter} message delays`);
    // The next leader asks for the value that it was not told after 20 ms, and orders the proof.
    assert.ok(convictedAfter <= 35, `convicted after ${convictedAfter} ms`);
  });
}

test("a member that votes for one value here and for another one there is convicted", () => {
  const cluster = new TestCluster();
  cluster.run(200);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 3 || to !== 1 || message.type !== "write") return undefined;
    const digest = message.digest.map((byte) => byte ^ 1);
    const { regency, cid, logged } = message;
    const statement = writeStatement(cluster.membership.digest, regency, cid, digest, logged);
    return [encodeMessage({ ...message, digest, signature: testSigner(3).sign(statement) })];
  };
  cluster.submit(1, put("key", "1"));
  const took = until(cluster, 3, isConvicted(cluster, 3));
  assert.ok(took <= 30, `convicted after ${took} ms`);
  assert.equal(cluster.nodes[0]!.replica.regency, 1);
});

for (const type of ["write", "accept"] as const) {
  test(`one ${type} for another value, told to one member after all have decided, convicts`, () => {
    const cluster = new TestCluster();
    cluster.run(200);
    cluster.alter = (from, to, bytes) =>
      from === 3 && to === 1 && decodeMessage(bytes).type === type ? [] : undefined;
    cluster.submit(1, put("key", "1"));
    cluster.run(20);
    cluster.alter = () => undefined;
    const { lastDecided } = cluster.nodes[1]!.replica;
    cluster.send(3, 1, new Forge(cluster.membership)[type](3, 1, lastDecided, new Uint8Array(32)));
    assert.ok(until(cluster, 3, isConvicted(cluster, 3)) <= 10);
  });
}

test("a leader that proposes three values is convicted, also as a suspect that has used up its budget", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  cluster.submit(1, put("key", "1"));
  cluster.run(100);
  const decided = cluster.traces.flatMap(({ event }) => (event.kind === "decided" ? [event] : [])).at(-1)!;
  cluster.alter = (from) => (from === 0 ? [] : undefined);
  const digests = Array.from({ length: 512 }, () => new Uint8Array(32));
  for (const to of [1, 2, 3]) {
    for (const signer of [3, 0]) cluster.send(0, to, forge.bundle(0, 1, { incarnation: 77, signer }).message);
    const timestampMs = WALL_START_MS + cluster.now + to;
    const value = forge.value([], { cid: decided.cid + 1, previousDigest: decided.digest, timestampMs });
    cluster.send(0, to, forge.propose(1, value));
    for (let i = 0; i < 300; i++) cluster.send(0, to, { type: "bundleRequest", digests });
  }
  until(cluster, 0, (member) => {
    for (const to of [1, 2, 3]) cluster.send(0, to, { type: "bundleRequest", digests });
    return isConvicted(cluster, 0)(member);
  });
});

test("who shows a vote that nobody gave is found out, and frames nobody", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  const digest = new Uint8Array(32).fill(1);
  const vote = encodeMessage({
    type: "write",
    regency: 1,
    cid: 1,
    digest,
    signature: new Uint8Array(64),
    logged: undefined,
  }).slice();
  cluster.send(3, 0, { type: "shown", votes: [{ member: 2, vote }] });
  cluster.submit(1, put("key", "1"));
  cluster.run(100);
  const blamed = cluster.traces.flatMap(({ event }) => (event.kind === "misbehaviour" ? [event.member] : []));
  assert.deepEqual(blamed, [3]);
  for (const { replica } of cluster.nodes) assert.deepEqual(replica.cluster.convictions.records, []);
});

test("a vote that is shown again and again takes one of its member's places for an instance to come", () => {
  const cluster = new TestCluster();
  cluster.run(200);
  const { membership } = cluster;
  const vote = encodeMessage(new Forge(membership).write(1, 1, 5, new Uint8Array(32)));
  for (let i = 0; i < 8; i++)
    cluster.send(3, 2, encodeMessage({ type: "shown", votes: [{ member: 1, vote }] }));
  cluster.run(2);
  assert.equal(cluster.nodes[2]!.replica.holdings().messagesAhead, 1);
});

test("who leaves a regency without having voted shows what its leader has proposed", () => {
  const cluster = new TestCluster();
  cluster.run(200);
  const forge = new Forge(cluster.membership);
  const cid = cluster.nodes[1]!.replica.lastDecided + 1;
  // Nobody votes for either: the bodies never come.
  for (const to of [1, 2])
    cluster.send(0, to, forge.propose(1, forge.value([forge.bundle(0, 1, { content: `${to}` })], { cid })));
  cluster.run(2);
  cluster.kill(0);
  until(cluster, 0, isConvicted(cluster, 0));
});

test("the bundles that a liar has left are not all checked when it is shown up", (context) => {
  const solo = new Solo({ self: 3 });
  const { forge } = solo;
  for (let seq = 1; seq <= 2_000; seq++) solo.receive(2, forge.bundle(2, seq).message);
  const [one, other] = [1, 2].map((byte) => forge.write(2, 1, 1, new Uint8Array(32).fill(byte)));
  solo.receive(2, one!);
  const verify = context.mock.method(testVerifier, "verify");
  solo.receive(1, { type: "shown", votes: [{ member: 2, vote: encodeMessage(other!).slice() }] });
  assert.ok(solo.sent.some(({ message }) => message.type === "proof"));
  assert.ok(verify.mock.callCount() < 20, `${verify.mock.callCount()} checks`);
});
