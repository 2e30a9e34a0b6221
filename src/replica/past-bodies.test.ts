/** Bodies of past decisions leave memory, and are read from the log for whoever needs them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { KeptDecision, RECENT_DECISIONS } from "../consensus/decision-history.ts";
import { readLog } from "../consensus/log-content.ts";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { decidedBundles, PastBodies } from "../consensus/past-bodies.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const LATE = 3;
const WRITES = 30;
const VALUE_SIZE_BYTES = 1000;
const HELD_SIZE_BYTES = 10 * VALUE_SIZE_BYTES;

function write(cluster: TestCluster, count: number, sizeBytes = 0): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(0, put(`key${i}`, "x".repeat(sizeBytes)));
    cluster.run(10);
  }
}

/** One member was away for all writes. */
function afterWrites(): TestCluster {
  const cluster = new TestCluster(4, { heldBodiesSizeBytes: HELD_SIZE_BYTES });
  cluster.run(50);
  cluster.kill(LATE);
  write(cluster, WRITES, VALUE_SIZE_BYTES);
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
    assert.ok(held > VALUE_SIZE_BYTES && held <= HELD_SIZE_BYTES, `${held} bytes in its ${life} life`);
    const { digest } = core.history.get(2)!;
    assert.equal(digest.buffer.byteLength, digest.length, "no digest keeps a record of the log in memory");
    cluster.kill(1);
    cluster.start(1);
  }
});

/** The buffers that would stay in memory with this. */
function buffersOf(held: unknown): ArrayBufferLike[] {
  if (held instanceof Uint8Array) return [held.buffer];
  if (typeof held !== "object" || held === null) return [];
  return (held instanceof Map ? [...held.values()] : Object.values(held)).flatMap(buffersOf);
}

test("a start holds no record of an old decision in memory, not for a moment", () => {
  const cluster = afterWrites();
  const core = coreOf(cluster, 1);
  const records = cluster.nodes[1]!.log.map(({ sequence, record }) => ({ sequence, record: record.slice() }));
  const held = new Set(buffersOf(readLog(core, records, core.lastDecided)));
  const large = records.filter(({ record }) => record.length > VALUE_SIZE_BYTES);
  assert.equal(large.length, WRITES);
  const kept = large.map(({ record }) => held.has(record.buffer));
  assert.deepEqual(
    kept,
    large.map((_, i) => i >= WRITES - RECENT_DECISIONS),
  );
});

test("masters that have restarted hand out what they left in their logs", () => {
  const cluster = afterWrites();
  for (const member of [0, 1, 2]) {
    cluster.kill(member);
    cluster.start(member);
  }
  cluster.start(LATE);
  cluster.run(5_000);
  assert.equal(cluster.nodes[LATE]!.replica.store.revision, WRITES + 1);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "transfer"));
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

test("a member that is mended, and cannot read what it has to execute again, gets a newer state of an idle cluster", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 16 });
  cluster.run(50);
  write(cluster, 20);
  const node = cluster.nodes[1]!;
  node.read = () => undefined;
  cluster.drop = (_, to, bytes) =>
    to === 1 && ["checkpointCertificate", "stateReply"].includes(decodeMessage(bytes).type);
  node.replica.store.noteDamage();
  write(cluster, 20);
  cluster.drop = () => false;
  cluster.run(10_000);
  assert.ok(node.replica.serving);
});

test("also where its first questions for one come too soon after the last checkpoint", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(50);
  cluster.submit(2, { type: "askCheckpoint" });
  write(cluster, 45);
  const node = cluster.nodes[1]!;
  const [read, lastLost] = [node.read.bind(node), node.durable];
  node.read = (sequence) => (sequence > lastLost ? read(sequence) : undefined);
  node.replica.store.noteDamage();
  cluster.run(30_000);
  assert.ok(!node.replica.serving);
  cluster.run(45_000);
  assert.ok(node.replica.serving);
});

test("also where what it could execute again is found right only after that", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 16 });
  cluster.run(50);
  write(cluster, 20);
  const node = cluster.nodes[1]!;
  const late: [number, Message][] = [];
  let takesState = false;
  cluster.drop = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to !== 1 || message.type === "checkpointCertificate") return false;
    if (message.type === "stateReply") return !takesState;
    // Votes say what came of the instance before theirs. Those for later ones make it write its log.
    if (from === 0 || (message.type === "write" && message.cid > 24)) return false;
    late.push([from, message]);
    return true;
  };
  node.replica.store.noteDamage();
  write(cluster, 3);
  cluster.run(1_000);
  const [read, lastKept] = [node.read.bind(node), node.replica.nextSequence - 1];
  node.read = (sequence) => (sequence > lastKept ? undefined : read(sequence));
  write(cluster, 1);
  cluster.run(1_000);
  write(cluster, 3);
  takesState = true;
  for (let i = 0; i < 5_000 && !cluster.traces.some(({ event }) => event.kind === "mended"); i++)
    cluster.run(1);
  cluster.run(2);
  assert.equal(node.replica.store.revision, 24);
  cluster.drop = () => false;
  for (const [from, message] of late) cluster.send(from, 1, message);
  cluster.run(20_000);
  assert.equal(node.replica.store.revision, 28);
});

