/** A liar has correct members work for each other. They must not use up what they may cause, and be heard no more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RATION_BYTES_PER_SECOND } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";
import { INCARNATION_AHEAD_MAX_MS } from "./origin-table.ts";

const LEADER = 0;
const FOLLOWER = 1;
const LIAR = 3;
const TINY = [new Uint8Array(1)];

function started(): { cluster: TestCluster; forge: Forge } {
  const cluster = new TestCluster();
  cluster.run(300);
  return { cluster, forge: new Forge(cluster.membership) };
}

function blamedIn({ traces }: TestCluster): number[] {
  const blamed = traces.flatMap(({ event }) => (event.kind === "misbehaviour" ? [event.member] : []));
  return [...new Set(blamed)];
}

const isBundle = (bytes: Uint8Array) => decodeMessage(bytes).type === "bundle";

/** How many bundles one follower hands over in so long, of origins that give hundreds to it alone. */
function handedOverOf(n: number, origins: readonly number[], durationMs: number): number {
  const cluster = new TestCluster(n);
  cluster.run(300);
  const forge = new Forge(cluster.membership);
  let heartbeat: Uint8Array | undefined;
  let handedOver = 0;
  cluster.observe = (member, output) => {
    if (output.type !== "send") return;
    if (member === FOLLOWER && output.to === LEADER && isBundle(output.bytes)) handedOver++;
    if (member === LEADER && output.to === FOLLOWER && decodeMessage(output.bytes).type === "heartbeat")
      heartbeat = output.bytes;
  };
  for (const origin of origins) {
    for (let seq = 1; seq <= 1_000; seq++)
      cluster.send(origin, FOLLOWER, forge.bundle(origin, seq, { incarnation: 9, operations: TINY }).message);
  }
  cluster.run(1);
  cluster.drop = (from) => origins.includes(from);
  cluster.run(110);
  // As the leader sends one for each large bundle that it gets.
  for (let ms = 0; ms < durationMs; ms++) {
    cluster.send(LEADER, FOLLOWER, heartbeat!);
    cluster.run(1);
  }
  return handedOver;
}

test("however many heartbeats an origin brings about, few of its bundles are handed over in a second", () => {
  const handedOver = handedOverOf(4, [LIAR], 700);
  assert.ok(handedOver >= 256 && handedOver <= 512, `${handedOver}`);
});

test("a leader that replays a bundle which a restart has left undecided has nobody pay for that", () => {
  const { cluster } = started();
  const restarted = 2;
  cluster.submit(restarted, put("a", "v"));
  cluster.run(50);
  let undecided: Uint8Array | undefined;
  cluster.drop = (_, to, bytes) => {
    if (to !== LEADER || !isBundle(bytes)) return false;
    undecided ??= bytes;
    return true;
  };
  cluster.submit(restarted, put("b", "v"));
  cluster.run(5);
  cluster.kill(restarted);
  cluster.start(restarted);
  cluster.run(20);
  cluster.submit(restarted, put("c", "v"));
  cluster.run(5);
  for (let i = 0; i < 18_000; i++) cluster.send(LEADER, FOLLOWER, undecided!);
  cluster.run(2);
  cluster.submit(restarted, put("d", "v"));
  cluster.run(5);
  assert.deepEqual(blamedIn(cluster), []);
});

test("an origin cannot have the leader hand on more than its ration of what is never decided", () => {
  const { cluster, forge } = started();
  let handedBytes = 0;
  cluster.drop = (from, to, { length }) => {
    if (from === LEADER && to === FOLLOWER && length > 10_000) handedBytes += length;
    return length > 10_000 && from === LEADER;
  };
  // The leader learns that the others lack this origin's bundles, and hands the next ones on at once.
  for (let seq = 1; seq <= 40; seq++) {
    cluster.send(LIAR, LEADER, forge.bundle(LIAR, seq, { incarnation: 9, operations: TINY }).message);
    cluster.run(10);
  }
  const large = [new Uint8Array(400_000)];
  for (let incarnation = 10; incarnation < 40; incarnation++) {
    const first = forge.bundle(LIAR, 1, { incarnation, operations: TINY });
    for (const to of [0, 1, 2]) cluster.send(LIAR, to, first.message);
    cluster.run(10);
    cluster.send(LIAR, LEADER, forge.bundle(LIAR, 2, { incarnation, operations: large }).message);
    cluster.run(25);
  }
  assert.ok(handedBytes > 2 << 20 && handedBytes < 1.25 * RATION_BYTES_PER_SECOND, `${handedBytes}`);
});

test("what is decided of an origin that reaches the leader alone is handed on beyond that", () => {
  const { cluster } = started();
  cluster.drop = (from, to, { length }) => from === LIAR && to !== LEADER && length > 10_000;
  const value = "x".repeat(400_000);
  const write = () => {
    const fromMs = cluster.now;
    const id = cluster.submit(LIAR, put("k", value));
    while (!cluster.results.has(id)) cluster.run(5);
    return cluster.now - fromMs;
  };
  const tookMs = Array.from({ length: 20 }, write);
  assert.ok(Math.max(...tookMs.slice(6)) <= 50, `${tookMs}`);
});

test("a leader that sends no heartbeats does not keep an origin waiting whose bundles are all under way", () => {
  const { cluster } = started();
  cluster.drop = (from, to, bytes) =>
    from === LEADER
      ? decodeMessage(bytes).type === "heartbeat"
      : from === FOLLOWER && to === LEADER && isBundle(bytes);
  const id = cluster.submit(FOLLOWER, put("k", "v"));
  for (let ms = 0; ms < 3_000 && !cluster.results.has(id); ms += 100) {
    // Its proposals show that it lives.
    cluster.submit(LEADER, put("own", "v"));
    cluster.run(100);
  }
  assert.equal(typeof cluster.results.get(id), "object");
});

test("in a large cluster one origin alone has as many bundles handed over as in a small one", () => {
  const [alone, three] = [handedOverOf(10, [9], 250), handedOverOf(10, [7, 8, 9], 250)];
  assert.ok(alone > 200 && three < 400, `${alone} of one origin, ${three} of three`);
});

test("voters are not charged for the bundles of a leader that leaves a member out", () => {
  const { cluster, forge } = started();
  const leftOut = 3;
  // As they come ahead of a vote: faster than this the leader cannot have them ordered.
  for (let seq = 1; seq <= 9_000; seq++) {
    cluster.send(FOLLOWER, leftOut, forge.bundle(LEADER, seq, { operations: TINY }).message);
  }
  cluster.run(2);
  assert.deepEqual(blamedIn(cluster), []);
});

test("a bundle that the leader may refuse by its clock is not handed over, and so not held against it", () => {
  const handedOver = (belowEdgeMs: number) => {
    const { cluster, forge } = started();
    let count = 0;
    let timeMs = 0;
    cluster.drop = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (from === FOLLOWER && message.type === "heartbeat") timeMs = message.timeMs;
      if (from === FOLLOWER && to === LEADER && message.type === "bundle") count++;
      return false;
    };
    while (timeMs === 0) cluster.run(1);
    const incarnation = timeMs + INCARNATION_AHEAD_MAX_MS - belowEdgeMs;
    cluster.send(LIAR, FOLLOWER, forge.bundle(LIAR, 1, { incarnation, operations: TINY }).message);
    cluster.run(600);
    return count;
  };
  assert.deepEqual([handedOver(0), handedOver(60_000)], [0, 1]);
});
