/** By when and to whom it sends its own bundles, a liar wants correct leaders to seem slow. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { decodeValue } from "./value.ts";

const DELAY_MS = 5;

function setUp() {
  const cluster = new TestCluster(4, { certifyInstances: DEFAULT_OPTIONS.certifyInstances });
  const agenda = new Agenda(cluster);
  const post = (from: number, to: number, bytes: Uint8Array, laterMs = 0) =>
    agenda.after(DELAY_MS - 1 + laterMs, () => cluster.send(from, to, bytes));
  return { cluster, agenda, post };
}

test("an origin whose bodies come a moment after the PROPOSE deposes no correct leader", () => {
  const liar = 3;
  const { cluster, agenda, post } = setUp();
  cluster.alter = (from, to, bytes) => {
    const isLate = from === liar && to !== 0 && decodeMessage(bytes).type === "bundle";
    post(from, to, bytes, isLate ? DELAY_MS + 1 : 0);
    return [];
  };
  agenda.run(500);
  let id = cluster.submit(liar, put("key", "of the liar"));
  for (let ms = 0; ms < 20_000; ms++) {
    agenda.run(1);
    if (cluster.results.has(id)) id = cluster.submit(liar, put("key", "of the liar"));
  }
  const { regency, lastDecided } = cluster.nodes[1]!.replica;
  assert.ok(lastDecided > 500);
  assert.equal(regency, 1);
});

// Whose turn it is to be asked changes every 40 ms.
for (const holdMs of [1810, 1850, 1890, 1930]) {
  test(`a new leader is asked first for the bodies that it alone has, after ${holdMs} ms of asking in vain`, () => {
    const liar = 0;
    const { cluster, agenda, post } = setUp();
    const forge = new Forge(cluster.membership);
    const say = (to: number, message: Message) => post(liar, to, encodeMessage(message));
    const handOver = () => {
      for (let seq = 1; seq <= 128; seq++) {
        say(1, forge.bundle(liar, seq, { incarnation: 6000, content: "x".repeat(16_000) }).message);
      }
      for (const to of [1, 2, 3]) say(to, forge.stop(liar, 2, cluster.nodes[liar]!.replica.lastDecided));
    };
    let isArmed = false;
    let hasLied = false;
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (!isArmed || from !== liar || message.type === "heartbeat") post(from, to, bytes);
      if (!isArmed || from !== liar || message.type !== "propose" || hasLied) return [];
      hasLied = true;
      const never = forge.bundle(liar, 1, { incarnation: 5000 });
      const value = forge.value([], { ...decodeValue(message.value), bundles: [never.reference] });
      for (const to of [1, 2, 3])
        say(to, { ...forge.propose(1, value), authorityHash: message.authorityHash });
      agenda.after(holdMs, handOver);
      return [];
    };
    agenda.run(500);
    cluster.submit(1, put("key", "before"));
    agenda.run(500);
    isArmed = true;
    const id = cluster.submit(1, put("key", "of a client"));
    agenda.run(holdMs + 600);
    assert.ok(hasLied && cluster.results.has(id));
    assert.equal(cluster.nodes[1]!.replica.regency, 2);
  });
}
