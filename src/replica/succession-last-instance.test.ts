/** What a view has of the one before, whose members had other places; and what that one still hands out. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { decodeBundle } from "../consensus/bundle.ts";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import { isPlain, unwrap, wrap, wrapAnnouncement } from "./envelope.ts";
import { encodeRequest } from "./state-requests.ts";
import { put, readKey, TestCluster, testHasher } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const inSecondView = (message: Message) => wrap(2, encodeMessage(message).slice()).slice();

/** The liar writes all the time, and so has a bundle in the last instance. Gives what it is sent when it asks for its bundles afterwards. */
function askedInNextView(n: number, liar: number, next: readonly number[]): Uint8Array[] {
  const cluster = new TestCluster(n, { certifyInstances: 16 }, [], undefined, 10);
  cluster.run(300);
  const own: Uint8Array[] = [];
  cluster.observe = (member, output) => {
    if (member !== liar || output.type !== "send" || output.to !== 2 || !isPlain(output.bytes)) return;
    const message = decodeMessage(output.bytes);
    if (message.type === "bundle") own.push(message.bundle.slice());
  };
  const asked = cluster.nodes[2]!.succession;
  for (let i = 0; asked.membership.viewId === 1; i++) {
    assert.ok(i < 200);
    cluster.submit(liar, put("k", `${i}`));
    if (i === 20) cluster.submit(2, { type: "changeMembers", ...changeTo(cluster.membership, next) });
    cluster.run(1);
  }
  const sent: Uint8Array[] = [];
  const digests = own.map((bundle) => decodeBundle(testHasher, asked.membership.digest, bundle).digest);
  const wanted = new Set(digests.map((digest) => toByteString(digest)));
  cluster.observe = (member, output) => {
    const envelope = member === 2 && output.type === "send" ? unwrap(output.bytes) : undefined;
    const message = envelope?.type === "ofView" ? decodeMessage(envelope.bytes) : undefined;
    if (message?.type !== "bundle") return;
    const { digest } = decodeBundle(testHasher, asked.membership.digest, message.bundle);
    if (wanted.has(toByteString(digest))) sent.push(digest);
  };
  cluster.send(liar, 2, inSecondView({ type: "bundleRequest", digests }));
  cluster.run(5);
  return sent;
}

test("a member that has moved into a liar's place does not sign that one's last bundles as its own", () => {
  assert.deepEqual(askedInNextView(4, 1, [1, 2, 3, 4]), []);
});

test("a question for the bundle of a place that is no more ends nobody", () => {
  assert.deepEqual(askedInNextView(5, 4, [0, 2, 3, 4]), []);
});

test("a master that was replaced gets nothing of the state of the next view", () => {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(100);
  cluster.join(signed);
  cluster.run(1_000);
  for (let i = 0; i < 20; i++) {
    cluster.submit(0, put(`secret${i}`, "rotated"));
    cluster.run(20);
  }
  cluster.run(500);
  const told = new Set<number>();
  cluster.observe = (_, output) => {
    if (output.type === "send" && toByteString(output.bytes).includes("rotated")) told.add(output.to);
  };
  for (let cid = 4; cid <= 40; cid += 4) {
    for (let chunk = 0; chunk < 8; chunk++) {
      const request = encodeRequest({ type: "chunkPart", chunk, offsetBytes: 0 });
      const bytes = encodeMessage({ type: "stateRequest", cid, request });
      for (const from of [1, 3]) for (const viewId of [1, 2]) cluster.send(from, 0, wrap(viewId, bytes));
      cluster.run(2);
    }
  }
  assert.deepEqual([...told], [1]);
});

test("a member goes on to a later view only once the state that it was putting in place is whole", (context) => {
  const late = 3;
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  const write = (count: number) => {
    for (let i = 0; i < count; i++) {
      cluster.submit(0, put(`k${i}`, `${cluster.now}`));
      cluster.run(10);
    }
  };
  cluster.run(100);
  cluster.kill(late);
  write(40);
  let isSlow = true;
  const { finish } = StateInstaller.prototype;
  const { mock } = context.mock.method(
    StateInstaller.prototype,
    "finish",
    function* (this: StateInstaller, ...given: Parameters<typeof finish>) {
      while (isSlow) yield true;
      return yield* finish.apply(this, given);
    },
  );
  cluster.start(late);
  for (let i = 0; i < 1_000 && mock.callCount() === 0; i++) cluster.run(1);
  assert.equal(mock.callCount(), 1);
  cluster.drop = (_, to) => to === late;
  const signed = changeTo(cluster.membership, [0, 2, 3, 4]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(100);
  cluster.join(signed);
  cluster.run(300);
  cluster.drop = () => false;
  for (const from of [0, 2]) cluster.send(from, late, wrapAnnouncement([signed]));
  cluster.run(50);
  const { succession } = cluster.nodes[late]!;
  assert.equal(succession.membership.viewId, 1);
  isSlow = false;
  write(20);
  cluster.run(3_000);
  assert.deepEqual([succession.membership.viewId, succession.replica.serving], [2, true]);
});

test("a newcomer, a liar and a member that was away do not make that one serve what it had before", () => {
  const [liar, away, newcomer] = [1, 2, 4];
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  cluster.submit(0, put("k", "old"));
  cluster.run(100);
  cluster.kill(away);
  for (let i = 0; i < 40; i++) {
    cluster.submit(0, put("k", "new"));
    cluster.run(10);
  }
  const signed = changeTo(cluster.membership, [0, liar, away, newcomer]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(500);
  // To those two the liar says that nothing was ever decided, and that the newcomer's empty state is right.
  let execution: Extract<Message, { type: "heartbeat" }>["execution"];
  cluster.alter = (from, to, bytes) => {
    const envelope = unwrap(bytes.slice());
    const message =
      envelope.type === "ofView" && envelope.viewId === 2 ? decodeMessage(envelope.bytes) : undefined;
    if (from === newcomer && message?.type === "heartbeat" && message.execution?.executedCid === 0)
      execution = message.execution;
    if (from !== liar || (to !== away && to !== newcomer) || envelope.type === "announcement")
      return undefined;
    if (message?.type === "fenceReply") return [inSecondView({ ...message, accepted: 0 })];
    return message?.type === "heartbeat" ? [inSecondView({ ...message, decided: 0, execution })] : [];
  };
  cluster.join(signed);
  cluster.start(away);
  cluster.send(liar, away, wrapAnnouncement([signed]));
  const served = new Set<string>();
  for (let i = 0; i < 80; i++) {
    cluster.run(50);
    if (cluster.nodes[away]!.replica.serving) served.add(`${readKey(cluster, away, "k")[0]?.[0]}`);
  }
  assert.deepEqual([...served], ["new"]);
});
