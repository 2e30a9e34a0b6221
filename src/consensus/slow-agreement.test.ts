/** A leader that proposes at once and sees to it that agreement takes nearly as long as the others are patient. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge, WALL_START_MS } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { decodeValue } from "./value.ts";

const VOTES = ["write", "accept", "decided", "decisions"];
const LEADER = 0;
const VICTIM = 3;

/**
 * How long puts of honest clients take, one after another (those of the leader's own clients until it is convicted), while the leader gives its votes when patience is about to end. What
 * else it says to one member is altered.
 */
function waits(alter: (forge: Forge, message: Message) => readonly Message[] | undefined): number[] {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  let late: { readonly atMs: number; readonly to: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    if (from !== LEADER) return undefined;
    const message = decodeMessage(bytes);
    if (VOTES.includes(message.type)) {
      late.push({ atMs: cluster.now + 1_800, to, bytes });
      return [];
    }
    return to === VICTIM ? alter(forge, message)?.map((other) => encodeMessage(other)) : undefined;
  };
  return Array.from({ length: 12 }, (_, i) => {
    const id = cluster.submit(1, put("key", `${i}`));
    const others = cluster.submit(LEADER, put("other", `${i}`));
    const since = cluster.now;
    const isConvicted = () => cluster.nodes[1]!.replica.cluster.convictions.records.length > 0;
    while (!cluster.results.has(id) || !(cluster.results.has(others) || isConvicted())) {
      assert.ok(cluster.now - since < 60_000, `put ${i} is not done`);
      const due = late.filter(({ atMs }) => atMs <= cluster.now);
      late = late.filter(({ atMs }) => atMs > cluster.now);
      for (const { to, bytes } of due) cluster.send(LEADER, to, bytes);
      cluster.run(1);
    }
    return cluster.now - since;
  });
}

test("a leader that gives one member another value is replaced at once", () => {
  const waited = waits((forge, message) => {
    if (message.type !== "propose") return undefined;
    const value = decodeValue(message.value);
    return [
      forge.propose(message.regency, forge.value([], { ...value, timestampMs: value.timestampMs + 1 })),
    ];
  });
  assert.ok(Math.max(...waited) < 100, `${waited}`);
});

test("a leader that keeps its own bundles from one member makes nobody wait for long", () => {
  const waited = waits((_, message) => (message.type === "bundle" ? [] : undefined));
  assert.ok(Math.max(...waited.slice(4)) < 20, `${waited}`);
});

test("a time that some clocks allow and others do not keeps nobody from voting with the others", () => {
  const solo = new Solo({ self: 3 });
  const { forge } = solo;
  const value = forge.value([], { timestampMs: WALL_START_MS + 1_000 + DEFAULT_OPTIONS.clockBoundMs + 1 });
  solo.receive(LEADER, forge.propose(1, value));
  assert.equal(solo.said("write").length, 0);
  solo.receive(1, forge.write(1, 1, 1, value.digest));
  assert.equal(solo.said("write").length, 1);
});

test("a leader whose logged WRITE is late in each fast instance is not allowed more time for its proposals by that", () => {
  const agreementMsWith = (lateMs: number) => {
    const cluster = new TestCluster(4, { certifyInstances: 32 });
    const agenda = new Agenda(cluster);
    cluster.alter = (from, to, bytes) => {
      if (from !== LEADER || decodeMessage(bytes).type !== "write") return undefined;
      agenda.after(lateMs, () => cluster.send(from, to, bytes));
      return [];
    };
    agenda.run(300);
    for (let i = 0; i < 100; i++) {
      cluster.submit(1, put("key", "v"));
      agenda.run(12);
    }
    return (cluster.nodes[1]!.replica.seat as Core).watch.agreementMs;
  };
  const [late, timely] = [agreementMsWith(4), agreementMsWith(1)];
  assert.ok(late < timely + 1, `${late} ms instead of ${timely}`);
});
