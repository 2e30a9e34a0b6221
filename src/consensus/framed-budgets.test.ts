/** A liar has correct members work for each other. They must not use up what they may cause, and be heard no more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RATION_BYTES_PER_SECOND } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";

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

test("however many heartbeats an origin brings about, few of its bundles are handed over in a second", () => {
  const { cluster, forge } = started();
  let heartbeat: Uint8Array | undefined;
  let handedOver = 0;
  cluster.drop = (from, to, bytes) => {
    if (from === LEADER && decodeMessage(bytes).type === "heartbeat") heartbeat = bytes;
    const isHandedOver = from === FOLLOWER && to === LEADER && isBundle(bytes);
    if (isHandedOver) handedOver++;
    return isHandedOver;
  };
  for (let seq = 1; seq <= 2_000; seq++) {
    cluster.send(LIAR, FOLLOWER, forge.bundle(LIAR, seq, { operations: TINY }).message);
  }
  cluster.run(300);
  // As the leader sends one for each large bundle that it gets.
  for (let ms = 0; ms < 400; ms++) {
    cluster.send(LEADER, FOLLOWER, heartbeat!);
    cluster.run(1);
  }
  assert.ok(handedOver >= 256 && handedOver <= 512, `${handedOver}`);
});

test("a leader that replays a bundle which a restart has left undecided pays for that itself", () => {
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
  assert.deepEqual(blamedIn(cluster), [LEADER]);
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
