/** A member that hears nobody but a liar gets no checkpoint stable, and must not keep decisions without end. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isPlain } from "../replica/envelope.ts";
import { put, TestCluster, type TestOptions } from "../replica/testing/cluster.ts";
import { changeTo } from "../replica/testing/operator.ts";
import { decodeMessage, type Message } from "./messages.ts";

const ALONE = 2;
const LIAR = 3;
/** Some twenty decisions. */
const BOUND_BYTES = 24_000;

function started(options: TestOptions = {}): TestCluster {
  const cluster = new TestCluster(4, { aloneHistorySizeBytes: BOUND_BYTES, ...options });
  cluster.run(300);
  return cluster;
}

/** Each is an instance, and has to be done. */
function write(cluster: TestCluster, count: number, member = 0): void {
  for (let i = 0; i < count; i++) {
    const id = cluster.submit(member, put("key", `${cluster.now}`));
    for (let waitedMs = 0; waitedMs < 10_000 && !cluster.results.has(id); waitedMs += 50) cluster.run(50);
    assert.equal(typeof cluster.results.get(id), "object");
  }
}

const decidedAt = (cluster: TestCluster, member: number) => cluster.nodes[member]!.replica.lastDecided;

/** From now on the member hears these messages of the liar, and nothing else. */
function isolate(cluster: TestCluster, ...types: readonly Message["type"][]): void {
  cluster.drop = (from, to, bytes) =>
    to === ALONE && (from !== LIAR || (isPlain(bytes) && !types.includes(decodeMessage(bytes).type)));
  cluster.run(6_000);
}

function assertBounded(cluster: TestCluster): void {
  write(cluster, 60);
  const records = cluster.nodes[ALONE]!.log.length;
  write(cluster, 40);
  const decided = decidedAt(cluster, ALONE);
  assert.ok(decided >= 15 && decided < 30, `it keeps ${decided} decisions`);
  assert.equal(cluster.nodes[ALONE]!.log.length, records);
}

test("a member that hears nobody but a liar keeps few decisions, also after a restart, and comes back", () => {
  const cluster = started({ checkpointInstances: 8, keptCheckpoints: 100 });
  isolate(cluster, "heartbeat", "decisions");
  assertBounded(cluster);
  const decided = decidedAt(cluster, ALONE);
  cluster.kill(ALONE);
  cluster.start(ALONE);
  let asked = 0;
  cluster.observe = (member, output) => {
    if (member !== ALONE || output.type !== "send") return;
    if (decodeMessage(output.bytes).type === "decisionsRequest") asked += 1;
  };
  cluster.run(5_000);
  assert.equal(decidedAt(cluster, ALONE), decided);
  assert.ok(asked >= 1 && asked <= 3, `it asked ${asked} times for what it does not take`);
  // Nothing is decided without it.
  cluster.drop = () => false;
  cluster.kill(LIAR);
  write(cluster, 20, ALONE);
  assert.ok(cluster.nodes[ALONE]!.replica.store.checkpoint()!.cid > 100);
});

test("nor does it keep more where the liar shows it the votes of the others", () => {
  const cluster = started({ checkpointInstances: 8 });
  isolate(cluster, "accept", "shown", "value", "bundle");
  cluster.observe = (member, output) => {
    if (member === LIAR || output.type !== "send" || output.to !== ALONE) return;
    if (decodeMessage(output.bytes).type !== "accept") return;
    cluster.send(LIAR, ALONE, { type: "shown", votes: [{ member, vote: output.bytes.slice() }] });
  };
  // Whoever is asked for a value or a body, the liar answers.
  cluster.alter = (from, _to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from === ALONE && (type === "valueRequest" || type === "bundleRequest"))
      cluster.send(from, LIAR, bytes);
    return undefined;
  };
  write(cluster, 60, LIAR);
  const decided = decidedAt(cluster, ALONE);
  assert.ok(decided >= 15 && decided < 30, `it keeps ${decided} decisions`);
});

test("nor does one that hears a quorum and can send nothing", () => {
  const cluster = started({ checkpointInstances: 8, keptCheckpoints: 100 });
  // The liar hands on decisions before the votes of the others come, never with the certificate that a checkpoint needs.
  const isLate = (bytes: Uint8Array) =>
    !["heartbeat", "checkpoint", "decisions"].includes(decodeMessage(bytes).type);
  cluster.drop = (_from, to, bytes) => to === ALONE && isLate(bytes);
  cluster.alter = (from) => (from === ALONE ? [] : undefined);
  cluster.run(6_000);
  for (let round = 0; round < 40; round++) {
    write(cluster, decidedAt(cluster, 0) % 8 === 6 ? 3 : 2);
    cluster.send(ALONE, LIAR, { type: "decisionsRequest", from: decidedAt(cluster, ALONE) + 1 });
    cluster.run(20);
  }
  const decided = decidedAt(cluster, ALONE);
  assert.equal(cluster.nodes[ALONE]!.replica.store.checkpoint(), undefined);
  assert.ok(decided >= 15 && decided < 30, `it keeps ${decided} decisions`);
  // Nothing is decided without it.
  cluster.drop = () => false;
  cluster.alter = () => undefined;
  cluster.kill(LIAR);
  write(cluster, 20, ALONE);
  assert.ok(cluster.nodes[ALONE]!.replica.store.checkpoint()!.cid > 80);
});

test("a quorum whose checkpoints do not come goes on beyond that bound, with one that is late and after restarts", () => {
  const cluster = started({ checkpointInstances: 1_000 });
  write(cluster, 50);
  cluster.kill(ALONE);
  write(cluster, 10);
  for (const member of [0, 1, LIAR]) cluster.kill(member);
  for (const member of [0, 1, ALONE]) cluster.start(member);
  write(cluster, 10, ALONE);
});

/** The member keeps more than the bound, and misses some decisions and the end of the view. */
function missEnd(missedCount: number): TestCluster {
  const cluster = started({ checkpointInstances: 1_000 });
  write(cluster, 25);
  cluster.drop = (_, to) => to === ALONE;
  cluster.run(6_000);
  write(cluster, missedCount);
  cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 4]) });
  cluster.run(100);
  assert.equal(cluster.nodes[0]!.succession.membership.viewId, 2);
  return cluster;
}

test("beyond that bound a member learns the end of its view from one that is in the next", () => {
  const cluster = missEnd(5);
  // Not all in one run: the first has no end of a view in it.
  let isSplit = false;
  cluster.drop = (from, to) => to === ALONE && from !== 0;
  cluster.alter = (from, to, bytes) => {
    if (from !== 0 || to !== ALONE || !isPlain(bytes)) return undefined;
    const run = decodeMessage(bytes);
    if (run.type !== "decisions" || run.first !== 26) return undefined;
    isSplit = true;
    const links = run.instances.slice(1).map(({ value }) => value);
    cluster.send(from, to, { ...run, instances: run.instances.slice(0, 1), links });
    return [];
  };
  cluster.run(3_000);
  assert.deepEqual([isSplit, cluster.nodes[ALONE]!.succession.membership.viewId], [true, 2]);
});

test("and from one that was removed", () => {
  const cluster = missEnd(0);
  cluster.drop = (from, to) => to === ALONE && from !== LIAR;
  cluster.run(3_000);
  assert.equal(cluster.nodes[ALONE]!.succession.membership.viewId, 2);
});
