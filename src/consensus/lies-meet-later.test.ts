/** Lies behind decoys, and lies whose halves come in another order or at other times. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster, testVerifier } from "../replica/testing/cluster.ts";
import { Solo } from "../replica/testing/solo.ts";
import type { Fault } from "./fault.ts";
import { decodeMessage, type Message } from "./messages.ts";

const { forge } = new Solo();
const digest = (byte: number) => new Uint8Array(32).fill(byte);
const unsigned = <T extends Message>(message: T): T => ({ ...message, signature: new Uint8Array(64) });
const proposal = (i: number, cid = 1, regency = 1) =>
  forge.propose(regency, forge.value([], { cid, timestampMs: forge.value([]).value.timestampMs + i }));
const regency = (r: number): Message => ({ type: "authority", authority: forge.authority(r, [0, 2, 3]) });

const faultsOf = (solo: Solo): Fault[] =>
  solo.traces.flatMap((event) => (event.kind === "misbehaviour" ? [event] : []));
const caught = (solo: Solo) => [
  ...new Set(faultsOf(solo).flatMap(({ fault, member }) => (fault === "contradiction" ? [member] : []))),
];

/** Whom member 1, which leads regency 2, has a proof against when it has got these. */
function caughtBy(...got: readonly (readonly [from: number, ...Message[]])[]): number[] {
  const solo = new Solo({ self: 1 });
  for (const [from, ...messages] of got) solo.receive(from, ...messages);
  return caught(solo);
}

for (const [kind, make] of Object.entries<(i: number) => Message>({
  WRITE: (i) => forge.write(0, 1, 1, digest(i)),
  "logged WRITE": (i) => forge.loggedWrite(0, 1, 1, digest(i)),
  ACCEPT: (i) => forge.accept(0, 1, 1, digest(i)),
  DECIDED: (i) => forge.decided(0, 1, digest(i)),
  PROPOSE: (i) => proposal(i),
})) {
  test(`no unsigned ${kind} shields two signed ones`, () => {
    for (const decoy of [1, 2, 3]) {
      assert.deepEqual(caughtBy([0, unsigned(make(decoy)), make(1), make(2)]), [0], `${decoy} first`);
      assert.deepEqual(caughtBy([0, make(1), unsigned(make(decoy)), make(2)]), [0], `${decoy} between`);
      assert.deepEqual(caughtBy([0, unsigned(make(decoy)), make(1), make(1)]), []);
    }
  });
}

test("nor does a WRITE of the other sort, or the true signature under another report", () => {
  const [plain, logged] = [forge.write(0, 1, 1, digest(1)), forge.loggedWrite(0, 1, 1, digest(1))];
  const second = forge.write(0, 1, 1, digest(2));
  assert.deepEqual(caughtBy([0, unsigned(plain), logged, second]), [0]);
  assert.deepEqual(caughtBy([0, unsigned(logged), plain, second]), [0]);
  assert.deepEqual(caughtBy([0, logged, unsigned(plain), second]), [0]);
  const accept = forge.accept(0, 1, 1, digest(1));
  const decoy = { ...accept, executionHash: digest(9) };
  assert.deepEqual(caughtBy([0, decoy, accept, forge.accept(0, 1, 1, digest(2))]), [0]);
});

test("nor does an unsigned bundle", () => {
  const bundle = (content: string, signer = 0) => forge.bundle(0, 1, { content, signer }).message;
  for (const decoy of ["a", "c"])
    assert.deepEqual(caughtBy([0, bundle(decoy, 2), bundle("a"), bundle("b")]), [0], decoy);
});

test("who repeats a vote with other signatures pays for the checks", () => {
  const cluster = new TestCluster();
  const accept = forge.accept(3, 1, 1, digest(1));
  cluster.send(3, 0, accept);
  for (let i = 0; i < 9_000; i++) cluster.send(3, 0, unsigned(accept));
  cluster.run(1);
  assert.ok(cluster.nodes[0]!.replica.overview().members[3]!.refusedWork > 0);
});

test("two votes that both come long after the decision convict", () => {
  const cluster = new TestCluster();
  cluster.drop = (from, _, bytes) => from === 3 && decodeMessage(bytes).type === "accept";
  for (let i = 0; i < 10; i++) {
    cluster.submit(1, put("k", `${i}`));
    cluster.run(30);
  }
  cluster.drop = (_, __, bytes) => decodeMessage(bytes).type === "shown";
  for (const [cid, i] of [
    [1, 1],
    [2, 1],
    [1, 2],
  ] as const)
    cluster.send(3, 1, forge.accept(3, 1, cid, digest(i)));
  cluster.run(100);
  assert.deepEqual([...cluster.nodes[0]!.replica.cluster.convictions.shutOut], [3]);
});

