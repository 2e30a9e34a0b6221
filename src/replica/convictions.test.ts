/** Members that sign two things under one name: all members come to hold the proof, and nobody else is convicted. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { equalBytes } from "../base/bytes.ts";
import { Writer } from "../base/codec.ts";
import type { Core } from "../consensus/core.ts";
import {
  decodeEvidence,
  type Evidence,
  encodeEvidence,
  isProven,
  readEvidence,
  withExhibit,
} from "../consensus/evidence.ts";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { checkpointStatement, writeStatement } from "../consensus/statements.ts";
import { valueDigest } from "../consensus/value.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { encodeClusterOperation } from "./cluster-operation.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { FLAW_RULES } from "./proof-rules.ts";
import { put, TestCluster, testHasher, testSigner, testVerifier } from "./testing/cluster.ts";
import { Forge, WALL_START_MS } from "./testing/forge.ts";
import { changeTo } from "./testing/operator.ts";

/** Member 3 gives members 0 and 1 votes for another value than member 2, signed. */
function withDoubleVotes(options = {}): TestCluster {
  const cluster = new TestCluster(4, options);
  cluster.run(50);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 3 || message.type !== "write" || to === 2) return undefined;
    const digest = message.digest.map((byte) => byte ^ 1);
    const { regency, cid, logged } = message;
    const statement = writeStatement(cluster.membership.digest, regency, cid, digest, logged);
    return [bytes, encodeMessage({ ...message, digest, signature: testSigner(3).sign(statement) })];
  };
  return cluster;
}

function convicted(cluster: TestCluster): string[][] {
  return cluster.nodes.map(({ replica }) =>
    replica.cluster.convictions.records.map(({ member, offence }) => `${member} ${offence}`),
  );
}

test("a member that votes for two values is convicted, on all members and over restarts", () => {
  const cluster = withDoubleVotes({ checkpointInstances: 8 });
  for (let i = 0; i < 20; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(20);
  }
  assert.deepEqual(convicted(cluster), new Array(4).fill(["3 write"]));
  const records = cluster.nodes.map(({ replica }) => replica.cluster.convictions.records);
  for (const record of records) assert.deepEqual(record, records[0]);
  const { evidence, what } = records[0]![0]!;
  assert.match(what, /^voted for two values in instance \d+, regency 1$/);
  const again = decodeEvidence(encodeEvidence(evidence));
  assert.deepEqual(readEvidence(again, cluster.membership), { member: 3, offence: "write", what });
  assert.ok(isProven(again, cluster.membership, { verifier: testVerifier, hasher: testHasher }));

  cluster.kill(0);
  cluster.start(0);
  cluster.run(200);
  // One that has nothing left takes it with the state.
  cluster.kill(1);
  for (let i = 0; i < 20; i++) {
    cluster.submit(2, put("key", `${i}`));
    cluster.run(20);
  }
  cluster.start(1, "lost");
  cluster.run(3_000);
  assert.deepEqual(convicted(cluster), new Array(4).fill(["3 write"]));
  const lines = cluster.traces.filter(({ event }) => event.kind === "diverged" || event.kind === "refused");
  assert.deepEqual(lines, []);
});

test("a proof that is none convicts nobody, whoever orders it", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  const { digest } = cluster.membership;
  const signed = (member: number, statement: Uint8Array) => {
    const bytes = statement.slice();
    return { statement: bytes, signature: testSigner(member).sign(bytes) };
  };
  const [one, other] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  const vote = signed(2, writeStatement(digest, 1, 5, one));
  const attempts = [
    ["badSignature", vote, signed(3, writeStatement(digest, 1, 5, other))],
    ["malformed", vote, vote],
    ["malformed", vote, signed(2, writeStatement(digest, 2, 5, other))],
    ["malformed", vote, signed(2, checkpointStatement(digest, 5, other))],
    ["malformed", vote, signed(2, writeStatement(other, 1, 5, other))],
    // That it says twice how far it has executed is no lie.
    [
      "malformed",
      vote,
      signed(2, writeStatement(digest, 1, 5, one, { executedCid: 3, executionHash: other })),
    ],
    ["malformed", vote, signed(2, new Writer(8).u53(1).finish())],
  ] as const;
  for (const [refusal, first, second] of attempts) {
    const id = cluster.submit(3, { type: "convict", evidence: { member: 2, first, second } });
    cluster.run(30);
    assert.deepEqual(cluster.clusterResults.get(id), { refusal });
  }
  assert.deepEqual(convicted(cluster), [[], [], [], []]);
});

