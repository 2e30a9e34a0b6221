/** Masters that have lost their disks, or have no state yet, while the members change. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { Divergence } from "./divergence.ts";
import { unwrap, wrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

function read(bytes: Uint8Array): (Message & { readonly viewId: number }) | undefined {
  const envelope = unwrap(bytes.slice());
  return envelope.type === "ofView"
    ? { ...decodeMessage(envelope.bytes), viewId: envelope.viewId }
    : undefined;
}

function open(n: number) {
  const cluster = new TestCluster(
    n,
    { certifyInstances: 4, checkpointInstances: n === 4 ? 8 : 4_096 },
    [],
    undefined,
    10,
  );
  cluster.run(300);
  const write = (count: number) => {
    for (let i = 0; i < count; i++) {
      cluster.submit(2, put("k", `${i}`));
      cluster.run(15);
    }
  };
  const change = (members: number[], learners: number[] = []) => {
    const signed = changeTo(cluster.nodes[2]!.succession.membership, members, learners);
    cluster.submit(2, { type: "changeMembers", ...signed });
    return signed;
  };
  return { cluster, write, change };
}

for (const how of ["the leader has changed", "a liar names an instance far ahead"]) {
  test(`a learner that once lost its disk votes when it is promoted, though ${how}`, () => {
    const { cluster, write, change } = open(4);
    const signed = change([0, 1, 2, 3], [4]);
    cluster.run(200);
    cluster.join(signed);
    cluster.run(1_200);
    if (how.includes("leader")) cluster.handOver(cluster.nodes.findIndex(({ replica }) => replica.isLeading));
    else {
      cluster.alter = (from, to, bytes) => {
        const message = from === 3 && to === 4 ? read(bytes) : undefined;
        if (message?.type !== "fenceReply") return undefined;
        return [wrap(message.viewId, encodeMessage({ ...message, accepted: 2 ** 40 }).slice()).slice()];
      };
    }
    cluster.run(300);
    cluster.kill(4);
    cluster.start(4, "lost");
    cluster.run(600);
    write(30);
    cluster.run(600);
    change([0, 1, 2, 3, 4]);
    for (let i = 0; i < 500 && cluster.nodes[0]!.succession.membership.viewId < 3; i++) cluster.run(1);
    cluster.kill(3);
    const id = cluster.submit(0, put("x", "y"));
    cluster.run(4_000);
    assert.equal(typeof cluster.results.get(id), "object");
  });
}

test("who has lost its disk is on probation also in a view that it had jumped over", () => {
  const [liar, lost] = [1, 5];
  const all = [0, 1, 2, 3, 4, 5, 6];
  const { cluster, write, change } = open(7);
  let run: Uint8Array | undefined;
  cluster.observe = (from, output) => {
    if (from === liar && output.type === "send" && read(output.bytes)?.type === "decisions")
      run ??= output.bytes.slice();
  };
  write(3);
  change(all);
  cluster.run(100);
  cluster.send(lost, liar, { type: "decisionsRequest", from: 1 });
  cluster.run(1_200);
  write(10);
  change(all);
  cluster.run(300);
  cluster.kill(lost);
  cluster.drop = (_, to, bytes) => to === lost && read(bytes)?.type === "stateReply";
  cluster.start(lost, "lost");
  cluster.run(600);
  const view = () => cluster.nodes[lost]!.succession.membership.viewId;
  assert.equal(view(), 3);
  // Without a state it is back in the first view, and the liar alone leads it into the second.
  cluster.kill(lost);
  cluster.start(lost);
  cluster.drop = (from, to) => to === lost && from !== liar;
  cluster.send(liar, lost, run!);
  cluster.run(10);
  assert.deepEqual([view(), cluster.nodes[lost]!.replica.hasLostPromises], [2, true]);
});

test("a newcomer that waits for its state accuses no leader, and what it has executed is compared with nothing", (context) => {
  const { cluster, write, change } = open(4);
  write(20);
  const signed = change([0, 1, 2, 4]);
  cluster.run(300);
  const { mock } = context.mock.method(Divergence.prototype, "reported");
  cluster.drop = (_, to, bytes) => to === 4 && read(bytes)?.type === "stateReply";
  cluster.join(signed);
  cluster.run(100);
  for (let i = 0; i < 20; i++) {
    cluster.submit(4, put("k", "v"));
    write(1);
    cluster.run(300);
  }
  assert.equal(cluster.nodes[4]!.replica.lastExecuted, 0);
  assert.ok(mock.callCount() > 0 && mock.calls.every(({ arguments: [, cid] }) => cid > 0));
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "stop"),
    [],
  );
});

test("probation lasts beyond the first instance of a view, whatever members without a state answer", () => {
  const { cluster, change } = open(4);
  change([0, 1, 2, 3]);
  // Nothing is decided in the next view.
  cluster.drop = (_, __, bytes) => read(bytes)?.viewId === 2 && read(bytes)?.type === "propose";
  cluster.run(300);
  cluster.alter = (_, to, bytes) => {
    const message = to === 3 ? read(bytes) : undefined;
    if (message?.type !== "fenceReply") return undefined;
    return [wrap(message.viewId, encodeMessage({ ...message, accepted: 0, regency: 1 }).slice()).slice()];
  };
  cluster.kill(3);
  cluster.start(3, "lost");
  cluster.run(3_000);
  const { succession, replica } = cluster.nodes[3]!;
  assert.deepEqual(
    [succession.membership.viewId, replica.lastExecuted > 0, replica.hasLostPromises],
    [2, true, true],
  );
});
