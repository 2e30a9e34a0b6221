/** Bodies of past decisions leave memory, and are read from the log for whoever needs them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { decidedBundles } from "../consensus/past-bodies.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const LATE = 3;
const WRITES = 30;
const VALUE_SIZE_BYTES = 1000;
const HELD_SIZE_BYTES = 5 * VALUE_SIZE_BYTES;

/** One member was away for all writes. */
function afterWrites(): TestCluster {
  const cluster = new TestCluster(4, { heldBodiesSizeBytes: HELD_SIZE_BYTES });
  cluster.run(50);
  cluster.kill(LATE);
  for (let i = 0; i < WRITES; i++) {
    cluster.submit(0, put(`key${i}`, "x".repeat(VALUE_SIZE_BYTES)));
    cluster.run(20);
  }
  return cluster;
}

function coreOf(cluster: TestCluster, member: number): Core {
  return cluster.nodes[member]!.replica.seat as Core;
}

function heldSizeBytes({ history }: Core): number {
  let sizeBytes = 0;
  for (let cid = history.first; cid <= history.last; cid++)
    for (const body of history.get(cid)!.bodies ?? []) sizeBytes += body.length;
  return sizeBytes;
}

/** Changes a byte of the value of the first write, as a disk might. */
function rot(cluster: TestCluster, member: number): void {
  const node = cluster.nodes[member]!;
  const at = node.log.findIndex(({ record }) => record.length > VALUE_SIZE_BYTES);
  const record = node.log[at]!.record.slice();
  record[record.length - VALUE_SIZE_BYTES / 2]! ^= 1;
  node.log[at] = { ...node.log[at]!, record };
}

test("only the newest bodies stay in memory, also after a restart", () => {
  const cluster = afterWrites();
  for (const life of ["first", "second"]) {
    const core = coreOf(cluster, 1);
    assert.ok(core.history.sizeBytes > WRITES * VALUE_SIZE_BYTES, life);
    const held = heldSizeBytes(core);
    assert.ok(held > HELD_SIZE_BYTES / 2 && held <= HELD_SIZE_BYTES, `${held} bytes in its ${life} life`);
    cluster.kill(1);
    cluster.start(1);
  }
});

test("a member that was away catches up by what the others read from their logs", () => {
  const cluster = afterWrites();
  const readCount = () => cluster.nodes.reduce((sum, node) => sum + node.readCount, 0);
  assert.equal(readCount(), 0, "nothing is read while nobody is late");
  cluster.start(LATE);
  cluster.run(500);
  assert.equal(cluster.nodes[LATE]!.replica.store.revision, WRITES + 1);
  assert.ok(readCount() >= WRITES - 5);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "transfer" || event.kind === "misbehaviour"));
});

test("bodies that are not on disk yet stay in memory", () => {
  const cluster = afterWrites();
  cluster.start(LATE);
  cluster.stallDisk(LATE, true);
  cluster.run(500);
  assert.ok(heldSizeBytes(coreOf(cluster, LATE)) > WRITES * VALUE_SIZE_BYTES);
});

test("what a disk has changed in a log is executed by nobody, and a late member gets it of another one", () => {
  const cluster = afterWrites();
  const cids = Array.from({ length: coreOf(cluster, 0).history.last }, (_, i) => i + 1);
  const lost = () => cids.filter((cid) => decidedBundles(coreOf(cluster, 0), cid) === undefined);
  assert.deepEqual(lost(), []);
  rot(cluster, 0);
  assert.equal(lost().length, 1);
  cluster.nodes[1]!.read = () => undefined;
  cluster.start(LATE);
  cluster.run(5_000);
  assert.equal(cluster.nodes[LATE]!.replica.store.revision, WRITES + 1);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "diverged" || event.kind === "convicted"));
});

test("whoever asks for old decisions again and again pays for each that is read", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  for (let i = 0; i < 300; i++) {
    cluster.submit(0, put("key", ""));
    cluster.run(8);
  }
  let answers = 0;
  cluster.drop = (from, to, bytes) => {
    const isAnswer = from === 1 && to === LATE && decodeMessage(bytes).type === "decisions";
    if (isAnswer) answers++;
    return isAnswer;
  };
  for (let i = 0; i < 600; i++) {
    cluster.send(LATE, 1, { type: "decisionsRequest", from: 1 });
    cluster.run(6);
  }
  // What was saved up, and earned in these seconds, at some 35 units for 256 decisions.
  assert.ok(answers > 200 && answers < 400, `${answers} answers`);
});
