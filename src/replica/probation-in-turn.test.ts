/** Faults that come one after the other: never more than f at a time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type AuthorityCertificate,
  decodeMessage,
  encodeMessage,
  type Message,
  type StopSignature,
} from "../consensus/messages.ts";
import { stopStatement } from "../consensus/statements.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, readKey, TestCluster, testSigner } from "./testing/cluster.ts";
import { convictions } from "./testing/convictions.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { assertOneDecision, decideUnseen, disturb, loseDisks, voteSoon } from "./testing/lost-disks.ts";

/** The liar leads regency 2. */
const [LEADER, LIAR, LATE_LIAR, FIRST, SECOND, C, D] = [0, 1, 2, 3, 4, 5, 6];

const sevenMasters = () => new TestCluster(7, {}, [], undefined, FIRST_RULES);

/** Two masters lose their disks in turn. The liar is left with a report of the second, which nobody else knows of. */
function forgetStopThenReport() {
  const cluster = sevenMasters();
  const stops = new Map<number, StopSignature>();
  const reports: Message[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes.slice());
    if (to !== LIAR) return undefined;
    if (message.type === "stop")
      stops.set(from, { member: from, decided: message.decided, signature: message.signature });
    if (message.type === "stopData") reports.push(message);
    return ["stop", "stopData", "authority"].includes(message.type) ? [] : undefined;
  };
  assertGoesOn(cluster, LEADER);
  disturb(cluster, FIRST);
  assert.ok(loseDisks(cluster, FIRST));
  for (const member of [C, D, SECOND]) disturb(cluster, member);

  const { decided } = stops.get(SECOND)!;
  const signature = testSigner(LIAR).sign(stopStatement(cluster.membership.digest, 2, decided));
  const authority = { regency: 2, stops: [{ member: LIAR, decided, signature }, ...stops.values()] };
  authority.stops.sort((a, b) => a.member - b.member);
  // The last thing that the second one says before its disk goes reaches the liar alone.
  cluster.drop = (from) => from === SECOND;
  cluster.send(LIAR, SECOND, { type: "authority", authority });
  cluster.run(2);
  cluster.kill(SECOND);
  cluster.run(2);
  cluster.drop = () => false;
  const votesAgain = loseDisks(cluster, SECOND);
  cluster.alter = () => undefined;
  return { cluster, authority, report: reports[0]!, votesAgain };
}

/** The liar begins its regency, with the old report of the second in place of the new one. */
function beginWithOldReport(cluster: TestCluster, authority: AuthorityCertificate, report: Message): void {
  cluster.alter = (from, _, bytes) =>
    from === SECOND && decodeMessage(bytes).type === "stopData" ? [encodeMessage(report).slice()] : undefined;
  cluster.send(LATE_LIAR, LIAR, { type: "authority", authority });
}

test("a STOP that one master has forgotten does not get the next one convicted that loses its disk", () => {
  const { cluster, authority, report } = forgetStopThenReport();
  assertGoesOn(cluster, LEADER);
  beginWithOldReport(cluster, authority, report);
  cluster.run(2_000);
  assert.deepEqual(convictions(cluster), []);
});

test("nor does it lead to two decisions, where a second liar begins after both probations", () => {
  const { cluster, authority, report, votesAgain } = forgetStopThenReport();
  // Else it still counts towards f, and nobody else may lie. What follows shows the harm of a probation that ends here.
  if (!votesAgain) return;
  cluster.run(500);
  const first = decideUnseen(cluster, [LIAR, LATE_LIAR], [LEADER, FIRST, SECOND], SECOND);
  cluster.drop = (from, to) => [from, to].some((member) => member === LEADER || member === FIRST);
  beginWithOldReport(cluster, authority, report);
  assertOneDecision(cluster, first, C);
});

test("an answer from a probation that is over makes no read stale", () => {
  const cluster = sevenMasters();
  const [reader, behind] = [C, D];
  assertGoesOn(cluster, LEADER);
  cluster.run(100);
  const away = new Set([reader, behind]);
  cluster.drop = (from, to) => away.has(from) || away.has(to);
  const write = cluster.submit(LEADER, put("lock", "taken"));
  cluster.run(20);
  assert.equal(typeof cluster.results.get(write), "object");

  // The reader hears nothing but answers to its fence, and those only of a few.
  const heard = new Set([LIAR, FIRST, behind]);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || to !== reader || message.type !== "fenceReply") return undefined;
    return [encodeMessage({ ...message, accepted: 0 }).slice()];
  };
  cluster.drop = (from, to, bytes) =>
    to === reader && !(heard.has(from) && decodeMessage(bytes).type === "fenceReply");
  cluster.kill(FIRST);
  const read = cluster.fence(reader);
  let seen: unknown;
  cluster.observe = (member, output) => {
    if (output.type === "fenced" && output.id === read) seen = readKey(cluster, member, "lock");
  };
  cluster.start(FIRST, "lost");
  assert.ok(voteSoon(cluster, FIRST));
  cluster.kill(SECOND);
  cluster.run(2);
  heard.add(SECOND);
  cluster.start(SECOND, "lost");
  // Its question is asked again before the second one has caught up.
  const { drop } = cluster;
  cluster.drop = (from, to, bytes) => (to === SECOND && from !== reader) || drop(from, to, bytes);
  cluster.run(120);
  cluster.drop = () => false;
  cluster.run(2_000);
  assert.deepEqual(seen, [["taken", 1]]);
});

test("a leader that lost its disk makes no second SYNC when its probation is over", () => {
  const cluster = sevenMasters();
  const [next, liar] = [1, 2];
  assertGoesOn(cluster, LEADER);
  cluster.run(100);
  // What the next leader says last reaches the liar alone, which keeps the SYNC and its own report back.
  const held = new Map<string, Uint8Array>();
  let isDying = false;
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from === next && type === "sync" && !held.has(type)) isDying = true;
    if (from === next && isDying && to !== liar) return [];
    if (from !== liar || (type !== "sync" && type !== "stopData")) return undefined;
    held.set(type, bytes.slice());
    return [];
  };
  cluster.handOver(LEADER);
  cluster.run(2);
  cluster.submit(C, put("k", "v"));
  cluster.run(10);
  cluster.kill(next);
  cluster.run(2);
  isDying = false;
  cluster.start(next, "lost");
  // The others send their reports again.
  cluster.run(220);
  for (const to of [0, 3, 4, 5, 6]) cluster.send(liar, to, held.get("sync")!);
  const { replica } = cluster.nodes[next]!;
  for (let ms = 0; ms < 1_000 && replica.hasLostPromises; ms++) cluster.run(1);
  assert.ok(!replica.hasLostPromises);
  cluster.run(1);
  cluster.send(liar, next, held.get("stopData")!);
  cluster.run(2_000);
  assert.deepEqual(convictions(cluster), []);
  assertGoesOn(cluster, C);
});
