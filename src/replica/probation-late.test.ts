/** What a master has forgotten with its disk, and still counts when its probation is over. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { nonceBase } from "./fences.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { convictions } from "./testing/convictions.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { assertOneDecision, decideUnseen, voteSoon } from "./testing/lost-disks.ts";

/** The next one leads regency 2. */
const [LEADER, NEXT, SECOND, FIRST, C, D] = [0, 1, 2, 3, 4, 5];

const masters = (n: number) => new TestCluster(n, {}, [], undefined, FIRST_RULES);
const typeOf = (bytes: Uint8Array) => decodeMessage(bytes).type;

/** Keeps the report and the certificate with which the second one begins regency 2. */
function overhear(cluster: TestCluster): Map<string, Message> {
  const said = new Map<string, Message>();
  cluster.observe = (member, output) => {
    if (member !== SECOND || output.type !== "send") return;
    const message = decodeMessage(output.bytes.slice());
    if (!said.has(message.type)) said.set(message.type, message);
  };
  return said;
}

/** The forgotten STOP of the first of four begins regency 2 at the second, and its forgotten ACCEPT ends its probation without that one. */
function forgetStopAndAccept() {
  const cluster = masters(4);
  const replicaOf = (member: number) => cluster.nodes[member]!.replica;
  const said = overhear(cluster);
  assertGoesOn(cluster, LEADER);
  // The first hears nothing for a while, then the next leader, too. STOPs reach the second alone.
  const isLost = (to: number, bytes: Uint8Array) =>
    typeOf(bytes) === "authority" || (typeOf(bytes) === "stop" && to !== SECOND);
  cluster.drop = (_, to, bytes) => to === FIRST || isLost(to, bytes);
  cluster.run(700);
  cluster.drop = (_, to, bytes) => to === FIRST || to === NEXT || isLost(to, bytes);
  cluster.run(500);
  // The first alone gets a quorum of WRITEs.
  const isSlow = (from: number, to: number) =>
    (to === NEXT && from !== FIRST) ||
    (from === SECOND && to === LEADER) ||
    (from === FIRST && to === SECOND);
  cluster.drop = (from, to, bytes) => isSlow(from, to) || isLost(to, bytes);
  cluster.submit(LEADER, put("k", "v"));
  cluster.run(6);
  cluster.kill(FIRST);
  cluster.run(2);
  // Two answer its probe at once, and the second when it has begun regency 2.
  cluster.start(FIRST, "lost");
  for (let ms = 0; ms < 1_000 && replicaOf(SECOND).regency === 1; ms++) cluster.run(1);
  assert.equal(replicaOf(SECOND).regency, 2);
  // Of the second only its report arrives, and that answer. It hears nothing but the probe.
  cluster.drop = (from, to, bytes) =>
    from === SECOND
      ? !["stopData", "fenceReply"].includes(typeOf(bytes))
      : (to === SECOND && typeOf(bytes) !== "fence") || isLost(to, bytes);
  cluster.run(220);
  cluster.drop = (from, to, bytes) => from === SECOND || to === SECOND || isLost(to, bytes);
  assert.ok(voteSoon(cluster, FIRST));
  cluster.run(1_500);
  cluster.kill(SECOND);
  cluster.run(2);
  cluster.start(SECOND, "lost");
  cluster.drop = () => false;
  return { cluster, said };
}

test("of four, a probation that ends on a forgotten ACCEPT does not get the next one convicted, where nobody lies", () => {
  const { cluster } = forgetStopAndAccept();
  voteSoon(cluster, SECOND, FIRST);
  cluster.run(2_000);
  assert.ok(voteSoon(cluster, SECOND, FIRST));
  assert.deepEqual(convictions(cluster), []);
});

