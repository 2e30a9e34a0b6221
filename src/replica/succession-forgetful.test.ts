/** Masters that have lost their disks, or have no state yet, while the members change. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Divergence } from "./divergence.ts";
import { isPlain, unwrap, wrap, wrapAnnouncement } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";

function read(bytes: Uint8Array): (Message & { readonly viewId: number }) | undefined {
  const envelope = unwrap(bytes.slice());
  return envelope.type === "ofView"
    ? { ...decodeMessage(envelope.bytes), viewId: envelope.viewId }
    : undefined;
}

function open(n: number, checkpointInstances = n === 4 ? 8 : 4_096) {
  // So that the view before has its decisions when the log is cut.
  const { heldBodiesSizeBytes } = DEFAULT_OPTIONS;
  const cluster = new TestCluster(
    n,
    { certifyInstances: 4, checkpointInstances, heldBodiesSizeBytes },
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

test("a learner's probation is over for good, also where it is down when it is promoted", () => {
  const { cluster, write, change } = open(4);
  const signed = change([0, 1, 2, 3], [4]);
  cluster.run(200);
  cluster.join(signed);
  cluster.run(1_200);
  cluster.kill(4);
  cluster.start(4, "lost");
  cluster.run(600);
  write(30);
  cluster.run(600);
  cluster.kill(4);
  change([0, 1, 2, 3, 4]);
  for (let i = 0; i < 500 && cluster.nodes[0]!.succession.membership.viewId < 3; i++) cluster.run(1);
  cluster.kill(3);
  cluster.start(4);
  assertGoesOn(cluster, 2, 10_000);
});

test("a second restart ends no probation", () => {
  const { cluster, write, change } = open(4);
  write(20);
  change([0, 1, 2, 3]);
  cluster.run(1_500);
  write(30);
  cluster.kill(1);
  const node = cluster.nodes[1]!;
  node.engine = new MemoryEngine();
  cluster.drop = (_, to) => to === 1;
  cluster.start(1, "uncertain");
  cluster.run(50);
  cluster.kill(1);
  cluster.start(1);
  cluster.drop = (_, to, bytes) => to === 1 && read(bytes)?.type === "fenceReply";
  cluster.run(2_000);
  assert.deepEqual([node.succession.membership.viewId, node.replica.hasLostPromises], [2, true]);
});

test("a probation outlasts a loss of power that leaves the state in the next view, and the log in the one before", () => {
  const lost = 3;
  const { cluster, write, change } = open(4, 4_096);
  write(2);
  change([0, 1, 2, 3]);
  cluster.run(100);
  write(2);
  cluster.handOver(0);
  write(4);
  cluster.kill(lost);
  cluster.observe = (member, output) => {
    if (member !== lost || output.type !== "append") return;
    if (unwrap(output.record).type === "ending") cluster.stallDisk(lost, true);
  };
  cluster.drop = (_, to, bytes) => to === lost && read(bytes)?.type === "reminder";
  cluster.start(lost, "lost");
  const node = cluster.nodes[lost]!;
  for (let ms = 0; ms < 1_000 && !node.diskStalls; ms++) cluster.run(1);
  cluster.crash(lost);
  Object.assign(node, { asked: node.durable, diskStalls: false });
  cluster.start(lost);
  const atStart = [node.succession.membership.viewId, node.replica.hasLostPromises];
  cluster.run(1_500);
  assert.deepEqual([...cluster.nodes[0]!.replica.cluster.convictions.shutOut], []);
  assert.deepEqual(atStart, [2, true]);
  assert.ok(node.replica.serving && !node.replica.hasLostPromises);
});

test("who jumped to a view, restarted, and came to it by decisions after all, votes there at once", () => {
  const [liar, late] = [0, 1];
  const { cluster, write, change } = open(4, 4_096);
  cluster.run(1_000);
  cluster.kill(late);
  write(3);
  let run: Uint8Array | undefined;
  cluster.observe = (from, output) => {
    if (from === liar && output.type === "send" && read(output.bytes)?.type === "decisions")
      run ??= output.bytes.slice();
  };
  const isVote = (bytes: Uint8Array) =>
    read(bytes)?.viewId === 2 && ["propose", "write", "accept"].includes(read(bytes)!.type);
  cluster.drop = (from, to, bytes) => to === late || (from === liar && isVote(bytes));
  const signed = change([0, 1, 2, 4]);
  cluster.run(300);
  cluster.kill(3);
  cluster.join(signed);
  cluster.run(500);
  cluster.start(late);
  cluster.send(late, liar, { type: "decisionsRequest", from: cluster.nodes[late]!.replica.lastDecided + 1 });
  cluster.run(5);
  cluster.kill(late);
  // The others forget the view before.
  cluster.now += 61_000;
  cluster.run(100);
  cluster.drop = (from, to, bytes) => from === liar || (to === late && read(bytes)?.type === "stateReply");
  cluster.start(late);
  for (let i = 0; i < 3_000 && cluster.nodes[late]!.succession.membership.viewId < 2; i++) cluster.run(1);
  cluster.run(20);
  cluster.kill(late);
  cluster.start(late);
  cluster.drop = () => false;
  cluster.send(liar, late, run!);
  cluster.run(1);
  cluster.drop = (from) => from === liar;
  assertGoesOn(cluster, 2, 1_500);
});

test("two masters that have missed two removals come back, though a third is down", () => {
  const { cluster, write, change } = open(7);
  cluster.run(1_000);
  for (const late of [3, 4]) cluster.kill(late);
  write(3);
  change([0, 1, 2, 3, 4, 5]);
  cluster.run(1_500);
  cluster.kill(6);
  change([0, 1, 2, 3, 4]);
  cluster.run(500);
  cluster.kill(5);
  cluster.now += 61_000;
  cluster.run(100);
  cluster.kill(0);
  for (const late of [3, 4]) cluster.start(late);
  assertGoesOn(cluster, 2, 10_000);
});

test("a master whose state was set aside signs nothing anew in a view that its log was cut behind", () => {
  const { cluster, write, change } = open(4);
  const reports: Message[] = [];
  let authority: Message | undefined;
  cluster.observe = (member, output) => {
    const message = output.type === "send" && output.to === 1 ? read(output.bytes) : undefined;
    if (message?.viewId !== 1) return;
    if (message.type === "authority") authority ??= message;
    if (message.type === "stopData" && member === 3) reports.push(message);
  };
  write(5);
  cluster.handOver(0);
  write(10);
  change([0, 1, 2, 3]);
  write(50);
  cluster.kill(3);
  cluster.nodes[3]!.engine = new MemoryEngine();
  cluster.start(3);
  cluster.run(20);
  const before = reports.length;
  assert.ok(before > 0 && authority !== undefined);
  assert.equal(cluster.nodes[3]!.succession.membership.viewId, 1);
  cluster.send(1, 3, authority);
  cluster.run(1_500);
  assert.equal(reports.length, before, "a second report would convict it");
  write(10);
  cluster.run(500);
  const { replica } = cluster.nodes[3]!;
  assert.ok(replica.serving && !replica.hasLostPromises);
});

test("a master whose state was set aside fences no read in a view that has ended, neither its own nor another's", () => {
  const { cluster, write, change } = open(4);
  const [late, emptied, liar] = [0, 1, 3];
  cluster.handOver(late);
  write(10);
  const oldLog = [...cluster.nodes[liar]!.log];
  cluster.drop = (from, to) => from === late || to === late;
  change([0, 1, 2, 3], [4]);
  write(70);
  cluster.drop = (from, to) => from === 2 || to === 2;
  for (const member of [emptied, liar]) {
    cluster.kill(member);
    cluster.nodes[member]!.engine = new MemoryEngine();
  }
  Object.assign(cluster.nodes[liar]!, { log: oldLog, durable: 0, asked: 0 });
  cluster.start(emptied);
  cluster.start(liar);
  cluster.run(500);
  const reads = [cluster.fence(late), cluster.fence(emptied)];
  cluster.run(500);
  assert.equal(cluster.nodes[late]!.succession.membership.viewId, 1);
  for (const id of reads) assert.notEqual(cluster.results.get(id), "fenced");
});

test("a view is not announced before the certificate of its first state is on disk", () => {
  const { cluster } = open(4);
  const [liar, witness, late] = [0, 1, 2];
  cluster.kill(late);
  for (let i = 0; i < 40; i++) {
    cluster.submit(witness, put("k", `${i}`));
    cluster.run(15);
  }
  const held: Uint8Array[] = [];
  cluster.alter = (from, to, bytes) => {
    if (from !== liar || isPlain(bytes)) return undefined;
    if (to === witness) held.push(bytes.slice());
    return [];
  };
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(witness, { type: "changeMembers", ...signed });
  cluster.run(400);
  cluster.kill(3);
  // The liar's signature goes to one member, whose disk takes its time.
  cluster.stallDisk(witness, true);
  const isGiven = (bytes: Uint8Array) => ["checkpoint", "decided"].includes(read(bytes)?.type ?? "");
  cluster.alter = (from, to, bytes) =>
    from === liar && !(to === witness && isGiven(bytes)) ? [] : undefined;
  for (const bytes of held.filter(isGiven)) cluster.send(liar, witness, bytes);
  const { succession } = cluster.nodes[witness]!;
  for (let ms = 0; ms < 1_500 && !succession.replica.offersState; ms++) cluster.run(1);
  assert.ok(succession.replica.offersState);
  let announcements = 0;
  cluster.observe = (member, output) => {
    if (member !== witness || output.type !== "send") return;
    if (unwrap(output.bytes.slice()).type === "announcement") announcements++;
  };
  cluster.start(late);
  cluster.send(liar, late, wrapAnnouncement([signed]));
  cluster.run(1_000);
  assert.equal(announcements, 0);
  cluster.stallDisk(witness, false);
  cluster.run(3_000);
  assert.equal(cluster.nodes[late]!.succession.membership.viewId, 2);
});
