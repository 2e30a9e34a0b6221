/** Clusters that begin with a state that was restored. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { rangeOf } from "../store/test-kit.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { ExecutionLog } from "./execution-log.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";
import { beginningWith } from "./testing/restored.ts";

/** Members that begin with these states; undefined: with none. */
function clusterOf(...states: readonly (string | undefined)[]): TestCluster {
  return beginAnew(new TestCluster(states.length), states);
}

function beginAnew(cluster: TestCluster, states: readonly (string | undefined)[]): TestCluster {
  states.forEach((_, member) => {
    cluster.kill(member);
  });
  // What is on its way is from members that have begun without a state.
  cluster.run(10);
  states.forEach((text, member) => {
    const node = cluster.nodes[member]!;
    node.engine = text === undefined ? new MemoryEngine() : beginningWith(text);
    node.log = [];
    cluster.start(member);
  });
  return cluster;
}

const valueAt = (cluster: TestCluster, member: number) =>
  cluster.nodes[member]!.replica.store.range(rangeOf("old")).kvs.map(({ value }) =>
    String.fromCharCode(...value),
  );

test("members that begin with the same state go on from its revision, and any of them can lose its disk soon", () => {
  const cluster = clusterOf("1", "1", "1", "1");
  cluster.run(1_000);
  assert.ok(cluster.nodes.every(({ replica }) => replica.serving));
  // Nobody has written anything.
  assert.ok(cluster.traces.some(({ event }) => event.kind === "checkpoint" && event.stable));
  const id = cluster.submit(0, put("new", "2"));
  cluster.run(100);
  assert.equal((cluster.results.get(id) as { type: string }).type, "put");
  assert.equal(cluster.nodes[3]!.replica.store.revision, 100);
  cluster.kill(3);
  cluster.start(3, "lost");
  cluster.run(10_000);
  assert.deepEqual(valueAt(cluster, 3), ["1"]);
  assert.ok(cluster.nodes[3]!.replica.serving);
});

/** Member 3 catches up from nothing while others write, and hears for a second nothing of their execution. Gives what it signs. */
function signedAfterLoss(
  cluster: TestCluster,
  restarts = false,
): { readonly early: Message[]; readonly late: Message[] } {
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) {
      cluster.submit(0, put("new", `${i}`));
      cluster.run(10);
    }
  };
  cluster.run(1_000);
  cluster.kill(3);
  write(20);
  const signed: Message[] = [];
  let isDeaf = true;
  cluster.drop = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    const report = message.type === "write" ? message.logged : message;
    const isReport = report !== undefined && "executedCid" in report && report.executedCid > 0;
    if (from === 3 && (message.type === "checkpoint" || isReport)) signed.push(message);
    return isDeaf && to === 3 && isReport;
  };
  cluster.alter = (_, to, bytes) => {
    const message = decodeMessage(bytes);
    if (!isDeaf || to !== 3 || message.type !== "heartbeat") return undefined;
    return [encodeMessage({ ...message, execution: undefined })];
  };
  cluster.start(3, "lost");
  write(20);
  if (restarts) {
    assert.ok(cluster.nodes[3]!.replica.lastExecuted > 0);
    cluster.kill(3);
    cluster.start(3);
  }
  write(80);
  const early = signed.splice(0);
  isDeaf = false;
  cluster.run(12_000);
  return { early, late: signed };
}

test("one that loses its disk soon signs nothing of what it executes without the restored keys", () => {
  const cluster = clusterOf("1", "1", "1", "1");
  assert.deepEqual(signedAfterLoss(cluster).early, []);
  assert.deepEqual(valueAt(cluster, 3), ["1"]);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "dissented"));
});

test("nor after a restart that comes before it is told", () => {
  assert.deepEqual(signedAfterLoss(clusterOf("1", "1", "1", "1"), true).early, []);
});

