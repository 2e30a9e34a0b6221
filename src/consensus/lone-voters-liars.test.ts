/** What liars can do with votes that they take back, for they never signed them, and with the bodies of a proposal that is shown. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster, testHasher } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { encodeValue, valueDigest } from "./value.ts";
import { WorkBudget } from "./work-budget.ts";

const LEADER = 0;
const VICTIM = 1;

function start(n: number) {
  const cluster = new TestCluster(n, { certifyInstances: 32, keptCheckpoints: 4 });
  const agenda = new Agenda(cluster);
  agenda.run(300);
  const coreOf = (member: number) => cluster.nodes[member]!.replica.seat as Core;
  return { cluster, agenda, coreOf, forge: new Forge(cluster.membership) };
}

/** A WRITE in the first regency that nobody has signed. Two with different marks take each other out. */
function unsigned(cid: number, value: Uint8Array, mark: number) {
  const [digest, signature] = [valueDigest(testHasher, value), new Uint8Array(64).fill(mark)];
  return { type: "write", regency: 1, cid, digest, signature, logged: undefined } as const;
}

test("values that a liar offers for one unsigned WRITE of the leader after the other are not kept", () => {
  const { cluster, agenda, coreOf } = start(7);
  const { instance } = coreOf(VICTIM);
  const { cid } = instance;
  for (let timestampMs = 1; timestampMs <= 50; timestampMs++) {
    const value = encodeValue({ cid, previousDigest: new Uint8Array(32), timestampMs, bundles: [] }).slice();
    cluster.send(6, VICTIM, { type: "value", cid, value });
    for (const _ of [1, 2]) cluster.send(LEADER, VICTIM, unsigned(cid, value, 1));
    agenda.run(5);
  }
  assert.equal(instance.values.size, 0);
});

test("a liar that takes its vote back does not have the time of an old proposal held against a correct leader", () => {
  const LIAR = 3;
  const { cluster, agenda, coreOf } = start(4);
  const seen: { from: number; message: Message }[] = [];
  cluster.drop = (from, to, bytes) => {
    const message = decodeMessage(bytes.slice());
    if (to === LIAR || (from === LIAR && to === LEADER)) seen.push({ from, message });
    return to === VICTIM && message.type === "decisions";
  };
  const write = (count: number, pauseMs: number) => {
    for (let i = 0; i < count; i++) {
      cluster.submit(2, put("key", "x"));
      agenda.run(pauseMs);
    }
  };
  write(20, 11);
  agenda.run(200);
  cluster.kill(VICTIM);
  seen.length = 0;
  write(10, 300);
  cluster.start(VICTIM);
  agenda.run(2);
  const victim = coreOf(VICTIM);
  const bodies = seen.flatMap(({ message }) => (message.type === "bundle" ? [message] : []));
  const proposals = seen.flatMap(({ message }) => (message.type === "propose" ? [message] : []));
  // It may not vote in its first instance, so the liar shows it how that ended.
  const first = proposals[0]!;
  for (const { from: member, message } of seen) {
    if (message.type !== "accept" || message.cid !== first.cid) continue;
    cluster.send(LIAR, VICTIM, { type: "shown", votes: [{ member, vote: encodeMessage(message).slice() }] });
  }
  cluster.send(LIAR, VICTIM, { type: "value", cid: first.cid, value: first.value });
  cluster.send(LIAR, VICTIM, bodies[0]!);
  agenda.run(2);
  const { cid, value, signature } = proposals[1]!;
  assert.equal(victim.instance.cid, cid);
  const vote = encodeMessage({ ...unsigned(cid, value, 0), signature }).slice();
  cluster.send(LIAR, VICTIM, { type: "value", cid, value });
  cluster.send(LIAR, VICTIM, unsigned(cid, value, 1));
  cluster.send(LIAR, VICTIM, { type: "shown", votes: [{ member: LEADER, vote }] });
  agenda.run(2);
  assert.ok(victim.instance.find(1)?.proposal !== undefined);
  cluster.send(LIAR, VICTIM, unsigned(cid, value, 2));
  cluster.send(LIAR, VICTIM, bodies[1]!);
  agenda.run(150);
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "stop"),
    [],
  );
});

