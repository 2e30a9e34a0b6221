/** A result against that of a quorum comes on record, for anybody to check, and costs its signer nothing else. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DISSENT_RULES } from "../replica/proof-rules.ts";
import { put, TestCluster, testHasher, testSigner, testVerifier } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { againstQuorum, decodeEvidence, type Evidence, encodeEvidence, isProven } from "./evidence.ts";
import type { SignedStatement } from "./fault.ts";
import type { Message } from "./messages.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { acceptStatement, checkpointStatement, decidedStatement } from "./statements.ts";
import { EXECUTION_REPORT_DISTANCE } from "./votes.ts";
import { WorkBudget } from "./work-budget.ts";

type Accept = Extract<Message, { type: "accept" }>;

const { membership } = new TestCluster();
const hashOf = (byte: number) => new Uint8Array(32).fill(byte);

function signed(member: number, view: Uint8Array): SignedStatement {
  return { member, statement: view.slice(), signature: testSigner(member).sign(view) };
}

const root = (member: number, byte: number, cid = 8) =>
  signed(member, checkpointStatement(membership.digest, cid, hashOf(byte)));
const falseRoot = (member: number, cid: number) =>
  ({ type: "checkpoint", cid, root: hashOf(1), signature: root(member, 1, cid).signature }) as const;
const AGAINST_FIRST = againstQuorum(root(0, 1), [root(1, 2), root(2, 2), root(3, 2)]);

function started(options = {}, rules = DISSENT_RULES): TestCluster {
  const cluster = new TestCluster(4, options);
  cluster.upgrade(rules);
  return cluster;
}

function write(cluster: TestCluster, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(2, put("key", `${i}`));
    cluster.run(10);
  }
}

function assertOnRecord(cluster: TestCluster, expected: readonly string[]): void {
  for (const { replica } of cluster.nodes) {
    const { dissents, shutOut } = replica.cluster.convictions;
    assert.deepEqual(
      dissents.map(({ member, offence }) => `${member} ${offence}`),
      expected,
    );
    for (const { evidence } of dissents) {
      const copy = decodeEvidence(encodeEvidence(evidence));
      assert.ok(isProven(copy, membership, { verifier: testVerifier, hasher: testHasher }));
    }
    assert.equal(shutOut.size, 0);
    assert.ok(replica.serving);
  }
}

function refusalOf(cluster: TestCluster, evidence: Evidence): string | undefined {
  const id = cluster.submit(3, { type: "convict", evidence });
  cluster.run(30);
  return cluster.clusterResults.get(id)!.refusal;
}

test("false roots, before or after those of a quorum, make one record, which comes with the state", () => {
  for (const liar of [0, 3]) {
    const cluster = started({ checkpointInstances: 8 });
    cluster.alter = (from, _, bytes) => {
      const message = decodeMessage(bytes);
      if (from !== liar || message.type !== "checkpoint") return undefined;
      return [encodeMessage(falseRoot(liar, message.cid))];
    };
    write(cluster, 40);
    cluster.kill(1);
    cluster.start(1, "lost");
    cluster.run(1_000);
    assertOnRecord(cluster, [`${liar} otherRoot`]);
  }
});

test("a false root comes on record though its signer has sent the right one before", () => {
  const cluster = started({ checkpointInstances: 8 });
  const held: (() => void)[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "checkpoint") return undefined;
    if (from === 0) return [bytes, encodeMessage(falseRoot(0, message.cid))];
    // Both come before those of a quorum.
    held.push(() => cluster.send(from, to, message));
    return [];
  };
  while (held.length === 0) write(cluster, 1);
  cluster.alter = () => undefined;
  for (const send of held) send();
  cluster.run(1_000);
  assertOnRecord(cluster, ["0 otherRoot"]);
});

test("and though its signer sends many later ones", () => {
  const cluster = started({ checkpointInstances: 8 });
  const held: (() => void)[] = [];
  let cid = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "checkpoint") return undefined;
    cid = message.cid;
    if (from !== 0) held.push(() => cluster.send(from, to, message));
    return [];
  };
  while (held.length === 0) write(cluster, 1);
  cluster.alter = () => undefined;
  for (let later = 0; later <= 12; later++)
    for (const to of [1, 2, 3]) cluster.send(0, to, falseRoot(0, cid + 1_000 * later));
  for (const send of held) send();
  cluster.run(1_000);
  assertOnRecord(cluster, ["0 otherRoot"]);
});

test("and though the checkpoint was stable by fewer than a quorum, or is not the newest any more", () => {
  for (const isLate of [false, true]) {
    const cluster = started({ checkpointInstances: 8 });
    const held: (() => void)[] = [];
    const cids = new Set<number>();
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (message.type !== "checkpoint") return undefined;
      cids.add(message.cid);
      if (from !== 0) held.push(() => cluster.send(from, to, message));
      return [];
    };
    while (cids.size < 4) write(cluster, 1);
    cluster.alter = () => undefined;
    const lie = () => cluster.send(0, 1, falseRoot(0, [...cids][0]!));
    for (const send of isLate ? [...held, lie] : [lie, ...held]) send();
    cluster.run(1_000);
    assertOnRecord(cluster, ["0 otherRoot"]);
  }
});

test("and though its signer's first signature of the right one was junk; a replay is not proven anew", (context) => {
  const cluster = started({ checkpointInstances: 8 });
  const votes = new Map<number, Message & { type: "checkpoint" }>();
  cluster.alter = (from, _to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "checkpoint") return undefined;
    votes.set(from, message);
    return [];
  };
  while (votes.size < 4) write(cluster, 1);
  const right = votes.get(0)!;
  const lie = falseRoot(0, right.cid);
  for (const message of [{ ...right, signature: lie.signature }, right, lie]) cluster.send(0, 1, message);
  cluster.run(10);
  const { mock } = context.mock.method(testVerifier, "verify");
  cluster.send(2, 1, votes.get(2)!);
  cluster.run(1_000);
  const checks = mock.calls.filter(({ stack }) => stack.stack!.includes("root-ledger.ts"));
  assert.equal(checks.length, 1, "who completes the quorum pays for its own signature alone");
  assertOnRecord(cluster, ["0 otherRoot"]);
  cluster.alter = () => undefined;
  write(cluster, 40);
  mock.resetCalls();
  cluster.send(0, 1, lie);
  cluster.run(10);
  assert.equal(mock.callCount(), 0);
});

test("and though a certificate brings the right one afterwards", () => {
  const cluster = started({ checkpointInstances: 8 });
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "checkpoint") return undefined;
    if (from === 0 && to === 3) return [encodeMessage(falseRoot(0, message.cid))];
    return from === 3 || to === 3 ? [] : undefined;
  };
  const stable = () =>
    cluster.traces.filter(({ event }) => event.kind === "checkpoint" && event.stable).length;
  for (const before = stable(); stable() === before;) write(cluster, 1);
  // It sends its vote again, and is shown the certificate of the others.
  cluster.alter = () => undefined;
  cluster.run(6_000);
  assertOnRecord(cluster, ["0 otherRoot"]);
});

/** Member 3 signs a false hash in each ACCEPT for members 0 and 1, behind what `before` makes of that. */
function behindDecoys(cluster: TestCluster, before: (lie: Accept) => Message[]): void {
  cluster.alter = (from, to, bytes) => {
    const vote = decodeMessage(bytes);
    if (from !== 3 || to > 1 || vote.type !== "accept") return undefined;
    const lie = falseAccept(vote);
    return [...before(lie), lie].map((one) => encodeMessage(one).slice());
  };
  write(cluster, 10);
  cluster.run(1_000);
  assertOnRecord(cluster, ["3 otherExecution"]);
}

