import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster, testHasher } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { valueDigest } from "./value.ts";
import { WorkBudget } from "./work-budget.ts";

const LEADER = 0;
const VICTIM = 1;
const HELD_MS = 1_800;

/** A cluster whose leader gives its PROPOSE, changed by `forVictim`, to one follower at once, and to the others late. */
function earlyToOne(n: number, forVictim = (message: Message) => message) {
  const cluster = new TestCluster(n, { certifyInstances: 32 });
  const agenda = new Agenda(cluster);
  agenda.run(300);
  const attack = () => {
    cluster.alter = (from, to, bytes) => {
      if (from !== LEADER) return undefined;
      const message = decodeMessage(bytes);
      if (message.type === "heartbeat") return [encodeMessage({ ...message, held: [] })];
      if (message.type !== "propose" && message.type !== "write") return undefined;
      if (to === VICTIM) return [encodeMessage(forVictim(message))];
      agenda.after(HELD_MS, () => cluster.send(from, to, bytes));
      return [];
    };
  };
  /** How many each client gets done in a second, one after the other. */
  const rates = (...clients: (() => number)[]): number[] => {
    const waiting = clients.map((ask) => ask());
    const counts = clients.map(() => 0);
    for (let ms = 0; ms < 1_000; ms++) {
      agenda.run(1);
      for (const [i, ask] of clients.entries()) {
        if (!cluster.results.has(waiting[i]!)) continue;
        counts[i]!++;
        waiting[i] = ask();
      }
    }
    return counts;
  };
  const writerAt = (member: number) => () => cluster.submit(member, put("key", "x"));
  return { cluster, agenda, attack, rates, writerAt };
}

function blamed({ traces }: TestCluster): number[] {
  return [...new Set(traces.flatMap(({ event }) => (event.kind === "misbehaviour" ? [event.member] : [])))];
}

// Four steps become five. Of seven, more have to follow before there is a quorum, which is one more.
for (const [n, laterShare] of [
  [4, 0.75],
  [7, 0.6],
] as const) {
  test(`a follower of ${n} that alone gets each PROPOSE in time keeps most of its writes`, () => {
    const { cluster, attack, rates, writerAt } = earlyToOne(n);
    const [calm] = rates(writerAt(VICTIM));
    attack();
    // At first the others wait a moment, as for any message that is late.
    const [first, later] = [0, 1].map(() => rates(writerAt(VICTIM))[0]!);
    assert.ok(
      first! > 0.5 * calm! && later! > laterShare * calm!,
      `${first} and ${later} puts instead of ${calm}`,
    );
    assert.deepEqual(blamed(cluster), []);
  });
}

test("reads do not wait for an instance of the leader's own that one follower alone has voted for", () => {
  const { cluster, attack, rates, writerAt } = earlyToOne(4);
  const read = () => cluster.fence(2);
  const [calm] = rates(read, writerAt(LEADER));
  attack();
  const [attacked] = rates(read, writerAt(LEADER));
  assert.ok(attacked! > 0.65 * calm!, `${attacked} reads instead of ${calm}`);
});

test("a leader that does not sign what it gives that follower is replaced, and the follower is not blamed", () => {
  const { cluster, agenda, attack, rates, writerAt } = earlyToOne(4, (message) =>
    "signature" in message ? { ...message, signature: new Uint8Array(64) } : message,
  );
  attack();
  for (let second = 0; second < 3; second++) rates(writerAt(VICTIM));
  agenda.run(100);
  assert.ok(cluster.nodes[VICTIM]!.replica.regency > 1);
  assert.deepEqual(blamed(cluster), [LEADER]);
});

test("to show the leader's WRITE in each instance costs a follower nothing of its budget, and to show it again does", () => {
  const { cluster, agenda, attack, rates, writerAt } = earlyToOne(4);
  attack();
  const alter = cluster.alter!;
  let shown: Uint8Array | undefined;
  cluster.alter = (from, to, bytes) => {
    if (from === VICTIM && to === 2 && decodeMessage(bytes).type === "shown") shown = bytes;
    return alter(from, to, bytes);
  };
  const charged = test.mock.method(WorkBudget.prototype, "charge");
  const unitsOfVictim = () =>
    charged.mock.calls.reduce((sum, { arguments: [peer, units] }) => sum + (peer === VICTIM ? units : 0), 0);
  const [writes] = rates(writerAt(VICTIM));
  agenda.run(50);
  const before = unitsOfVictim();
  assert.ok(before < writes! / 4, `${before} units for ${writes} instances`);
  for (let i = 0; i < 10; i++) cluster.send(VICTIM, 2, shown!);
  agenda.run(5);
  assert.ok(unitsOfVictim() >= before + 10);
  charged.mock.restore();
});

test("under a correct leader nobody asks, and a WRITE out of the blue has only its sender asked, and seldom", () => {
  const { cluster, agenda, rates, writerAt } = earlyToOne(4);
  const asked: number[] = [];
  let write: Extract<Message, { type: "write" }> | undefined;
  cluster.drop = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type === "valueRequest" || message.type === "shown") asked.push(to);
    if (message.type === "write" && from === 3) write = message;
    return false;
  };
  rates(writerAt(VICTIM), writerAt(2));
  agenda.run(50);
  assert.deepEqual([...asked], []);
  cluster.send(3, 2, encodeMessage({ ...write!, cid: write!.cid + 1, logged: undefined }));
  agenda.run(1_000);
  assert.deepEqual(new Set(asked), new Set([3]));
  assert.ok(asked.length <= 5, `${asked.length} questions`);
});

