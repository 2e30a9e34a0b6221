/** A loss of power leaves the log, and takes states on which the others have counted. Then the liar falls silent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { put, readKey, TestCluster, type TestOptions } from "./testing/cluster.ts";
import { assertGoesOn, change } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";
import { transfers } from "./testing/transfers.ts";
import { writeKeys } from "./testing/writes.ts";

const LIAR = 0;

/** The states of members 1 and 2 are on disk as they are now. */
function open(certifyInstances = 4, options: TestOptions = {}): TestCluster {
  const cluster = new TestCluster(
    4,
    { certifyInstances, checkpointInstances: 8, ...options },
    [],
    undefined,
    FIRST_RULES,
  );
  for (const member of [1, 2]) {
    cluster.kill(member);
    cluster.nodes[member]!.engine = new MemoryEngine({ crashable: true });
    cluster.start(member, "fresh");
  }
  cluster.run(300);
  for (const { engine } of cluster.nodes) engine.flush();
  return cluster;
}

function losePower(cluster: TestCluster, member: number): void {
  const node = cluster.nodes[member]!;
  cluster.crash(member);
  node.engine = node.engine.crash();
}

/** Member 2 votes while it puts a state in place, and member 1 hears nothing of that. Then member 3 is replaced, and gone. */
function decideBehindState(cluster: TestCluster): void {
  cluster.kill(2);
  writeKeys(cluster, 50);
  cluster.nodes[2]!.engine.lags = () => true;
  cluster.start(2);
  writeKeys(cluster, 150);
  cluster.drop = (from, to) => from === 1 || to === 1;
  for (let i = 1; i <= 100; i++) {
    cluster.submit(3, put("acknowledged", `${i}`));
    cluster.run(20);
  }
  const signed = change(cluster, 3, [0, 1, 2, 4]);
  assert.ok(cluster.nodes[2]!.replica.isInstalling);
  cluster.kill(3);
  cluster.drop = (from) => from === LIAR;
  losePower(cluster, 2);
  cluster.start(2);
  cluster.join(signed);
}

for (const certifyInstances of [1, 4])
  test(`what was decided behind a state that never came to the disk is taken from the own log (${certifyInstances})`, () => {
    const cluster = open(certifyInstances);
    decideBehindState(cluster);
    assertGoesOn(cluster, 1);
    assert.deepEqual(readKey(cluster, 1, "acknowledged"), [["100", 100]]);
  });

test("nothing is taken that the log gives back otherwise, and it is read again", (context) => {
  const cluster = open();
  decideBehindState(cluster);
  const node = cluster.nodes[2]!;
  const read = node.read.bind(node);
  const { mock } = context.mock.method(node, "read", (sequence: number) => {
    const record = read(sequence)?.slice();
    const at = Buffer.from(record ?? []).indexOf("acknowledged");
    return at < 0 ? record : record!.with(at, 0);
  });
  cluster.run(5_000);
  assert.equal(transfers(cluster, "done", 2), 1);
  assert.equal(node.replica.lastDecided, cluster.nodes[1]!.replica.lastDecided);
  assert.ok(mock.callCount() < 100, `${mock.callCount()} reads`);
  mock.restore();
  assertGoesOn(cluster, 1);
  assert.deepEqual(readKey(cluster, 1, "acknowledged"), [["100", 100]]);
});

for (const isSlow of [false, true])
  test(`a member counts for the next change only once the state that it took is on its ${isSlow ? "slow " : ""}disk`, () => {
    const cluster = open();
    const node = cluster.nodes[2]!;
    cluster.kill(2);
    writeKeys(cluster, 40);
    cluster.join(change(cluster, 1, [0, 1, 2, 4]));
    cluster.kill(3);
    writeKeys(cluster, 100);
    node.engine.lags = () => isSlow && !node.replica.isInstalling;
    cluster.start(2);
    cluster.run(3_000);
    assert.ok(node.replica.serving && transfers(cluster, "done", 2) === 1);
    losePower(cluster, 2);
    const viewOf = (member: number) => cluster.nodes[member]!.succession.membership;
    cluster.alter = (from) => (from === LIAR && viewOf(LIAR).viewId === 3 ? [] : undefined);
    const signed = changeTo(viewOf(1), [0, 1, 2, 5]);
    const id = cluster.submit(1, { type: "changeMembers", ...signed });
    cluster.run(500);
    assert.equal(cluster.clusterResults.get(id)!.refusal, isSlow ? "notReady" : undefined);
    if (!isSlow) cluster.join(signed);
    cluster.kill(4);
    cluster.start(2);
    assertGoesOn(cluster, 1);
  });