test("a follower that alone has the PROPOSE does not pay for the liar's bundles that the others fetch from it", (context) => {
  const LIAR = 6;
  const { cluster, agenda, forge } = start(7);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from === LIAR || to === LIAR) return [];
    if (from !== LEADER) return undefined;
    if (message.type === "heartbeat") return [encodeMessage({ ...message, held: [] })];
    return to !== VICTIM && ["propose", "write", "bundle"].includes(message.type) ? [] : undefined;
  };
  const charged = context.mock.method(WorkBudget.prototype, "charge");
  const BUNDLES = 160;
  for (let seq = 1; seq <= BUNDLES; seq++) {
    const { message } = forge.bundle(LIAR, seq);
    for (const to of [VICTIM, LEADER]) cluster.send(LIAR, to, message);
    if (seq % 8 === 0) agenda.run(30);
  }
  assert.ok((cluster.nodes[2]!.replica.seat as Core).table.isPast(LIAR, 1, BUNDLES));
  const units = charged.mock.calls.reduce(
    (sum, { arguments: [peer, units] }) => sum + (peer === VICTIM ? units : 0),
    0,
  );
  assert.ok(units < BUNDLES / 2, `${units} units for ${BUNDLES} bundles`);
});

/** What the victim gets in the place of a message of the leader. The others get theirs late. */
const UNSIGNED: Record<string, (message: Message) => Message[]> = {
  "its PROPOSE, and takes that vote back": (message) => {
    if (message.type !== "propose") return message.type === "write" ? [] : [message];
    const { cid, value } = message;
    return [{ ...message, signature: unsigned(cid, value, 1).signature }, unsigned(cid, value, 2)];
  },
  "a bundle of its own": (message) =>
    message.type === "bundle" ? [{ ...message, bundle: message.bundle.slice().fill(1, -64) }] : [message],
};

for (const [what, forVictim] of Object.entries(UNSIGNED)) {
  test(`a leader that gives one follower alone what it has not signed is replaced: ${what}`, () => {
    const { cluster, agenda } = start(7);
    let hasProposed = false;
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes.slice());
      if (from !== LEADER) return undefined;
      if (message.type === "heartbeat") return [encodeMessage({ ...message, held: [] })];
      if (!["propose", "write", "bundle"].includes(message.type)) return undefined;
      agenda.after(1_800, () => cluster.send(from, to, bytes));
      if (to !== VICTIM || (message.type === "propose" && hasProposed)) return [];
      hasProposed ||= message.type === "propose";
      return forVictim(message).map((changed) => encodeMessage(changed).slice());
    };
    cluster.submit(LEADER, put("own", "x"));
    agenda.run(1);
    const id = cluster.submit(VICTIM, put("key", "x"));
    agenda.run(1_000);
    assert.ok(cluster.results.has(id) && cluster.nodes[VICTIM]!.replica.regency > 1);
  });
}

test("a vote that makes more than f, and is taken back, has the others follow all the same", () => {
  const LIAR = 6;
  const { cluster, agenda } = start(7);
  cluster.alter = (from, to, bytes) => {
    if (from === LIAR) return [];
    if (from !== LEADER) return undefined;
    const message = decodeMessage(bytes.slice());
    if (message.type === "heartbeat") return [encodeMessage({ ...message, held: [] })];
    if (message.type === "bundle" && to === VICTIM)
      return UNSIGNED["a bundle of its own"]!(message).map(encodeMessage);
    if (message.type !== "propose") return [];
    if (to === VICTIM || to === LIAR) return undefined;
    const { cid, value, signature } = message;
    agenda.after(2, () => {
      for (const mark of [1, 2]) cluster.send(LIAR, to, unsigned(cid, value, mark));
    });
    return [encodeMessage({ ...unsigned(cid, value, 0), signature })];
  };
  cluster.submit(LEADER, put("own", "x"));
  agenda.run(1);
  const id = cluster.submit(5, put("key", "x"));
  agenda.run(300);
  assert.ok(cluster.results.has(id));
});