test("a proof is kept once for each kind, whoever brings it again", () => {
  const cluster = withDoubleVotes();
  cluster.submit(1, put("key", "1"));
  cluster.run(50);
  const { evidence } = cluster.nodes[0]!.replica.cluster.convictions.records[0]!;
  assert.ok(encodeClusterOperation({ type: "convict", evidence }).length < 1024);
  const id = cluster.submit(2, { type: "convict", evidence });
  cluster.run(50);
  assert.deepEqual(cluster.clusterResults.get(id), { refusal: "known" });
  assert.deepEqual(convicted(cluster), new Array(4).fill(["3 write"]));
});

test("a member that fills values with false proofs makes nobody check them all", (t) => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  const statement = writeStatement(cluster.membership.digest, 1, 5, new Uint8Array(32).fill(1)).slice();
  const first = { statement, signature: testSigner(3).sign(statement) };
  const other = writeStatement(cluster.membership.digest, 1, 5, new Uint8Array(32).fill(2)).slice();
  const evidence = { member: 3, first, second: { statement: other, signature: first.signature } };
  const operations = [encodeClusterOperation({ type: "convict", evidence })];
  const verify = t.mock.method(testVerifier, "verify");
  for (let seq = 1; seq <= 400; seq++) {
    const { message } = forge.bundle(3, seq, { incarnation: 5, operations });
    for (const to of [0, 1, 2]) cluster.send(3, to, message);
  }
  cluster.run(100);
  const checks = verify.mock.calls.filter(({ arguments: [, signed] }) => equalBytes(signed, other)).length;
  assert.ok(checks > 0);
  assert.ok(checks <= 4 * cluster.nodes[0]!.replica.lastExecuted, `${checks} checks`);
});

test("a convicted member leads no more, and its turn takes a moment only", () => {
  const cluster = withDoubleVotes();
  cluster.submit(1, put("key", "1"));
  cluster.run(50);
  assert.deepEqual(convicted(cluster), new Array(4).fill(["3 write"]));
  // The others leave one after another, until it would be its turn.
  for (const leader of [0, 1, 2]) {
    cluster.kill(leader);
    cluster.run(2_000);
    cluster.start(leader);
    cluster.run(300);
  }
  const { leader, regency } = cluster.nodes[0]!.replica;
  assert.equal(leader, 0);
  assert.equal(regency, 5);
  const reasons = cluster.traces.flatMap(({ event }) => (event.kind === "stop" ? [event.reason] : []));
  assert.ok(reasons.includes("the leader was caught lying"), reasons.join());
  const id = cluster.submit(1, put("key", "2"));
  cluster.run(50);
  assert.ok(cluster.results.has(id));
});

/** Two votes of the first leader for one ballot; the second one is signed by `signer`. */
function againstLeader({ membership }: TestCluster, signer: number): Evidence {
  const vote = (value: number, by: number) => {
    const statement = writeStatement(membership.digest, 1, 5, new Uint8Array(32).fill(value)).slice();
    return { statement, signature: testSigner(by).sign(statement) };
  };
  return { member: 0, first: vote(1, 0), second: vote(2, signer) };
}

/** A cluster in which no proof can be ordered, and the members that have sent a STOP. */
function withoutOrdering(): { cluster: TestCluster; stopping: Set<number> } {
  const cluster = new TestCluster();
  const stopping = new Set<number>();
  cluster.run(50);
  cluster.drop = (_from, _to, bytes) => decodeMessage(bytes).type === "bundle";
  cluster.observe = (member, output) => {
    if (output.type === "send" && decodeMessage(output.bytes).type === "stop") stopping.add(member);
  };
  return { cluster, stopping };
}

test("who is shown a proof against the leader joins at once, before it is ordered, and for a false one never", () => {
  const { cluster, stopping } = withoutOrdering();
  const show = (signer: number) =>
    cluster.send(3, 2, { type: "proof", evidence: encodeEvidence(againstLeader(cluster, signer)) });
  show(3);
  cluster.run(3_000);
  assert.deepEqual([...stopping], []);
  show(0);
  cluster.run(1);
  assert.deepEqual([...stopping], [2]);
  assert.deepEqual(convicted(cluster), [[], [], [], []]);
});

test("where one member alone catches the leader, all others have joined its STOP one message delay later", () => {
  const { cluster, stopping } = withoutOrdering();
  const { drop } = cluster;
  // They get the proof, and not the votes that it is made of.
  cluster.drop = (from, to, bytes) => drop(from, to, bytes) || decodeMessage(bytes).type === "shown";
  const forge = new Forge(cluster.membership);
  const time = { timestampMs: WALL_START_MS + cluster.now };
  for (const content of ["one", "other"]) {
    cluster.send(0, 1, forge.propose(1, forge.value([forge.bundle(0, 1, { content })], time)));
  }
  cluster.run(1);
  assert.deepEqual([...stopping], [1]);
  cluster.run(1);
  assert.deepEqual([...stopping].sort(), [1, 2, 3]);
  assert.deepEqual(convicted(cluster), [[], [], [], []]);
});