for (const writes of [0, 3, 40])
  test(`a second loss of power, while the log is repeated, leaves the newcomer a state (${writes} writes)`, (context) => {
    const cluster = open();
    const slow = [1, 2].map((member) => ({ member, node: cluster.nodes[member]! }));
    // No state comes to their disks, and so their logs are not cut.
    const logs = cluster.nodes.map(({ log }) => [...log]);
    cluster.observe = (member, output) => {
      if (output.type === "append") logs[member]?.push(output);
    };
    for (const { node } of slow) node.engine.lags = () => true;
    const signed = change(cluster, 1, [0, 1, 2, 4]);
    cluster.kill(3);
    writeKeys(cluster, writes);
    const hashing = context.mock.method(Store.prototype, "work", () => true);
    writeKeys(cluster, 2);
    cluster.run(50);
    cluster.drop = (from) => from === LIAR;
    for (const { member, node } of slow) {
      node.log = logs[member]!;
      losePower(cluster, member);
    }
    for (const { member } of slow) cluster.start(member);
    cluster.run(100);
    for (const { member, node } of slow) {
      assert.equal(node.succession.membership.viewId, 2);
      node.engine.flush();
      losePower(cluster, member);
    }
    hashing.mock.restore();
    for (const { member } of slow) cluster.start(member);
    cluster.join(signed);
    assertGoesOn(cluster, 1);
  });

/** The liar's clients write, until it has decided this instance. */
function writeUpTo(cluster: TestCluster, cid: number): void {
  for (let i = 0; i < 1_000 && cluster.nodes[LIAR]!.replica.lastDecided < cid; i++) {
    const id = cluster.submit(LIAR, put(`key${i}`, "v"));
    for (let ms = 0; ms < 5_000 && !cluster.results.has(id); ms += 10) cluster.run(10);
  }
  assert.ok(cluster.nodes[LIAR]!.replica.lastDecided >= cid);
}

test("who has lost a state shows its certificate to those that have the decisions, and no proof", () => {
  const cluster = open(32, { checkpointInstances: 64, keptCheckpoints: 4 });
  cluster.kill(2);
  const last = 6 * 64 + 8;
  writeUpTo(cluster, last - 20);
  // Member 1 counts these unchecked, and gets no signature of the liar for the checkpoint.
  cluster.alter = (from, to, bytes) => {
    const message = from === LIAR && to === 1 ? decodeMessage(bytes) : undefined;
    if (message?.type === "checkpoint") return [];
    if (message?.type !== "accept" || message.cid <= last - 20) return undefined;
    return [encodeMessage({ ...message, signature: new Uint8Array(64) }).slice()];
  };
  writeUpTo(cluster, last);
  cluster.kill(1);
  cluster.alter = () => undefined;
  const node = cluster.nodes[2]!;
  node.engine.lags = () => true;
  cluster.start(2);
  for (let ms = 0; ms < 10_000 && !node.replica.isInstalling; ms += 10) cluster.run(10);
  assert.ok(node.replica.isInstalling);
  writeUpTo(cluster, last + 10);
  const signed = change(cluster, 3, [0, 1, 2, 4]);
  cluster.kill(3);
  cluster.drop = (from) => from === LIAR;
  losePower(cluster, 2);
  cluster.start(2);
  cluster.start(1);
  cluster.join(signed);
  assertGoesOn(cluster, 1, 30_000);
});