/** What a liar, the last member, can show of each proposal that it was given from now on, by instance. */
function savedProposals(cluster: TestCluster): Map<number, { value: Message; shown: Message }> {
  const saved = new Map<number, { value: Message; shown: Message }>();
  cluster.drop = (_, to, bytes) => {
    const message = decodeMessage(bytes.slice());
    if (to !== 3 || message.type !== "propose") return false;
    const { cid, regency, value, signature } = message;
    const digest = valueDigest(testHasher, value);
    const vote = encodeMessage({ type: "write", regency, cid, digest, signature, logged: undefined }).slice();
    saved.set(cid, {
      value: { type: "value", cid, value },
      shown: { type: "shown", votes: [{ member: LEADER, vote }] },
    });
    return false;
  };
  return saved;
}

test("old WRITEs of the leader that a liar has saved up are paid for", (context) => {
  const { cluster, agenda, rates, writerAt } = earlyToOne(4);
  const saved = savedProposals(cluster);
  rates(writerAt(VICTIM));
  agenda.run(50);
  const charged = context.mock.method(WorkBudget.prototype, "charge");
  for (const { shown } of saved.values()) cluster.send(3, 2, shown);
  agenda.run(2);
  const units = charged.mock.calls.reduce(
    (sum, call) => sum + (call.arguments[0] === 3 ? call.arguments[1] : 0),
    0,
  );
  assert.ok(saved.size > 100 && units > saved.size - 20, `${units} units for ${saved.size}`);
});

test("a member that is behind takes no proposal that it is shown, for it would hold the time of an old proposal against the leader", () => {
  const { cluster, agenda, rates, writerAt } = earlyToOne(4);
  const saved = savedProposals(cluster);
  rates(writerAt(2));
  agenda.run(200);
  cluster.kill(VICTIM);
  for (let second = 0; second < 3; second++) rates(writerAt(2));
  // It hears how far the others are, and is slow to get what it lacks.
  cluster.drop = (_, to, bytes) => to === VICTIM && decodeMessage(bytes).type === "decisions";
  cluster.start(VICTIM);
  const core = cluster.nodes[VICTIM]!.replica.seat as Core;
  agenda.run(10);
  const { value, shown } = saved.get(core.instance.cid)!;
  for (const message of [value, shown]) cluster.send(3, VICTIM, message);
  agenda.run(300);
  assert.equal(core.instance.find(1)?.writes.votes[LEADER]?.vote.member, LEADER);
  assert.equal(core.instance.find(1)!.proposal, undefined);
});

test("bytes that are offered for the leader's WRITE and are no value are looked at once", () => {
  const { cluster, agenda } = earlyToOne(4);
  const { instance } = cluster.nodes[2]!.replica.seat as Core;
  const value = Uint8Array.of(1, 2, 3);
  cluster.send(3, 2, { type: "value", cid: instance.cid, value });
  agenda.run(2);
  assert.equal(instance.offered.size, 1);
  cluster.send(
    LEADER,
    2,
    new Forge(cluster.membership).write(LEADER, 1, instance.cid, valueDigest(testHasher, value)),
  );
  agenda.run(2);
  assert.equal(instance.offered.size, 0);
});

test("a leader answers for a body that it keeps from all, and then gives its victim in a run of decisions", () => {
  const { cluster, agenda, writerAt } = earlyToOne(4);
  const victim = cluster.nodes[VICTIM]!.replica.seat as Core;
  const heldMs = 500;
  const dueAtMs = cluster.now + heldMs;
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (to === VICTIM) return type === "bundle" ? [] : undefined;
    if (from !== LEADER || type === "heartbeat" || cluster.now >= dueAtMs) return undefined;
    agenda.after(dueAtMs - cluster.now, () => cluster.send(from, to, bytes));
    return [];
  };
  const { cid } = victim.instance;
  writerAt(LEADER)();
  while (victim.lastDecided < cid) agenda.run(1);
  assert.ok(victim.watch.heldBackMs >= heldMs, `${victim.watch.heldBackMs} ms`);
});

test("a correct leader is not blamed where what a near follower shows overtakes its bundles", () => {
  const { cluster, agenda, rates, writerAt } = earlyToOne(7);
  cluster.alter = (from, to, bytes) => {
    if (from !== LEADER || to === VICTIM) return undefined;
    agenda.after(10, () => cluster.send(from, to, bytes));
    return [];
  };
  const [writes] = rates(writerAt(LEADER));
  // Over the leader's own links it would be 70.
  assert.ok(writes! > 100, `${writes} puts`);
  const heldBackMs = cluster.nodes.map(({ replica }) => (replica.seat as Core).watch.heldBackMs);
  assert.ok(Math.max(...heldBackMs) < 50, `${heldBackMs}`);
});
