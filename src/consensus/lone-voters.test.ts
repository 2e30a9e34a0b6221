import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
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
