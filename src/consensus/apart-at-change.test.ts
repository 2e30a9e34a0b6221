/** A lying leader hands over while correct members are apart. The liars fall silent, so that each correct one is needed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LEADER = 0;

function open(n: number, liars: readonly number[]): { cluster: TestCluster; forge: Forge } {
  const cluster = new TestCluster(n, DEFAULT_OPTIONS);
  cluster.run(50);
  cluster.alter = (from) => (liars.includes(from) ? [] : undefined);
  return { cluster, forge: new Forge(cluster.membership) };
}

function handOver(cluster: TestCluster, forge: Forge): void {
  cluster.run(4);
  for (let to = 1; to < cluster.nodes.length; to++) cluster.send(LEADER, to, forge.stop(LEADER, 2));
}

function assertWrites(cluster: TestCluster, withinMs: number, regency: number): void {
  const id = cluster.submit(1, put("key", "of a client"));
  cluster.run(withinMs);
  assert.equal(typeof cluster.results.get(id), "object");
  assert.equal(cluster.nodes[1]!.replica.regency, regency);
}

test("a new leader asks the one member that claims a large value, and not all in turn", () => {
  const liars = [LEADER, 3];
  const { cluster, forge } = open(7, liars);
  const bundles = [forge.bundle(LEADER, 1), forge.bundle(LEADER, 2, { content: "x".repeat(1_400_000) })];
  const value = forge.value(bundles);
  for (const to of [4, 5, 6]) for (const { message } of bundles) cluster.send(LEADER, to, message);
  for (const to of [2, 4, 5, 6]) cluster.send(LEADER, to, forge.propose(1, value));
  for (const liar of liars) cluster.send(liar, 6, forge.write(liar, 1, 1, value.digest));
  handOver(cluster, forge);
  assertWrites(cluster, 100, 2);
});

const AHEAD = 3;

/** One of four decides the first instance, and cannot prove it. */
function decideAlone(): TestCluster {
  const { cluster, forge } = open(4, [LEADER]);
  const value = forge.value([]);
  for (const to of [2, AHEAD]) cluster.send(LEADER, to, forge.propose(1, value));
  cluster.send(LEADER, AHEAD, { ...forge.accept(LEADER, 1, 1, value.digest), signature: new Uint8Array(64) });
  handOver(cluster, forge);
  return cluster;
}

test("who alone has decided repeats a WRITE for it that was lost", () => {
  const cluster = decideAlone();
  const untilMs = cluster.now + 50;
  cluster.drop = (from, _to, bytes) =>
    from === AHEAD && cluster.now < untilMs && decodeMessage(bytes).type === "write";
  assertWrites(cluster, 400, 2);
});

test("who alone has decided, and may not vote again after its restart, asks for the next regency", () => {
  const cluster = decideAlone();
  while (cluster.nodes[AHEAD]!.replica.regency < 2) cluster.run(1);
  cluster.crash(AHEAD);
  cluster.start(AHEAD);
  assertWrites(cluster, 400, 3);
});

test("a restarted member does not take those for behind that it has not heard yet", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS);
  cluster.run(300);
  assertWrites(cluster, 100, 1);
  cluster.handOver(LEADER);
  cluster.run(2_000);
  cluster.crash(3);
  cluster.drop = (from, to) => to === 3 && from !== 1;
  cluster.start(3);
  cluster.run(330);
  for (const to of [1, 2]) cluster.send(LEADER, to, new Forge(cluster.membership).stop(LEADER, 3));
  cluster.run(100);
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
});