for (const lost of ["disk", "state"]) {
  test(`nor in the next view, where it comes there by a change of members: its ${lost} is lost`, () => {
    const cluster = new TestCluster(
      4,
      { keptCheckpoints: DEFAULT_OPTIONS.keptCheckpoints, certifyInstances: 1 },
      [],
      undefined,
      EXECUTION_RULES,
    );
    beginAnew(cluster, ["1", "1", "1", "1"]);
    cluster.run(1_500);
    const change = changeTo(cluster.membership, [0, 1, 2, 3, 4]);
    cluster.submit(0, { type: "changeMembers", ...change });
    cluster.run(300);
    cluster.join(change);
    cluster.run(300);
    cluster.kill(3);
    cluster.run(50);
    cluster.nodes[3]!.engine = new MemoryEngine();
    cluster.start(3, lost === "disk" ? "lost" : "clean");
    for (let i = 0; i < 400; i++) {
      cluster.submit(0, put("new", `${i}`));
      cluster.run(30);
    }
    assert.equal(cluster.nodes[3]!.succession.membership.viewId, 2);
    assert.deepEqual(valueAt(cluster, 3), ["1"]);
    assert.ok(!cluster.traces.some(({ event }) => event.kind === "dissented"));
  });
}

test("the word of others proves a beginning also where they never speak of the same instance", () => {
  const log = new ExecutionLog(1);
  for (const cid of [1, 2, 3]) log.executed(cid, Uint8Array.of(cid));
  for (const [member, cid, hash] of [
    [1, 1, 1],
    [1, 2, 2],
    [3, 3, 9],
    [2, 4, 4],
  ] as const)
    log.reported(member, cid, Uint8Array.of(hash), 3);
  assert.equal(log.hasSameBeginning, false);
  log.executed(4, Uint8Array.of(4));
  assert.equal(log.hasSameBeginning, true);
  log.replaced(0);
  assert.equal(log.hasSameBeginning, false);
});

test("a new cluster serves while one member never says what it has executed, and no two heartbeats name one instance", () => {
  const cluster = new TestCluster(4);
  // Before anything is executed nothing is said, and then each speaks of its own instances.
  cluster.alter = (from, _, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "heartbeat" || message.execution === undefined) return undefined;
    const { executedCid } = message.execution;
    const isSaid = from < 3 && executedCid > 0 && executedCid % 3 === from;
    return isSaid ? undefined : [encodeMessage({ ...message, execution: undefined })];
  };
  for (const member of [0, 1, 2, 3]) cluster.kill(member);
  cluster.run(10);
  for (const member of [0, 1, 2, 3]) cluster.start(member);
  for (let i = 0; i < 700; i++) {
    cluster.submit(3, put("new", `${i}`));
    cluster.run(7);
  }
  assert.ok(cluster.nodes.slice(0, 3).every(({ replica }) => replica.serving));
});

test("where there were none, it signs its checkpoint as soon as others say that its state is right", () => {
  const { early, late } = signedAfterLoss(new TestCluster(4, { checkpointInstances: 96 }));
  assert.deepEqual(early, []);
  assert.ok(late.some(({ type }) => type === "checkpoint"));
});

for (const other of ["2", undefined]) {
  const what = other === undefined ? "without a state" : "with another state";
  test(`one that begins ${what} never serves it, says so, and takes that of the others`, () => {
    const cluster = clusterOf("1", "1", "1", other);
    const { replica } = cluster.nodes[3]!;
    for (let i = 0; i < 20_000 && !replica.serving; i++) cluster.run(1);
    assert.ok(replica.serving);
    assert.deepEqual(valueAt(cluster, 3), ["1"]);
    const told = cluster.traces.filter(({ event }) => event.kind === "diverged");
    assert.deepEqual(new Set(told.map(({ member }) => member)), new Set([3]));
    assert.ok(told.every(({ event }) => event.kind === "diverged" && event.sinceBeginning));
    assert.ok(cluster.nodes.every((node) => node.replica.serving));
  });
}

test("one that is started late with another state is told the same way", () => {
  const cluster = clusterOf("1", "1", "1", "2");
  cluster.kill(3);
  cluster.traces.length = 0;
  cluster.nodes[3]!.engine = beginningWith("2");
  cluster.nodes[3]!.log = [];
  for (let i = 0; i < 100; i++) {
    cluster.submit(0, put("new", `${i}`));
    cluster.run(10);
  }
  cluster.start(3);
  const { replica } = cluster.nodes[3]!;
  for (let i = 0; i < 20_000 && !replica.serving; i++) cluster.run(1);
  assert.ok(replica.serving);
  assert.deepEqual(valueAt(cluster, 3), ["1"]);
});

test("where half begin with another state than the other half nobody serves", () => {
  const cluster = clusterOf("1", "1", "2", "2");
  cluster.run(10_000);
  assert.ok(cluster.nodes.every(({ replica }) => !replica.serving));
  assert.ok(cluster.nodes.every(({ replica }) => replica.divergence.sinceBeginning));
});
