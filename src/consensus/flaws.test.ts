/** One signed statement that is wrong in itself convicts, and one that is not cannot be made to. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_BODIES_SIZE_BYTES, MAX_CLAIMS, MAX_MEMBERS } from "../base/limits.ts";
import { DISSENT_RULES, FLAW_RULES } from "../replica/proof-rules.ts";
import { TestCluster, testHasher, testVerifier } from "../replica/testing/cluster.ts";
import { Forge, type MessageOf } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import {
  decodeEvidence,
  type Evidence,
  encodeEvidence,
  isProven,
  readEvidence,
  withExhibit,
} from "./evidence.ts";
import { flawOfValue } from "./flaws.ts";
import { stopDataStatement, writeStatement } from "./statements.ts";
import { valueDigest } from "./value.ts";

const forge = new Forge(new TestCluster().membership);
const { membership } = forge;
const digest = new Uint8Array(32).fill(1);

function started(rules = FLAW_RULES): TestCluster {
  const cluster = new TestCluster();
  cluster.upgrade(rules);
  return cluster;
}

/** What the records of a member say to somebody who has nothing but the keys. */
function verdicts(cluster: TestCluster, member: number): string[] {
  return cluster.nodes[member]!.replica.cluster.convictions.records.map((record) => {
    const evidence = decodeEvidence(encodeEvidence(record.evidence));
    const { member, what } = readEvidence(evidence, membership);
    assert.ok(isProven(evidence, membership, { verifier: testVerifier, hasher: testHasher }));
    return `${member} ${what}`;
  });
}

function againstReport({ body, signature }: MessageOf<"stopData">, part: number): Evidence {
  const statement = stopDataStatement(membership.digest, body).slice();
  return withExhibit({ member: 2, statement, signature }, Uint8Array.of(part));
}

function refusalOf(cluster: TestCluster, evidence: Evidence): string | undefined {
  const id = cluster.submit(3, { type: "convict", evidence });
  cluster.run(30);
  return cluster.clusterResults.get(id)!.refusal;
}

for (const [flaw, encode] of Object.entries<(cid: number) => Uint8Array>({
  "bytes that are no value": () => Uint8Array.of(1, 2, 3),
  "a value of another instance": (cid) => forge.value([], { cid: cid + 1 }).encoded,
  "a value that repeats or skips bundles": (cid) =>
    forge.value([forge.bundle(1, 1), forge.bundle(1, 1)], { cid }).encoded,
  "a value of more bytes than one may have": (cid) => {
    const { reference } = forge.bundle(1, 1);
    return forge.value([], { cid, bundles: [{ ...reference, sizeBytes: MAX_BODIES_SIZE_BYTES + 1 }] })
      .encoded;
  },
})) {
  test(`one false PROPOSE to one member convicts the leader: ${flaw}`, () => {
    const cluster = started();
    const { regency, lastDecided } = cluster.nodes[0]!.replica;
    const leader = membership.leaderOf(regency);
    const cid = lastDecided + 1;
    const encoded = encode(cid);
    const value = { ...forge.value([], { cid }), encoded, digest: valueDigest(testHasher, encoded) };
    cluster.send(leader, (leader + 2) % 4, forge.propose(regency, value));
    cluster.run(50);
    // The leader itself knows nothing of it, and its own PROPOSE is a second lie.
    assert.equal(
      verdicts(cluster, (leader + 3) % 4)[0],
      `${leader} signed ${flaw} in instance ${cid}, regency ${regency}`,
    );
  });
}

for (const [flaw, report] of Object.entries({
  "a false certificate": { decided: forge.decision([0, 1], 1, 90, digest) },
  "a false claim": { claims: [forge.claim([0, 1], 1, 90, digest), forge.claim([0], 1, 91, digest)] },
  "votes that it cannot have given": { logged: [{ cid: 90, regency: 50, digest }] },
})) {
  test(`a member that reports ${flaw} is convicted`, () => {
    const cluster = started();
    // Member 1 leads it.
    cluster.send(3, 1, { type: "authority", authority: forge.authority(10, [0, 2, 3]) });
    cluster.send(3, 1, forge.stopData(3, 10, report));
    cluster.run(100);
    assert.deepEqual(verdicts(cluster, 0), [`3 reported ${flaw} for regency 10`]);
  });
}

