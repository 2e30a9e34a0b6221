import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { decodeLogEntry } from "../consensus/log-records.ts";
import { decodeMessage, type MessageType } from "../consensus/messages.ts";
import type { Store } from "../store/store.ts";
import { putOf } from "../store/test-kit.ts";
import { Checkpoints } from "./checkpoints.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const LATE = 3;

function write(cluster: TestCluster, upTo: number): void {
  while (cluster.nodes[0]!.replica.lastDecided < upTo) {
    cluster.submit(0, put("key", `${cluster.now}`));
    cluster.run(10);
  }
}

/** Messages of these types do not reach the late member. */
function withhold(cluster: TestCluster, ...types: readonly MessageType[]): void {
  cluster.drop = (_, to, bytes) => to === LATE && types.includes(decodeMessage(bytes).type);
}

function stableAt(cluster: TestCluster, member: number): number[] {
  return cluster.traces.flatMap(({ member: who, event }) =>
    who === member && event.kind === "checkpoint" && event.stable ? [event.cid] : [],
  );
}

/** Instances whose decision the member's log holds. */
function logged(cluster: TestCluster, member: number): number[] {
  const cids = cluster.nodes[member]!.log.flatMap(({ record }) => {
    const entry = decodeLogEntry(record);
    return entry.type === "decision" ? [entry.certificate.cid] : [];
  });
  return [...new Set(cids)].sort((a, b) => a - b);
}

test("a checkpoint that all have signed becomes stable once, and the log is kept from the one before", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4, keptCheckpoints: 4 });
  cluster.run(50);
  write(cluster, 7);
  // The late member gets the others' CHECKPOINTs before it has the instance's value, and then decides it itself.
  withhold(cluster, "propose", "value", "decisions");
  write(cluster, 8);
  cluster.run(50);
  withhold(cluster, "decisions");
  cluster.run(500);
  for (const member of [0, LATE]) {
    assert.deepEqual(stableAt(cluster, member), [4, 8], `member ${member}`);
    assert.deepEqual(logged(cluster, member), [5, 6, 7, 8], `member ${member}`);
  }
});

test("a member that caught up by a run of decisions asks for the ACCEPTs of the checkpoint inside it", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4, keptCheckpoints: 4 });
  cluster.run(50);
  write(cluster, 6);
  withhold(cluster, "propose", "write", "accept", "decisions");
  write(cluster, 11);
  cluster.drop = () => false;
  cluster.run(2_000);
  assert.equal(cluster.nodes[LATE]!.replica.lastExecuted, 11);
  assert.deepEqual(stableAt(cluster, LATE), [4, 8]);
  assert.deepEqual(logged(cluster, LATE), logged(cluster, 0));
  // It asks no more once it has them.
  let asked = 0;
  cluster.observe = (member, output) => {
    if (member !== LATE || output.type !== "send") return;
    if (decodeMessage(output.bytes).type === "acceptRequest") asked += 1;
  };
  cluster.run(2_000);
  assert.equal(asked, 0);
});

test("a member that shows its CHECKPOINTs to some only does not set the others apart", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(3);
  cluster.drop = (from, to, bytes) => from === 0 && to === 2 && decodeMessage(bytes).type === "checkpoint";
  for (let i = 0; i < 5; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(10);
  }
  const kept = () => [1, 2].map((member) => cluster.nodes[member]!.replica.store.checkpoint()?.cid);
  assert.deepEqual(kept(), [4, undefined]);
  cluster.run(5_000);
  assert.deepEqual(kept(), [4, 4]);
});

test("logs stay bounded while one member is away and another keeps its CHECKPOINTs back", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 16 });
  cluster.run(50);
  cluster.kill(LATE);
  cluster.alter = (from, _to, bytes) =>
    from === 2 && decodeMessage(bytes).type === "checkpoint" ? [] : undefined;
  const records = [400, 800].map((upTo) => {
    write(cluster, upTo);
    return [0, 1].map((member) => cluster.nodes[member]!.log.length);
  });
  for (const count of records.flat()) assert.ok(count < 400, `${records}`);
  // What is cut can be had as a state.
  cluster.start(LATE);
  cluster.run(3_000);
  assert.equal(cluster.nodes[LATE]!.replica.lastExecuted, cluster.nodes[0]!.replica.lastExecuted);
});

test("a member that took a state over keeps nothing of its log from before", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  cluster.run(50);
  write(cluster, 5);
  cluster.kill(LATE);
  write(cluster, 25);
  assert.deepEqual(logged(cluster, LATE), [1, 2, 3, 4, 5]);
  cluster.start(LATE);
  cluster.run(500);
  assert.equal(logged(cluster, LATE)[0], 25);
});

test("what is written over again and again leaves the disk soon, however small the requests are", () => {
  const sizeBytes = 100_000;
  const cluster = new TestCluster(4, { checkpointSizeBytes: 4 * sizeBytes, certifyInstances: 4 });
  cluster.run(50);
  cluster.submit(0, put("large", "x".repeat(sizeBytes)));
  cluster.run(50);
  const before = stableAt(cluster, 0).length;
  for (let i = 0; i < 12; i++) {
    cluster.submit(0, { type: "put", put: putOf("large", "", { ignoreValue: true }) });
    cluster.run(50);
  }
  cluster.run(500);
  assert.ok(stableAt(cluster, 0).length >= before + 2, `stable: ${stableAt(cluster, 0)}`);
});

/** What the store is asked to work off at once, with so much history and so many checkpoints that wait. */
function budgetOf(historyMib: number, waiting: number): number {
  let budget = 0;
  const core = {
    membership: { n: 4 },
    history: { sizeBytesAfter: () => historyMib << 20 },
  } as unknown as Core;
  const store = {
    hasWork: false,
    captureCheckpoint: () => {},
    computedCheckpoint: () => undefined,
    work: (records: number) => (budget = records),
  } as unknown as Store;
  const unused = () => assert.fail();
  const host = {
    core,
    store,
    isChosen: () => false,
    diverged: unused,
    trace: unused,
    truncate: unused,
    logProofs: unused,
  };
  const checkpoints = new Checkpoints(host);
  for (let cid = 1; cid <= waiting; cid++) checkpoints.capture(cid, new Uint8Array(0));
  checkpoints.work(1, true);
  return budget;
}

test("checkpoints are computed in larger steps where decisions pile up behind them, or others wait", () => {
  const usual = budgetOf(0, 1);
  assert.ok(usual > 0);
  assert.ok(budgetOf(200, 1) >= 3 * usual);
  assert.ok(budgetOf(400, 1) >= 6 * usual);
  assert.ok(budgetOf(0, 2) >= 4 * usual);
});