test("while nothing is decided a proof is ordered once, and not again each second", () => {
  const cluster = new TestCluster(4, {}, [], undefined, 10);
  cluster.run(300);
  cluster.kill(2);
  const junk = new Uint8Array(100_000).fill(255);
  const statement = writeStatement(cluster.membership.digest, 1, 1, valueDigest(testHasher, junk)).slice();
  const evidence = withExhibit({ member: 3, statement, signature: testSigner(3).sign(statement) }, junk);
  cluster.send(3, 0, { type: "proof", evidence: encodeEvidence(evidence) });
  cluster.drop = (_from, to) => to === 3;
  cluster.run(1);
  cluster.kill(3);
  cluster.run(5_000);
  const { outbox } = cluster.nodes[0]!.replica.seat as Core;
  assert.equal(Math.floor(outbox.sizeBytes / junk.length), 1);
  cluster.start(2);
  cluster.run(5_000);
  assert.deepEqual([...cluster.nodes[0]!.replica.cluster.convictions.shutOut], [3]);
});

test("a liar has no large proof against itself ordered beside the one that convicts it", () => {
  const cluster = new TestCluster(4, {}, [], undefined, FIRST_RULES);
  cluster.run(300);
  const signedWrite = (digest: Uint8Array) => {
    const statement = writeStatement(cluster.membership.digest, 4, 1, digest).slice();
    return { statement, signature: testSigner(3).sign(statement) };
  };
  const junk = new Uint8Array(255 << 10).fill(255);
  const large = withExhibit({ member: 3, ...signedWrite(valueDigest(testHasher, junk)) }, junk);
  const [first, second] = [1, 2].map((byte) => signedWrite(new Uint8Array(32).fill(byte)));
  assert.ok(cluster.nodes[0]!.replica.cluster.convictions.isProven(large));
  for (const evidence of [{ member: 3, first: first!, second: second! }, large]) {
    for (const to of [0, 1, 2]) cluster.send(3, to, { type: "proof", evidence: encodeEvidence(evidence) });
  }
  cluster.run(3_000);
  assert.deepEqual(convicted(cluster)[0], ["3 write"]);
});

test("a proof outlives the crash of all who have it, and cuts of their logs", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(200);
  const forge = new Forge(cluster.membership);
  // By the first rules it convicts nobody, and so waits.
  cluster.send(1, 2, forge.propose(2, forge.value([], { cid: 2 }), { cid: 1 }));
  for (let i = 0; i < 30; i++) {
    cluster.submit(2, put("key", `${i}`));
    cluster.run(20);
  }
  assert.ok(cluster.nodes.every(({ log }) => log[0]!.sequence > 10));
  assert.deepEqual(convicted(cluster), [[], [], [], []]);
  for (const member of [0, 1, 2, 3]) cluster.crash(member);
  cluster.rules.fill(FLAW_RULES);
  for (const member of [0, 1, 2, 3]) cluster.start(member);
  cluster.run(5_000);
  assert.deepEqual(convicted(cluster)[0], ["1 falseValue"]);
});

/** Member 2 alone gets a false PROPOSE of the leader, and crashes before anything has left it. */
function withSoleHolder(): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: 8 }, [], undefined, EXECUTION_RULES);
  cluster.run(200);
  const forge = new Forge(cluster.membership);
  cluster.send(0, 2, forge.propose(5, forge.value([], { cid: 100 }), { cid: 99 }));
  cluster.run(1);
  cluster.crash(2);
  cluster.run(1);
  return cluster;
}

test("a proof from the log is shown to all, and its leader is replaced though it orders nothing", () => {
  const cluster = withSoleHolder();
  cluster.drop = (_, to, bytes) => to === 0 && decodeMessage(bytes).type === "bundle";
  cluster.start(2);
  cluster.run(100);
  assert.deepEqual(convicted(cluster)[1], ["0 falseValue"]);
});

test("a proof from the log goes with its holder into a view that has begun meanwhile", () => {
  const cluster = withSoleHolder();
  for (let i = 0; i < 60; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(10);
  }
  cluster.submit(1, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3], [4]) });
  cluster.run(300);
  cluster.start(2);
  cluster.run(6_000);
  assert.deepEqual(convicted(cluster)[1], ["0 falseValue"]);
});