test("nor does a liar that begins after both get two decisions", () => {
  const { cluster, said } = forgetStopAndAccept();
  cluster.drop = (from, to, bytes) =>
    from === SECOND && to === NEXT && ["write", "accept"].includes(typeOf(bytes));
  // Else it still counts towards f, and nobody may lie. What follows shows the harm of a probation that ends here.
  if (!voteSoon(cluster, SECOND)) return;
  cluster.run(500);
  const first = decideUnseen(cluster, [NEXT], [LEADER, SECOND], SECOND);
  // The next leader begins with the old report.
  cluster.drop = (from, to) => from === LEADER || to === LEADER;
  const report = encodeMessage(said.get("stopData")!).slice();
  cluster.alter = (from, _, bytes) =>
    from === SECOND && typeOf(bytes) === "stopData" ? [report] : undefined;
  cluster.send(FIRST, NEXT, said.get("authority")!);
  assertOneDecision(cluster, first, FIRST);
});

test("of seven, an answer just behind the end of a probation tells of the forgotten STOP", () => {
  const cluster = masters(7);
  const replicaOf = (member: number) => cluster.nodes[member]!.replica;
  assertGoesOn(cluster, LEADER);
  const isLost = (to: number, bytes: Uint8Array) =>
    typeOf(bytes) === "authority" || (typeOf(bytes) === "stop" && to !== SECOND);
  // The first hears nothing for a while, and later three more. STOPs reach the second alone.
  cluster.drop = (_, to, bytes) => to === FIRST || isLost(to, bytes);
  cluster.run(700);
  const deaf = [NEXT, C, D];
  cluster.drop = (_, to, bytes) => to === FIRST || deaf.includes(to) || isLost(to, bytes);
  cluster.run(500);
  cluster.kill(FIRST);
  cluster.run(2);
  // All but the second answer its probe before they ask. It gets nothing else for now.
  cluster.drop = (from, to, bytes) =>
    from === FIRST
      ? to === SECOND
      : to === FIRST
        ? typeOf(bytes) !== "fenceReply"
        : deaf.includes(to) || isLost(to, bytes);
  // While the record of its start or of a regency waits for the disk, only a tick ends a probation.
  cluster.stallDisk(FIRST, true);
  cluster.start(FIRST, "lost");
  for (let ms = 0; ms < 1_000 && replicaOf(SECOND).regency === 1; ms++) cluster.run(1);
  assert.equal(replicaOf(SECOND).regency, 2);
  cluster.drop = (from, to, bytes) =>
    to === FIRST || (from === SECOND ? typeOf(bytes) !== "stopData" : isLost(to, bytes));
  cluster.run(2);
  cluster.kill(SECOND);
  cluster.run(2);

  // Two disks are lost, and nobody lies. The probe of the second is slow on its way to the first and to the next leader.
  let probe: Uint8Array | undefined;
  cluster.drop = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    const asks =
      from === SECOND &&
      message.type === "fence" &&
      message.nonce === nonceBase(cluster.nodes[SECOND]!.incarnation);
    if (asks) probe = bytes.slice();
    return (asks && (to === FIRST || to === NEXT)) || to === FIRST || isLost(to, bytes);
  };
  cluster.start(SECOND, "lost");
  assertGoesOn(cluster, LEADER);
  cluster.run(300);
  // It comes just behind what ends the probation of the first.
  const { drop } = cluster;
  cluster.drop = (from, to, bytes) => {
    if (to !== FIRST || from === SECOND) return drop(from, to, bytes);
    return !replicaOf(FIRST).mayHaveForgotten;
  };
  for (let ms = 0; ms < 5_000 && replicaOf(FIRST).mayHaveForgotten; ms++) cluster.run(1);
  assert.ok(!replicaOf(FIRST).mayHaveForgotten);
  cluster.drop = () => false;
  cluster.send(SECOND, FIRST, probe!);
  cluster.run(1);
  cluster.stallDisk(FIRST, false);
  cluster.drop = (from, to, bytes) => from === SECOND && to === NEXT && drop(from, to, bytes);
  cluster.run(100);

  // Only now anybody lies: the next leader says that it has not asked.
  cluster.alter = (from, _, bytes) => {
    const message = decodeMessage(bytes);
    return from === NEXT && message.type === "fenceReply"
      ? [encodeMessage({ ...message, regency: 1 }).slice()]
      : undefined;
  };
  cluster.drop = () => false;
  voteSoon(cluster, SECOND);
  assertGoesOn(cluster, LEADER);
  cluster.run(1_000);
  assert.deepEqual(convictions(cluster), []);
});
