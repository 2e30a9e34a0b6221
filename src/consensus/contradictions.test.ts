/** Two statements under one name: both are in the fault, and whoever has the members' keys can check them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../base/codec.ts";
import { TestCluster, testHasher, testVerifier } from "../replica/testing/cluster.ts";
import { Solo } from "../replica/testing/solo.ts";
import { readEvidence } from "./evidence.ts";
import type { Fault, SignedStatement } from "./fault.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";

/** The faults that are noticed from here on. */
function faultsOf(solo: Solo, act: () => void): Fault[] {
  solo.forget();
  act();
  return solo.traces.flatMap((event) => (event.kind === "misbehaviour" ? [event] : []));
}

/** Whether the proof convicts the member, for somebody who was not there. */
function convicts(solo: Solo, member: number, { fault, proof }: Fault): boolean {
  const [first, second] = proof;
  if (fault !== "contradiction" || first === undefined || second === undefined) return false;
  const { publicKey } = solo.forge.membership.members[member]!;
  assert.notDeepEqual(first.statement, second.statement);
  return proof.every(({ statement, signature }) => testVerifier.verify(publicKey, statement, signature));
}

const [one, other] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array];

test("two votes of a kind in one ballot, two words for one decision, two bundles with one number", () => {
  const solo = new Solo({ self: 3 });
  const { forge } = solo;
  const pairs = [
    [forge.write(1, 1, 1, one), forge.write(1, 1, 1, other)],
    [forge.write(0, 1, 1, one), forge.loggedWrite(0, 1, 1, other)],
    [forge.accept(2, 1, 1, one), forge.accept(2, 1, 1, other)],
    [forge.decided(2, 1, one), forge.decided(2, 1, other)],
    [forge.bundle(2, 1).message, forge.bundle(2, 1, { content: "y" }).message],
  ] as const;
  const members = [1, 0, 2, 2, 2];
  for (const [i, [first, second]] of pairs.entries()) {
    const member = members[i]!;
    assert.deepEqual(
      faultsOf(solo, () => solo.receive(member, first, first)),
      [],
    );
    const faults = faultsOf(solo, () => solo.receive(member, second));
    assert.equal(faults.length, 1, second.type);
    assert.ok(convicts(solo, member, faults[0]!), second.type);
  }
});

/** Member 1, which leads regency 2, and got this vote of member 3 in regency 1. */
function leaderWith(vote: Message | undefined): Solo {
  const solo = new Solo({ self: 1 });
  if (vote !== undefined) solo.receive(3, vote);
  solo.receive(0, { type: "authority", authority: solo.forge.authority(2, [0, 2, 3]) });
  return solo;
}

test("a report that hides a vote, and one that differs from the one before", () => {
  const { forge } = new Solo();
  const claim = forge.claim([0, 3], 1, 1, one);
  const logged = { cid: 1, regency: 1, digest: one };
  const decided = forge.decision([0, 1, 2], 1, 1, one);
  const accept = forge.accept(3, 1, 1, one);
  const write = forge.loggedWrite(3, 1, 1, one);
  for (const [vote, report, isLie] of [
    [accept, {}, true],
    [accept, { claims: [claim] }, false],
    [accept, { decided }, false],
    [accept, { logged: [logged] }, true],
    [write, {}, true],
    [write, { logged: [logged] }, false],
    [write, { claims: [claim] }, true],
    // A plain WRITE is in no report.
    [forge.write(3, 1, 1, one), {}, false],
    [undefined, {}, false],
  ] as const) {
    const solo = leaderWith(vote);
    const stopData = forge.stopData(3, 2, report);
    const faults = faultsOf(solo, () => solo.receive(3, stopData, stopData));
    assert.equal(faults.length, isLie ? 1 : 0);
    if (!isLie) continue;
    assert.ok(convicts(solo, 3, faults[0]!));
    const [first, second] = faults[0]!.proof as [SignedStatement, SignedStatement];
    const { offence, what } = readEvidence({ member: 3, first, second }, forge.membership);
    assert.equal(offence, "hidden");
    assert.match(what, /^hid from regency 2 what it had (accepted|logged) in instance 1, regency 1$/);
    assert.throws(
      () => readEvidence({ member: 3, first: second, second: first }, forge.membership),
      DecodeError,
    );
  }
  const solo = leaderWith(undefined);
  solo.receive(3, forge.stopData(3, 2));
  const [fault] = faultsOf(solo, () => solo.receive(3, forge.stopData(3, 2, { logged: [logged] })));
  assert.ok(convicts(solo, 3, fault!));
});

