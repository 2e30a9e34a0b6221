/** The answer that a master on probation gives to its own fence. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";

const [LEADER, LIAR, BEHIND, LOST] = [0, 1, 2, 3];
const typeOf = (bytes: Uint8Array) => decodeMessage(bytes).type;

test("its own answer from a probation that is over makes no read stale", () => {
  const cluster = new TestCluster(4, {}, [], undefined, FIRST_RULES);
  assertGoesOn(cluster, LEADER);
  cluster.run(100);
  // One alone gets a quorum of WRITEs, gives its ACCEPT, and loses its disk. All else about that instance is slow.
  const slow: [number, number, Uint8Array][] = [];
  const isVote = (bytes: Uint8Array) => ["propose", "write", "accept"].includes(typeOf(bytes));
  cluster.drop = (from, to, bytes) => {
    if (to === BEHIND && isVote(bytes)) return true;
    if (to === LOST || typeOf(bytes) !== "write" || from !== LOST) return false;
    return slow.push([from, to, bytes.slice()]) > 0;
  };
  const write = cluster.submit(LEADER, put("lock", "taken"));
  cluster.run(6);
  cluster.kill(LOST);
  cluster.drop = (_, to, bytes) =>
    (to === BEHIND || to === LOST) && (isVote(bytes) || typeOf(bytes) === "reminder");
  cluster.start(LOST, "lost");
  // It catches up before its first read is ordered.
  cluster.send(LOST, LEADER, { type: "decisionsRequest", from: 1 });
  const node = cluster.nodes[LOST]!;
  for (let ms = 0; ms < 400 && !node.replica.serving; ms++) cluster.run(1);
  assert.ok(node.replica.serving && node.replica.mayHaveForgotten);
  assert.ok(!cluster.results.has(write));

  // The write is acknowledged with the forgotten ACCEPT. The read begins after that, and one that is behind answers it.
  cluster.drop = (from, to) => (to === BEHIND ? from !== LOST : to === LOST && from !== BEHIND);
  for (const [from, to, bytes] of slow) cluster.send(from, to, bytes);
  cluster.run(5);
  assert.equal(typeof cluster.results.get(write), "object");
  let seen: unknown;
  let question: Extract<Message, { type: "fence" }> | undefined;
  const read = cluster.fence(LOST);
  cluster.observe = (member, output) => {
    if (output.type === "fenced" && output.id === read) seen = readKey(cluster, member, "lock");
    const message = member === LOST && output.type === "send" ? decodeMessage(output.bytes) : undefined;
    if (message?.type === "fence") question ??= message;
  };
  cluster.run(3);

  // That decision ends its probation. Only then anybody lies, before the decision is executed.
  let decisions: Uint8Array | undefined;
  cluster.drop = (_, to, bytes) => {
    if (to === LOST && typeOf(bytes) === "decisions") decisions ??= bytes.slice();
    return to === LOST && typeOf(bytes) !== "heartbeat";
  };
  for (let ms = 0; ms < 1_000 && decisions === undefined; ms++) cluster.run(1);
  cluster.drop = (from, to, bytes) => {
    if (to !== LOST || bytes === decisions) return false;
    return from !== LIAR || node.replica.mayHaveForgotten;
  };
  cluster.send(LEADER, LOST, decisions!);
  cluster.send(LIAR, LOST, { type: "fenceReply", nonce: question!.nonce, accepted: 0, regency: 1 });
  cluster.run(1);
  assert.ok(node.replica.serving && !node.replica.mayHaveForgotten);
  cluster.drop = () => false;
  cluster.run(1_000);
  assert.deepEqual(seen, [["taken", 1]]);
});