test("no exhibit turns what a correct member signs against it", () => {
  const cluster = started();
  const sound = forge.stopData(2, 2, {
    decided: forge.decision([0, 1, 2], 1, 1, digest),
    claims: [forge.claim([0, 1], 1, 2, digest)],
  });
  for (const part of [0, 1, 2, 3, 255])
    assert.equal(refusalOf(cluster, againstReport(sound, part)), "badSignature");
  const ofAnother = forge.stopData(3, 2, { claims: [forge.claim([], 1, 2, digest)] });
  assert.equal(refusalOf(cluster, againstReport(ofAnother, 2)), "badSignature");
  const full = { ...forge.bundle(1, 1).reference, sizeBytes: MAX_BODIES_SIZE_BYTES };
  assert.equal(flawOfValue(forge.value([], { bundles: [full] }).encoded, 1), undefined);
  // Of a larger view before, and of an origin that has restarted.
  const value = forge.value([forge.bundle(6, 7), forge.bundle(6, 8), forge.bundle(6, 1, { incarnation: 2 })]);
  const statement = writeStatement(membership.digest, 1, 1, value.digest).slice();
  const vote = { member: 2, statement, signature: forge.write(2, 1, 1, value.digest).signature };
  assert.equal(refusalOf(cluster, withExhibit(vote, value.encoded)), "malformed");
  assert.equal(refusalOf(cluster, withExhibit(vote, value.encoded.subarray(1))), "badSignature");
  assert.deepEqual(verdicts(cluster, 0), []);
});

test("such a proof counts once all members know the rules for it", () => {
  const evidence = againstReport(forge.stopData(2, 2, { claims: [forge.claim([], 1, 2, digest)] }), 2);
  assert.equal(refusalOf(started(FLAW_RULES - 1), evidence), "malformed");
  assert.equal(refusalOf(started(), evidence), undefined);
});

test("more than f that sign their WRITEs wrongly cannot make a member sign a false claim", () => {
  const solo = new Solo({ self: 3 });
  const bundle = solo.forge.bundle(0, 1);
  const value = solo.forge.value([bundle]);
  const signature = new Uint8Array(64);
  solo.receive(0, bundle.message, { ...solo.forge.propose(1, value), signature });
  solo.receive(1, { ...solo.forge.write(1, 1, 1, value.digest), signature });
  solo.receive(0, { type: "authority", authority: solo.forge.authority(2, [0, 1, 2]) });
  assert.deepEqual(
    solo.traces.filter(({ kind }) => kind === "refused"),
    [{ kind: "refused", what: "a STOPDATA with a false claim" }],
  );
});

test("the longest report that can be read convicts, also when its regency is over", () => {
  const { signature, logged } = forge.loggedWrite(2, 1, 1, digest);
  const writes = new Array(MAX_MEMBERS).fill({ member: 2, signature, logged });
  const claims = new Array(MAX_CLAIMS).fill({ cid: 1, regency: 1, digest, writes });
  const decided = forge.decision(new Array(MAX_MEMBERS).fill(2), 1, 1, digest);
  const report = forge.stopData(2, 2, { decided, claims, logged: claims });
  const cluster = started(DISSENT_RULES);
  assert.ok(cluster.nodes[1]!.replica.regency > 2);
  cluster.send(2, 1, report);
  cluster.run(300);
  assert.deepEqual(verdicts(cluster, 0), ["2 reported votes that it cannot have given for regency 2"]);
  assert.equal(refusalOf(started(DISSENT_RULES - 1), againstReport(report, 0)), "malformed");
});

test("a liar does not get away by holding the rules back; an older version among the others is waited for", () => {
  const evidence = againstReport(forge.stopData(2, 2, { claims: [forge.claim([], 1, 2, digest)] }), 2);
  const cluster = new TestCluster();
  const upgrade = (member: number, rules: number) => {
    cluster.kill(member);
    cluster.rules[member] = rules;
    cluster.start(member);
    cluster.run(500);
  };
  for (const member of [0, 1, 3]) upgrade(member, member === 3 ? DISSENT_RULES - 1 : DISSENT_RULES);
  assert.equal(refusalOf(cluster, evidence), "malformed");
  upgrade(3, DISSENT_RULES);
  cluster.kill(2);
  cluster.run(500);
  assert.equal(refusalOf(cluster, evidence), undefined);
});

test("a false PROPOSE convicts also where it is for a ballot that nobody keeps", () => {
  for (const [regency, cid] of [
    [1, 99],
    [41, 1],
  ] as const) {
    const solo = new Solo();
    solo.receive(0, forge.propose(regency, forge.value([], { cid: cid + 1 }), { cid }));
    assert.ok(solo.sent.some(({ message }) => message.type === "proof"));
  }
});
