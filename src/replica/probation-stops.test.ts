/** STOPs that a master has forgotten with its disk, and those that the end of its probation must not bring. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message, type StopSignature } from "../consensus/messages.ts";
import { stopStatement } from "../consensus/statements.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster, testSigner } from "./testing/cluster.ts";
import { convictions } from "./testing/convictions.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { assertOneDecision, decideUnseen, disturb, loseDisks } from "./testing/lost-disks.ts";

/** The next one leads regency 2. */
const [LEADER, NEXT, SECOND, FIRST, C, D] = [0, 1, 2, 3, 4, 5];

const masters = (n: number) => new TestCluster(n, {}, [], undefined, FIRST_RULES);
const typeOf = (bytes: Uint8Array) => decodeMessage(bytes).type;

test("of six, two disks that are lost in turn convict nobody, where nobody lies", () => {
  const cluster = masters(6);
  const regencyOf = (member: number) => cluster.nodes[member]!.replica.regency;
  assertGoesOn(cluster, LEADER);
  // Two hear nothing for a while. Their STOPs reach the next leader alone, which joins them.
  const stopsReach = new Set([NEXT]);
  const late = new Map<number, Uint8Array>();
  cluster.alter = (from, to, bytes) => {
    if (to === SECOND && from !== FIRST && typeOf(bytes) === "stop") late.set(from, bytes.slice());
    return undefined;
  };
  const isLost = (from: number, to: number, bytes: Uint8Array) =>
    (typeOf(bytes) === "stop" && !stopsReach.has(to)) ||
    (regencyOf(from) === 2 && regencyOf(to) === 1 && !stopsReach.has(to));
  cluster.drop = (from, to, bytes) => to === FIRST || to === C || isLost(from, to, bytes);
  cluster.run(1_200);
  cluster.drop = isLost;
  assert.ok(loseDisks(cluster, FIRST));
  // Within a second the second one asks, too, and the forgotten STOP completes a quorum at the next leader.
  stopsReach.add(SECOND);
  for (const [from, bytes] of late) cluster.send(from, SECOND, bytes);
  cluster.run(10);
  stopsReach.delete(SECOND);
  // The next leader is cut off, but for its answer to the probe.
  cluster.drop = (from, to, bytes) =>
    from === NEXT ? !(to === SECOND && typeOf(bytes) === "fenceReply") : isLost(from, to, bytes);
  loseDisks(cluster, SECOND);
  assertGoesOn(cluster, LEADER);
  cluster.drop = () => false;
  cluster.run(3_000);
  assert.deepEqual(convictions(cluster), []);
});

/** The second of four begins regency 2 on the forgotten STOP of the first. Only its report arrives before its disk goes, too. */
function forgetStopThenReport() {
  const cluster = masters(4);
  assertGoesOn(cluster, LEADER);
  // What the next leader has in its memory when it is taken over.
  const stops = new Map<number, StopSignature>();
  let report: Message | undefined;
  let stopOfNext: Message | undefined;
  const keep = (from: number, bytes: Uint8Array) => {
    const message = decodeMessage(bytes.slice());
    if (message.type === "stop")
      stops.set(from, { member: from, decided: message.decided, signature: message.signature });
    if (message.type === "stopData") report = message;
    if (message.type === "stop" && from === NEXT) stopOfNext = message;
  };
  cluster.alter = (from, to, bytes) => {
    if (to === NEXT || from === NEXT) keep(from, bytes);
    return undefined;
  };
  disturb(cluster, FIRST);
  // Once more, and with the next leader. Of their STOPs only those of the first arrive, at the second.
  const isLost = (from: number, to: number, bytes: Uint8Array) =>
    typeOf(bytes) === "authority" ||
    (typeOf(bytes) === "stop" && !(from === FIRST && to === SECOND) && !(from === SECOND && to === NEXT));
  cluster.drop = (from, to, bytes) => to === FIRST || to === NEXT || isLost(from, to, bytes);
  cluster.run(1_200);
  cluster.drop = isLost;
  assert.ok(loseDisks(cluster, FIRST));
  // That of the next leader comes late.
  cluster.drop = (from, to, bytes) => !(from === NEXT && to === SECOND) && isLost(from, to, bytes);
  cluster.send(NEXT, SECOND, stopOfNext!);
  cluster.run(1);
  cluster.drop = isLost;
  cluster.run(3);
  cluster.kill(SECOND);
  cluster.run(1_500);
  cluster.drop = () => false;
  return { cluster, stops, report };
}

