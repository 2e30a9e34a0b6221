/** Masters that have their log and have lost their state, by damage or with the power, and how they come back to their vote. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { isPlain, unwrap, wrapAnnouncement } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

function open(checkpointInstances = 8) {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances }, [], undefined, 10);
  cluster.run(300);
  const write = (count: number) => {
    for (let i = 0; i < count; i++) {
      cluster.submit(1, put("k", `${i}`));
      cluster.run(15);
    }
  };
  const setAside = (member: number) => {
    cluster.kill(member);
    cluster.nodes[member]!.engine = new MemoryEngine();
    cluster.start(member);
  };
  const waitFor = (isDone: () => boolean, what: string) => {
    for (let ms = 0; ms < 8_000 && !isDone(); ms++) cluster.run(1);
    assert.ok(isDone(), what);
  };
  const assertWrites = () => {
    const id = cluster.submit(1, put("last", "v"));
    waitFor(() => typeof cluster.results.get(id) === "object", "a write is done");
  };
  return { cluster, write, setAside, waitFor, assertWrites };
}

test("two masters whose states were set aside in a later view vote again, for their logs are whole there", () => {
  const { cluster, write, setAside, assertWrites } = open();
  cluster.submit(1, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  write(60);
  setAside(2);
  setAside(3);
  cluster.run(2_000);
  assertWrites();
});

test("a master whose state was set aside votes at once in a view that began while it was down", () => {
  const { cluster, write, setAside, assertWrites } = open();
  const change = () => {
    const signed = changeTo(cluster.nodes[1]!.succession.membership, [0, 1, 2, 3]);
    cluster.submit(1, { type: "changeMembers", ...signed });
  };
  change();
  write(40);
  cluster.kill(2);
  change();
  write(10);
  cluster.kill(3);
  setAside(2);
  cluster.run(1_000);
  assert.equal(cluster.nodes[2]!.succession.membership.viewId, 3);
  assertWrites();
});

test("a probation that has ended in a later view does not come back when the state is set aside", () => {
  const { cluster, write, setAside, assertWrites } = open(4_096);
  cluster.submit(1, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  write(40);
  cluster.kill(2);
  cluster.start(2, "lost");
  cluster.run(1_000);
  write(10);
  cluster.run(300);
  assert.ok(!cluster.nodes[2]!.replica.hasLostPromises);
  cluster.kill(3);
  setAside(2);
  assertWrites();
});

test("a master whose state was set aside has not forgotten the votes that its log was rightly cut behind", () => {
  const { cluster, write, setAside, assertWrites } = open();
  cluster.kill(3);
  write(40);
  setAside(2);
  cluster.run(2_000);
  assertWrites();
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "forgotten"));
});

test("a probation ends though nobody writes", () => {
  const { cluster, write, waitFor } = open();
  write(10);
  cluster.kill(3);
  cluster.start(3, "lost");
  // What a master orders at its start is decided before it learns how far it may have voted.
  cluster.drop = (_from, to, bytes) => {
    const message = decodeMessage(bytes);
    return to === 3 && message.type === "fenceReply" && message.nonce % 2 ** 32 === 0;
  };
  cluster.run(3_000);
  cluster.drop = () => false;
  const { replica } = cluster.nodes[3]!;
  assert.ok(replica.hasLostPromises);
  waitFor(() => !replica.hasLostPromises, "it has its vote again");
});

test("a newcomer that alone had a liar's signature for the first state shows it after a loss of power", () => {
  const { cluster, write, waitFor, assertWrites } = open();
  const [liar, stays, late, newcomer] = [0, 1, 2, 4];
  write(2);
  cluster.kill(late);
  write(2);
  cluster.alter = (from, to, bytes) => {
    if (from !== liar || isPlain(bytes) || to === newcomer) return undefined;
    const envelope = unwrap(bytes.slice());
    return envelope.type === "ofView" && decodeMessage(envelope.bytes).type === "acceptRequest"
      ? undefined
      : [];
  };
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(stays, { type: "changeMembers", ...signed });
  cluster.run(900);
  cluster.kill(3);
  cluster.drop = (from, to) => from === stays && to !== liar;
  cluster.join(signed);
  const node = cluster.nodes[newcomer]!;
  cluster.kill(newcomer);
  node.engine = new MemoryEngine({ crashable: true });
  cluster.start(newcomer);
  waitFor(() => node.replica.offersState, "the newcomer has the state");
  cluster.alter = (from) => (from === liar ? [] : undefined);
  cluster.start(late);
  cluster.send(liar, late, wrapAnnouncement([signed]));
  waitFor(() => cluster.nodes[late]!.succession.membership.viewId === 2, "the late one leaves its view");
  cluster.crash(newcomer);
  Object.assign(node, { engine: node.engine.crash(), asked: node.durable });
  cluster.run(2);
  cluster.start(newcomer);
  cluster.drop = () => false;
  assertWrites();
});

test("who takes an older state than its log was cut behind still reports the newer checkpoint, and is not convicted", () => {
  const { cluster, write, waitFor } = open();
  const [ahead, behind, victim] = [1, 2, 3];
  const keptAt = (member: number) => cluster.nodes[member]!.replica.store.checkpoint()?.cid ?? 0;
  const node = cluster.nodes[victim]!;
  const typeOf = (bytes: Uint8Array) => decodeMessage(bytes).type;
  write(30);
  const before = keptAt(behind);
  for (let i = 0; i < 20 && keptAt(behind) === before; i++) write(1);
  // No later checkpoint becomes stable at one member.
  const isLate = (to: number, bytes: Uint8Array) => to === behind && typeOf(bytes).startsWith("checkpoint");
  cluster.drop = (_from, to, bytes) => isLate(to, bytes);
  write(2);
  cluster.kill(victim);
  write(24);
  for (let i = 0; i < 20 && keptAt(ahead) !== cluster.nodes[ahead]!.replica.lastDecided; i++) {
    write(1);
    cluster.run(150);
  }
  cluster.drop = (from, to, bytes) => isLate(to, bytes) || (from === victim && typeOf(bytes) === "bundle");
  cluster.start(victim);
  waitFor(() => node.replica.lastExecuted >= keptAt(ahead), "it has the newer state");
  cluster.run(3);
  cluster.kill(victim);
  node.engine = new MemoryEngine();
  const withheld = (from: number) => [
    "decisions",
    "reminder",
    from === behind ? "" : "checkpointCertificate",
  ];
  cluster.drop = (from, to, bytes) =>
    isLate(to, bytes) || (to === victim && withheld(from).includes(typeOf(bytes)));
  cluster.start(victim);
  waitFor(() => node.replica.lastExecuted > 20, "it has the older state");
  assert.ok(node.replica.lastExecuted < keptAt(ahead));
  cluster.handOver(cluster.nodes.findIndex(({ replica }) => replica.isLeading));
  cluster.run(600);
  cluster.drop = () => false;
  cluster.run(1_500);
  assert.deepEqual([...cluster.nodes[ahead]!.replica.cluster.convictions.shutOut], []);
  assert.ok(node.replica.serving);
});