function falseAccept(vote: Accept): Accept {
  const { regency, cid, digest, executedCid } = vote;
  const statement = acceptStatement(membership.digest, regency, cid, digest, executedCid, hashOf(1));
  return { ...vote, executionHash: hashOf(1), signature: signed(3, statement).signature };
}

test("a false execution comes on record though an unsigned one goes before each, which is reported", () => {
  const cluster = started({ certifyInstances: 1 });
  write(cluster, 3);
  behindDecoys(cluster, (lie) => [{ ...lie, cid: lie.cid + 1_000 }]);
  assert.ok(
    cluster.traces.some(({ event }) => event.kind === "misbehaviour" && event.fault === "falseSignature"),
  );
});

test("and though signed ones go before each that no quorum speaks against, and nothing is paid for", (context) => {
  const cluster = started({ certifyInstances: 1 });
  write(cluster, 3);
  // In eight instances only the leader names an execution.
  const unnamed = new Set<number>();
  cluster.alter = (from, _to, bytes) => {
    const vote = decodeMessage(bytes);
    if (from === 0 || (vote.type !== "accept" && vote.type !== "write")) return undefined;
    const { regency, cid, digest } = vote;
    unnamed.add(cid - EXECUTION_REPORT_DISTANCE);
    return [encodeMessage(new Forge(membership)[vote.type](from, regency, cid, digest))];
  };
  write(cluster, 8);
  context.mock.method(WorkBudget.prototype, "allows", (member: number) => member !== 3);
  behindDecoys(cluster, (lie) =>
    [...unnamed].map((executedCid) => falseAccept({ ...lie, cid: lie.cid + 1_000, executedCid })),
  );
});