test("a vote that comes after the report that hides it", () => {
  const claims = [forge.claim([0, 3], 1, 1, digest(1))];
  const accept = forge.accept(3, 1, 1, digest(1));
  for (const vote of [accept, forge.loggedWrite(3, 1, 1, digest(1))])
    assert.deepEqual(caughtBy([0, regency(2)], [3, forge.stopData(3, 2), unsigned(vote), vote]), [3]);
  const ofNow = forge.accept(3, 2, 1, digest(1));
  assert.deepEqual(caughtBy([0, regency(2)], [3, forge.stopData(3, 2, { claims }), accept, ofNow]), []);
});

test("a newer vote does not mask the one that a report hides, nor does an instance to come", () => {
  const hidden = forge.accept(3, 1, 1, digest(1));
  for (const mask of [forge.accept(3, 3, 1, digest(1)), unsigned(forge.accept(3, 2, 1, digest(1)))])
    assert.deepEqual(caughtBy([3, hidden, mask], [0, regency(4)], [3, forge.stopData(3, 3)]), [3]);
  const ahead = forge.accept(3, 1, 2, digest(1));
  assert.deepEqual(caughtBy([3, ahead], [0, regency(2)], [3, forge.stopData(3, 2)]), [3]);
});

test("a second report meets the first when their regency is over", () => {
  const other = forge.stopData(3, 2, { logged: [{ cid: 1, regency: 1, digest: digest(1) }] });
  assert.deepEqual(caughtBy([0, regency(2)], [3, forge.stopData(3, 2)], [0, regency(3)], [3, other]), [3]);
});

test("a second PROPOSE after the leader change, or after the decision", () => {
  assert.deepEqual(caughtBy([0, proposal(0), regency(2), proposal(1)]), [0]);
  assert.deepEqual(caughtBy([0, proposal(0), regency(2), proposal(0)]), []);
  const solo = new Solo({ self: 1 });
  const value = forge.value([]);
  solo.receive(0, forge.propose(1, value));
  for (const member of [0, 2, 3]) solo.receive(member, forge.accept(member, 1, 1, value.digest));
  assert.equal(solo.replica.lastDecided, 1);
  solo.receive(0, forge.propose(1, value));
  assert.deepEqual(faultsOf(solo), []);
  solo.receive(0, proposal(1));
  assert.deepEqual(caught(solo), [0]);
});

test("a second vote in the certificate of a report, or behind one that is made up", () => {
  const decided = forge.decision([0, 2, 3], 1, 1, digest(2));
  const given = (member: number) => [member, forge.accept(member, 1, 1, digest(1))] as const;
  assert.deepEqual(caughtBy(given(3), [0, regency(2)], [2, forge.stopData(2, 2, { decided })]), [3]);
  const run = (accepts: typeof decided.accepts): Message => ({
    type: "decisions",
    first: 9,
    instances: [{ value: digest(1), bundles: [] }],
    links: [],
    certificate: { ...decided, accepts },
  });
  const madeUp = { ...decided.accepts[0]!, signature: new Uint8Array(64) };
  assert.deepEqual(caughtBy(given(0), given(3), [2, run(decided.accepts.with(0, madeUp))]), [3]);
  const known = { ...forge.decided(3, 1, digest(2)), member: 3, late: true };
  assert.deepEqual(caughtBy([3, forge.decided(3, 1, digest(1))], [2, run([known])]), [3]);
});

test("unsigned votes do not keep a signed one from being shown", () => {
  const solo = new Solo({ self: 1 });
  solo.receive(0, proposal(0));
  const write = forge.write(3, 1, 1, digest(1));
  solo.receive(3, unsigned(write), unsigned(write), forge.accept(3, 1, 1, digest(1)));
  assert.ok(solo.sent.some(({ message }) => message.type === "shown"));
});

test("what convicts nobody is told with its signed statement all the same", () => {
  const bundle = forge.bundle(0, 1);
  const misnamed = { ...bundle, reference: { ...bundle.reference, sizeBytes: 1 } };
  const reports = [0, 1, 2].map((member) => [member, forge.stopData(member, 2)] as const);
  for (const [from, ...messages] of [
    [
      1,
      { ...proposal(0, 1, 2), regency: 1, signature: forge.write(1, 1, 1, forge.value([]).digest).signature },
    ],
    [0, bundle.message, forge.propose(1, forge.value([misnamed]))],
    [1, forge.sync(forge.authority(2, [0]), reports)],
    [1, forge.sync(forge.authority(2, [0, 1, 2]), reports.slice(1))],
  ] as const) {
    const solo = new Solo({ self: 3 });
    solo.receive(from, ...messages);
    const [{ what, proof }] = faultsOf(solo) as [Fault];
    const { publicKey } = forge.membership.members[from]!;
    assert.ok(proof[0] && testVerifier.verify(publicKey, proof[0].statement, proof[0].signature), what);
  }
});