test("of four, two disks that are lost in turn convict nobody, where nobody lies", () => {
  const { cluster } = forgetStopThenReport();
  loseDisks(cluster, SECOND);
  assertGoesOn(cluster, LEADER);
  cluster.run(1_000);
  assert.deepEqual(convictions(cluster), []);
});

test("nor does a liar that begins after both get two decisions", () => {
  const { cluster, stops, report } = forgetStopThenReport();
  cluster.drop = (from, to, bytes) =>
    from === SECOND && to === NEXT && ["write", "accept"].includes(typeOf(bytes));
  // Else it still counts towards f, or has signed nothing.
  if (!loseDisks(cluster, SECOND) || report === undefined) return;
  cluster.run(500);
  assert.equal(cluster.nodes[LEADER]!.replica.regency, 1);

  // Only now anybody lies.
  const first = decideUnseen(cluster, [NEXT], [LEADER, SECOND], SECOND);
  cluster.drop = (from, to) => from === LEADER || to === LEADER;
  cluster.alter = (from, _, bytes) =>
    from === SECOND && typeOf(bytes) === "stopData" ? [encodeMessage(report).slice()] : undefined;
  const authority = { regency: 2, stops: [...stops.values()].sort((a, b) => a.member - b.member) };
  cluster.send(FIRST, NEXT, { type: "authority", authority });
  assertOneDecision(cluster, first, FIRST);
  assert.deepEqual(convictions(cluster), []);
});

/** Seven masters, of which these wait for a leader change to end their probation. */
function waitingForChange(...members: number[]): TestCluster {
  const cluster = masters(7);
  assertGoesOn(cluster, LEADER);
  for (const member of [4, 5, 6]) assert.ok(loseDisks(cluster, member));
  assert.ok(!loseDisks(cluster, ...members));
  return cluster;
}

test("a probation that ends with a leader change asks for no further one", () => {
  const cluster = waitingForChange(FIRST);
  let stops = 0;
  cluster.alter = (_, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to === LEADER && message.type === "stop" && message.regency === 3) stops += 1;
    return undefined;
  };
  cluster.handOver(LEADER);
  cluster.run(10_000);
  assert.equal(stops, 0);
});

test("nor does it help a liar that begins later to depose the new leader", () => {
  const cluster = waitingForChange(SECOND, FIRST);
  cluster.handOver(LEADER);
  cluster.run(10_000);
  assert.ok(cluster.nodes.every(({ replica }) => replica.regency === 2 && !replica.hasLostPromises));
  const decided = cluster.nodes[D]!.replica.lastDecided;
  const signature = testSigner(D).sign(stopStatement(cluster.membership.digest, 3, decided));
  for (const to of [LEADER, NEXT, SECOND, FIRST, C, 6])
    cluster.send(D, to, { type: "stop", regency: 3, decided, mayNotVote: false, signature });
  cluster.run(100);
  assert.equal(cluster.nodes[LEADER]!.replica.regency, 2);
});

test("a leader whose probation ends with its regency makes nobody wait for a SYNC", () => {
  const cluster = masters(4);
  assertGoesOn(cluster, LEADER);
  for (const member of [SECOND, FIRST]) disturb(cluster, member);
  assert.ok(!loseDisks(cluster, NEXT));
  cluster.handOver(LEADER);
  cluster.run(5);
  const start = cluster.now;
  const id = cluster.submit(SECOND, put("k", "v"));
  while (!cluster.results.has(id)) cluster.run(1);
  assert.ok(cluster.now - start < 100, `a write took ${cluster.now - start} ms`);
});