test("a WRITE or DECIDED that comes after the decision is held against the one that was counted", () => {
  const solo = new Solo({ self: 3 });
  const { forge } = solo;
  const bundle = forge.bundle(0, 1);
  const value = forge.value([bundle]);
  solo.receive(0, bundle.message, forge.propose(1, value));
  solo.receive(1, forge.write(1, 1, 1, value.digest));
  solo.receive(2, forge.decided(2, 1, other));
  for (const member of [0, 1, 2]) solo.receive(member, forge.accept(member, 1, 1, value.digest));
  assert.equal(solo.replica.lastDecided, 1);
  assert.deepEqual(
    faultsOf(solo, () => solo.receive(1, forge.write(1, 1, 1, value.digest))),
    [],
  );
  const [fault] = faultsOf(solo, () => solo.receive(1, forge.write(1, 1, 1, other)));
  assert.ok(convicts(solo, 1, fault!));
  assert.ok(convicts(solo, 2, faultsOf(solo, () => solo.receive(2, forge.decided(2, 1, value.digest)))[0]!));
});

test("what the member did not sign convicts it of nothing but false signatures", () => {
  const solo = new Solo({ self: 3 });
  const { forge } = solo;
  solo.receive(1, forge.write(1, 1, 1, one));
  const unsigned = { ...forge.write(1, 1, 1, other), signature: new Uint8Array(64) };
  const [fault] = faultsOf(solo, () => solo.receive(1, unsigned));
  assert.equal(fault?.fault, "falseSignature");
  assert.deepEqual(fault.proof, []);
});

test("a second vote inside a claim or a certificate convicts; one that is made up harms nobody", () => {
  const { forge } = new Solo();
  const signature = new Uint8Array(64);
  const claim = forge.claim([0, 2, 3], 1, 1, other);
  const decision = forge.decision([3], 1, 1, other);
  const report = (writes = claim.writes) => forge.stopData(2, 2, { claims: [{ ...claim, writes }] });
  const run = (accepts = decision.accepts): Message => ({
    type: "decisions",
    first: 9,
    instances: [{ value: one, bundles: [] }],
    links: [],
    certificate: { ...decision, accepts },
  });
  for (const [vote, real, madeUp] of [
    [forge.write(3, 1, 1, one), report(), report(claim.writes.with(2, { ...claim.writes[2]!, signature }))],
    [forge.accept(3, 1, 1, one), run(), run([{ ...decision.accepts[0]!, signature }])],
  ] as const) {
    const [shown, fooled] = [leaderWith(vote), leaderWith(vote)];
    assert.ok(convicts(shown, 3, faultsOf(shown, () => shown.receive(2, real))[0]!));
    assert.deepEqual(
      faultsOf(fooled, () => fooled.receive(2, madeUp)),
      [],
    );
  }
});

test("a leader that gives one member another SYNC, sound or not, is convicted", () => {
  const { forge } = new Solo();
  for (const leftOut of [0, 1]) {
    const cluster = new TestCluster();
    cluster.run(100);
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (from !== 1 || to !== 3 || message.type !== "sync") return undefined;
      if (message.sync.authority.regency !== 2) return undefined;
      const reports = message.sync.collects.map(
        (each) => [each.member, { type: "stopData", ...each }] as const,
      );
      return [encodeMessage(forge.sync(message.sync.authority, reports.reverse().slice(leftOut)))];
    };
    cluster.handOver(0);
    cluster.run(50);
    const { records } = cluster.nodes[0]!.replica.cluster.convictions;
    assert.deepEqual(
      records.map(({ member, offence }) => [member, offence]),
      [[1, "sync"]],
    );
  }
});

test("a leader that gives each member another unsound SYNC is convicted", () => {
  const { forge } = new Solo();
  const cluster = new TestCluster();
  cluster.run(100);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 1 || message.type !== "sync" || message.sync.authority.regency !== 2) return undefined;
    return [encodeMessage(forge.sync(message.sync.authority, new Array(to).fill([1, forge.stopData(1, 2)])))];
  };
  cluster.handOver(0);
  cluster.run(500);
  const { records } = cluster.nodes[0]!.replica.cluster.convictions;
  assert.deepEqual(
    records.map(({ member, offence }) => [member, offence]),
    [[1, "sync"]],
  );
});