test("a read of the log that fails is tried again, after a pause", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(50);
  cluster.submit(2, { type: "askCheckpoint" });
  write(cluster, 45);
  const node = cluster.nodes[1]!;
  const read = node.read.bind(node);
  const failedAtMs: number[] = [];
  node.read = (sequence) => {
    if (cluster.now - (failedAtMs[0] ?? cluster.now) >= 2_500) return read(sequence);
    failedAtMs.push(cluster.now);
    return undefined;
  };
  node.replica.store.noteDamage();
  cluster.run(5_000);
  assert.ok(node.replica.serving);
  assert.equal(node.replica.store.revision, 46);
  assert.ok(failedAtMs.length > 1 && failedAtMs.length <= 5, `${failedAtMs.length} reads failed`);
});

test("also where its state was found right before that read", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(50);
  cluster.submit(2, { type: "askCheckpoint" });
  write(cluster, 45);
  const node = cluster.nodes[1]!;
  const [read, lastKept] = [node.read.bind(node), node.replica.nextSequence + 8];
  node.read = (sequence) => (sequence > lastKept ? undefined : read(sequence));
  cluster.drop = (_, to, bytes) => to === 1 && decodeMessage(bytes).type === "stateReply";
  node.replica.store.noteDamage();
  write(cluster, 12);
  cluster.drop = () => false;
  cluster.run(3_000);
  assert.ok(node.replica.store.revision > 46 && node.replica.store.revision < 58);
  node.read = read;
  cluster.run(2_000);
  assert.equal(node.replica.store.revision, 58);
  assert.ok(node.replica.serving);
});

test("what was decided while a state was on its way is read a little in each turn", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 16 });
  cluster.run(50);
  write(cluster, 20);
  const node = cluster.nodes[1]!;
  cluster.drop = (_, to, bytes) => to === 1 && decodeMessage(bytes).type === "stateReply";
  node.replica.store.noteDamage();
  write(cluster, 6, 1_000_000);
  let [readBefore, readAtOnce] = [node.readCount, 0];
  cluster.observe = (member) => {
    if (member !== 1) return;
    readAtOnce = Math.max(readAtOnce, node.readCount - readBefore);
    readBefore = node.readCount;
  };
  cluster.drop = () => false;
  cluster.run(5_000);
  assert.equal(node.replica.store.revision, 27);
  assert.ok(node.readCount >= 5);
  assert.ok(readAtOnce <= 6, `${readAtOnce} records in one turn`);
});

test("who missed a change of members is led to the new view when the log of the old one is cut", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  cluster.run(50);
  cluster.kill(LATE);
  write(cluster, 3);
  cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  cluster.run(300);
  write(cluster, 40);
  cluster.start(LATE);
  cluster.run(2_000);
  assert.equal(cluster.nodes[LATE]!.replica.store.revision, 44);
});

test("decisions without bundles, of which a leader can have any number made, do not pile up", () => {
  const past = new PastBodies({ firstSequence: 1, read: () => undefined }, HELD_SIZE_BYTES);
  const none = { accepts: [], claim: undefined, loggedIn: 0, certificate: undefined };
  const entry = { regency: 1, digest: new Uint8Array(32), encodedValue: new Uint8Array(52), ...none };
  const all = Array.from({ length: 100 }, (_, i) => {
    return new KeptDecision(
      { ...entry, cid: i + 1 },
      { bodies: [], bodiesSizeBytes: 0, bodySequence: i + 1 },
      0,
    );
  });
  for (const kept of all) past.add(kept);
  past.release(all.length);
  assert.ok(all.filter(({ bodies }) => bodies !== undefined).length <= 10);
});

// What was saved up, and earned in these seconds, at 129 units for 256 small decisions, and 31 for one of 1 MB.
for (const [what, count, sizeBytes, answersMax] of [
  ["small", 300, 0, 45],
  ["large", 3, 1_000_000, 170],
] as const) {
  test(`whoever asks for ${what} old decisions again and again pays for what is read`, () => {
    const cluster = new TestCluster();
    cluster.run(50);
    write(cluster, count, sizeBytes);
    let answers = 0;
    cluster.alter = (from, to, bytes) => {
      if (from !== 1 || to !== LATE || bytes.length < 10_000) return undefined;
      answers++;
      return [];
    };
    for (let i = 0; i < 600; i++) {
      cluster.send(LATE, 1, { type: "decisionsRequest", from: 1 });
      cluster.run(6);
    }
    assert.ok(answers > answersMax / 2 && answers < answersMax, `${answers} answers`);
    assert.equal(coreOf(cluster, 1).budget.refused(LATE), 0, "what else it says is heard");
    const usedUp = (member: number) => cluster.nodes[1]!.replica.budgetCounts(member).logReadsUsedUp;
    assert.ok(usedUp(LATE) > answers / 2 && usedUp(LATE) <= answers, `counted ${usedUp(LATE)} times`);
    assert.deepEqual([usedUp(0), usedUp(9)], [0, 0]);
  });
}
