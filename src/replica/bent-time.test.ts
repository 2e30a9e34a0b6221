/** Ways to bend agreed time by more than the bound, and with it to end a lease on which its client still counts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { decodeValue, valueDigest } from "../consensus/value.ts";
import { encodeOperation } from "../store/operation.ts";
import type { Operation } from "../store/types.ts";
import { put, TestCluster, testHasher } from "./testing/cluster.ts";
import { Forge, type ForgedValue } from "./testing/forge.ts";

const EPOCH_MS = 1_700_000_000_000;

const trueMs = (cluster: TestCluster) => EPOCH_MS + cluster.now;
const agreedAheadMs = (cluster: TestCluster) => cluster.nodes[1]!.replica.store.timeMs - trueMs(cluster);
const clockAheadMs = (cluster: TestCluster, member: number) =>
  cluster.nodes[member]!.replica.nowMs - trueMs(cluster);

/** A cluster whose leader, member 0, proposes what the test forges once it is `isTakenOver`. */
function withLyingLeader() {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const leader = { isTakenOver: false, last: undefined as ForgedValue | undefined };
  cluster.alter = (from, _to, bytes) => {
    if (from !== 0) return undefined;
    const message = decodeMessage(bytes);
    if (leader.isTakenOver) return message.type === "heartbeat" ? undefined : [];
    if (message.type !== "propose") return undefined;
    const encoded = message.value.slice();
    leader.last = { encoded, value: decodeValue(encoded), digest: valueDigest(testHasher, encoded) };
    return undefined;
  };
  // Its real replica only keeps up the heartbeats.
  cluster.drop = (_from, to, bytes) =>
    leader.isTakenOver && to === 0 && decodeMessage(bytes).type !== "heartbeat";
  cluster.run(300);
  return { cluster, leader, forge: new Forge(cluster.membership) };
}

test("a leader that proposes a renewal before it is sent cannot give it that early time", () => {
  const { cluster, leader, forge } = withLyingLeader();
  cluster.submit(1, { type: "leaseGrant", id: 7n, ttlSeconds: 10 });
  cluster.run(100);
  const renewal: Operation = { type: "leaseKeepAlive", id: 7n };
  const { incarnation, seq } = leader.last!.value.bundles.at(-1)!;
  const guess = forge.bundle(1, seq + 1, { incarnation, signer: 0, operations: [encodeOperation(renewal)] });
  const early = forge.value([guess], { previous: leader.last, timestampMs: trueMs(cluster) });
  leader.isTakenOver = true;
  for (const to of [1, 2, 3]) cluster.send(0, to, forge.propose(1, early));
  cluster.run(7_000);
  const id = cluster.submit(1, renewal);
  cluster.run(9_000);
  assert.ok(cluster.results.has(id));
  assert.equal(cluster.nodes[1]!.replica.store.leases().length, 1);
});

test("a member whose machine is a second ahead comes back from late heartbeats, though a liar confirms them", () => {
  const cluster = new TestCluster();
  cluster.clockAheadMs[2] = 1_100;
  cluster.run(500);
  let isLate = true;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to !== 2 || message.type !== "heartbeat" || (from !== 0 && !isLate)) return undefined;
    const [timeMs, machineMs] = [message.timeMs - 12_000, message.machineMs - 12_000];
    return from === 3 ? [] : [encodeMessage({ ...message, timeMs, machineMs })];
  };
  cluster.kill(2);
  cluster.start(2);
  cluster.run(300);
  assert.ok(clockAheadMs(cluster, 2) < -11_000, "it was misled");
  isLate = false;
  cluster.run(1_000);
  assert.ok(Math.abs(clockAheadMs(cluster, 2)) < 100, `${clockAheadMs(cluster, 2)} ms`);
});

/** One hop of all messages, in a sixteenth of a millisecond. */
function hop(cluster: TestCluster): void {
  cluster.now -= 15 / 16;
  cluster.run(1);
}

test("a client on very fast machines does not drive agreed time ahead of the clocks", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(300);
  const untilMs = cluster.now + 400;
  for (let id = cluster.submit(0, put("key", "v")); cluster.now < untilMs; hop(cluster))
    if (cluster.results.delete(id)) id = cluster.submit(0, put("key", "v"));
  assert.ok(cluster.nodes[1]!.replica.lastExecuted > 400);
  assert.ok(agreedAheadMs(cluster) < 60, `${agreedAheadMs(cluster)} ms`);
});

test("a leader that proposes as fast as it can gets time no further ahead than a little beyond the bound", () => {
  const { cluster, leader, forge } = withLyingLeader();
  cluster.submit(1, put("key", "v"));
  cluster.run(100);
  leader.isTakenOver = true;
  let last = leader.last!;
  let mostMs = 0;
  for (const untilMs = cluster.now + 300; cluster.now < untilMs; hop(cluster)) {
    mostMs = Math.max(mostMs, agreedAheadMs(cluster));
    if (cluster.nodes[1]!.replica.lastExecuted < last.value.cid) continue;
    const timestampMs = Math.max(last.value.timestampMs + 1, Math.floor(trueMs(cluster)) + 1_990);
    const next = forge.value([], { previous: last, timestampMs });
    for (const to of [1, 2, 3]) cluster.send(0, to, forge.propose(1, next));
    last = next;
  }
  assert.ok(mostMs > 2_100 && mostMs < 2_300, `${mostMs} ms`);
});

test("a member that restarts does not take a time that a leader has pushed ahead for its clock", () => {
  const { cluster, leader, forge } = withLyingLeader();
  cluster.clockAheadMs[3] = -900;
  cluster.submit(1, put("key", "v"));
  cluster.run(100);
  leader.isTakenOver = true;
  const pushed = forge.value([], { previous: leader.last, timestampMs: trueMs(cluster) + 1_990 });
  for (const to of [1, 2, 3]) cluster.send(0, to, forge.propose(1, pushed));
  cluster.run(50);
  assert.equal(cluster.nodes[3]!.replica.lastExecuted, pushed.value.cid);
  // By a tie the liar keeps it from following the others back.
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 0 || to !== 3 || message.type !== "heartbeat") return undefined;
    return [encodeMessage({ ...message, timeMs: message.timeMs + 5_000 })];
  };
  cluster.kill(3);
  cluster.start(3);
  cluster.run(100);
  assert.ok(clockAheadMs(cluster, 3) < 100, `${clockAheadMs(cluster, 3)} ms`);
});