/** A SYNC that has the authority of these members, and their reports. */
function syncOf({ forge }: Solo, regency: number, members: readonly number[]): Message {
  const reports = members.map((member) => [member, forge.stopData(member, regency)] as const);
  return forge.sync(forge.authority(regency, members), reports);
}

test("two SYNCs convict also where their regency is far ahead, or long over", () => {
  for (const [now, regency, first] of [
    [3, 42, [0, 1, 2]],
    [3, 42, []],
    [43, 2, [0, 1, 2]],
  ] as const) {
    const solo = new Solo({ self: 3 });
    solo.receive(0, { type: "authority", authority: solo.forge.authority(now, [0, 1, 2]) });
    solo.receive(1, syncOf(solo, 38, []), syncOf(solo, regency, first));
    const [fault] = faultsOf(solo, () => solo.receive(1, syncOf(solo, regency, [0])));
    assert.ok(fault !== undefined && convicts(solo, 1, fault), `regency ${regency}`);
  }
});

test("SYNCs for other turns neither have one forgotten, nor are they all passed on", () => {
  const solo = new Solo({ self: 3 });
  solo.receive(1, syncOf(solo, 2, [0, 1, 2]));
  solo.receive(0, { type: "authority", authority: solo.forge.authority(3, [0, 1, 2]) });
  for (let turn = 1; turn < 50; turn++) solo.receive(1, syncOf(solo, 2 + 4 * turn, []));
  const { forge } = solo;
  const huge = { body: new Uint8Array(1 << 20), signature: new Uint8Array(64) };
  solo.receive(2, forge.sync(forge.authority(3, [0, 1, 2]), [[0, { type: "stopData", ...huge }]]));
  assert.deepEqual(
    solo.said("sync").map(({ sync }) => sync.authority.regency),
    [2],
  );
  const [fault] = faultsOf(solo, () => solo.receive(1, syncOf(solo, 2, [])));
  assert.ok(fault !== undefined && convicts(solo, 1, fault));
  // Not all are kept.
  const [far] = faultsOf(solo, () => solo.receive(1, syncOf(solo, 2 + 4 * 30, [0])));
  assert.equal(far?.fault, "unsound");
  const signedHash = far.proof[0]!.statement.subarray(-32);
  assert.deepEqual(testHasher.hash(far.exhibit!), signedHash, "it has what the leader signed the hash of");
});

test("a SYNC again, and one that its leader did not sign, are nothing against the leader", () => {
  const solo = new Solo({ self: 3 });
  const sync = syncOf(solo, 2, [0, 1, 2]);
  const madeUp = solo.forge.sync(solo.forge.authority(2, [0, 1, 2]), []);
  const unsigned = { ...madeUp, sync: { ...madeUp.sync, signature: new Uint8Array(64) } };
  solo.receive(2, unsigned, sync, sync, unsigned);
  assert.deepEqual(solo.complaints, new Array(2).fill("2: SYNC that the leader did not sign"));
  assert.equal(solo.replica.leader, 1);
});

test("copies of a late report cost nothing; who sends two in turn pays for the search among its votes", () => {
  const solo = new Solo({ self: 3 });
  solo.receive(2, syncOf(solo, 3, [0, 1, 2]));
  const [older, newer] = [solo.forge.stopData(0, 1), solo.forge.stopData(0, 2)];
  for (let i = 0; i < 200; i++) solo.receive(0, newer);
  assert.equal(solo.complaints.join(), "");
  for (let i = 0; i < 100; i++) solo.receive(0, older, newer);
  assert.deepEqual(solo.complaints, ["0: causes too much work"]);
});

test("a report that comes early, or to a follower, is compared as any other", () => {
  const { forge } = new Solo();
  const other = forge.stopData(2, 2, { logged: [{ cid: 1, regency: 1, digest: one }] });
  const [report, accept] = [forge.stopData(2, 2), forge.accept(2, 1, 1, one)];
  const authority = { type: "authority", authority: forge.authority(2, [0, 1, 2]) } as const;
  for (const messages of [
    [report, other],
    [report, authority, other],
    [authority, report, other],
    [accept, report],
    [report, accept],
    // One for a far regency, which hides nothing, does not take the place of the present one.
    [forge.stopData(2, 99, { claims: [forge.claim([0, 1, 2], 1, 1, one)] }), authority, report, accept],
  ]) {
    const solo = new Solo({ self: 3 });
    const faults = faultsOf(solo, () => solo.receive(2, ...messages));
    assert.equal(faults.length, 1);
    assert.ok(convicts(solo, 2, faults[0]!));
  }
});