test("and though one goes before each whose quorum has an unsigned vote", () => {
  const cluster = started({ certifyInstances: 1 });
  write(cluster, 3);
  let spoilt = 0;
  cluster.alter = (from, _to, bytes) => {
    const vote = decodeMessage(bytes);
    if (from < 2 || vote.type !== "accept") return undefined;
    spoilt = vote.cid - EXECUTION_REPORT_DISTANCE;
    const unnamed = new Forge(membership).accept(from, vote.regency, vote.cid, vote.digest);
    return [encodeMessage(from === 2 ? unnamed : { ...vote, signature: new Uint8Array(64) })];
  };
  write(cluster, 1);
  behindDecoys(cluster, (lie) => [falseAccept({ ...lie, cid: lie.cid + 1_000, executedCid: spoilt })]);
});

test("of the false executions that their signer cannot pay for, few are checked again", (context) => {
  const cluster = started();
  write(cluster, 100);
  context.mock.method(WorkBudget.prototype, "allows", (member: number) => member !== 3);
  const vote = new Forge(membership).accept(3, 999, 9_999, hashOf(2));
  const lies = Array.from({ length: 100 }, (_, i) => falseAccept({ ...vote, executedCid: i + 1 }));
  for (const lie of lies) cluster.send(3, 1, encodeMessage(lie));
  cluster.run(2_000);
  const { mock } = context.mock.method(testVerifier, "verify");
  for (const lie of lies) cluster.send(3, 1, encodeMessage(lie));
  cluster.run(5);
  const checked = lies.filter((lie) =>
    mock.calls.some((call) => Buffer.compare(call.arguments[2], lie.signature) === 0),
  );
  assert.equal(checked.length, 8);
});

test("one comes on record though its signer has nothing left to pay for the check with", (context) => {
  const cluster = started({ certifyInstances: 1 });
  write(cluster, 3);
  context.mock.method(WorkBudget.prototype, "allows", (member: number) => member !== 3);
  behindDecoys(cluster, () => []);
});

test("a member with a flipped bit comes on record, mends itself and goes on", () => {
  for (const certifyInstances of [1, 32]) {
    const cluster = started({ certifyInstances });
    write(cluster, 3);
    const { store } = cluster.nodes[1]!.replica;
    store.beginBatch(store.timeMs);
    store.execute(put("key", "wrong"));
    store.endBatch();
    write(cluster, 10);
    cluster.run(1_000);
    assertOnRecord(cluster, ["1 otherExecution"]);
  }
});

test("less than a quorum that has signed one other result puts nobody on record", () => {
  const cluster = started();
  const execution = signed(3, decidedStatement(membership.digest, 10, hashOf(0), 8, hashOf(2)));
  const ofOtherView = signed(3, checkpointStatement(hashOf(9), 8, hashOf(2)));
  const two = [root(1, 2), root(2, 2)];
  for (const third of [[], [root(2, 2)], [root(3, 3)], [root(3, 2, 16)], [execution], [ofOtherView]])
    assert.equal(refusalOf(cluster, againstQuorum(root(0, 1), [...two, ...third])), "malformed");
  assert.equal(refusalOf(cluster, againstQuorum(root(0, 2), [...two, root(3, 2)])), "malformed");
  const forged = { ...root(2, 2), member: 3 };
  assert.equal(refusalOf(cluster, againstQuorum(root(0, 1), [...two, forged])), "badSignature");
  assert.equal(refusalOf(cluster, { ...AGAINST_FIRST, member: 1 }), "badSignature");
  assertOnRecord(cluster, []);
  assert.equal(refusalOf(cluster, AGAINST_FIRST), undefined);
  assert.equal(refusalOf(started({}, DISSENT_RULES - 1), AGAINST_FIRST), "malformed");
});

test("shown as a proof it deposes no leader, and nobody takes itself for shut out", () => {
  const cluster = new TestCluster();
  const proof = { type: "proof", evidence: encodeEvidence(AGAINST_FIRST) } as const;
  for (const from of [2, 3]) for (const to of [0, 1]) cluster.send(from, to, proof);
  cluster.run(300);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "stop"));
  assertOnRecord(cluster, []);
});

test("a liar that hands out a checkpoint with one signature twice, and then signs another root, stops nobody", () => {
  const cluster = started({ checkpointInstances: 8 });
  write(cluster, 40);
  let cid = 0;
  cluster.alter = (from, _, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 0 || message.type !== "checkpointCertificate") return undefined;
    const { certificate } = message;
    const signatures = [certificate.signatures[0]!, ...certificate.signatures];
    cid = certificate.cid;
    return [encodeMessage({ ...message, certificate: { ...certificate, signatures } })];
  };
  cluster.kill(1);
  write(cluster, 40);
  cluster.start(1);
  cluster.run(1_000);
  cluster.send(0, 1, { type: "checkpoint", cid, root: hashOf(1), signature: root(0, 1, cid).signature });
  cluster.run(100);
  assertOnRecord(cluster, ["0 otherRoot"]);
});
