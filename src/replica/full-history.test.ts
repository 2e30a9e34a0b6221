/** So many decisions have piled up that no write is taken: there has to be a way out. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { DecisionHistory } from "../consensus/decision-history.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const LIAR = 3;
const isCheckpoint = (bytes: Uint8Array) => decodeMessage(bytes).type.startsWith("checkpoint");

function write(cluster: TestCluster, value = "x"): unknown {
  const id = cluster.submit(0, put("key", value));
  cluster.run(50);
  const result = cluster.results.get(id);
  return typeof result === "object" ? result.type : result;
}

/** All checkpoints are lost on their way. Each byte counts as 1,024: half a gibibyte of real decisions would take too long. */
function full(context: TestContext, checkpointInstances: number): TestCluster {
  const real = Object.getOwnPropertyDescriptor(DecisionHistory.prototype, "sizeBytes")!;
  // No mock, which would keep the stack of each call.
  Object.defineProperty(DecisionHistory.prototype, "sizeBytes", {
    get() {
      return 1024 * real.get!.call(this);
    },
  });
  context.after(() => Object.defineProperty(DecisionHistory.prototype, "sizeBytes", real));
  const cluster = new TestCluster(4, { checkpointInstances, certifyInstances: 1 });
  cluster.run(50);
  cluster.drop = (_from, _to, bytes) => isCheckpoint(bytes);
  for (let i = 0; i < 4; i++) assert.equal(write(cluster, "x".repeat(150_000)), "put");
  assert.equal(write(cluster), "logFull");
  return cluster;
}

function restart(cluster: TestCluster, member: number): void {
  cluster.kill(member);
  cluster.start(member);
  cluster.run(1_000);
}

test("a member whose decisions pile up takes no writes, until a checkpoint is stable", (context) => {
  const cluster = full(context, 1);
  cluster.drop = () => false;
  cluster.run(3_000);
  assert.equal(write(cluster), "put");
});

test("also where restarts have taken the checkpoints, and a liar signs none", (context) => {
  const cluster = full(context, 1_000);
  for (const member of [0, 1]) restart(cluster, member);
  cluster.drop = (from, _to, bytes) => from === LIAR && isCheckpoint(bytes);
  cluster.run(25_000);
  assert.equal(write(cluster), "put");
});

test("checkpoints that never become stable are not asked for without end", (context) => {
  const cluster = full(context, 1);
  const { lastDecided } = cluster.nodes[0]!.replica;
  cluster.run(3_000);
  assert.ok(cluster.nodes[0]!.replica.lastDecided <= lastDecided + 3);
});

test("what operators have signed is taken all the same", (context) => {
  const cluster = full(context, 1);
  const id = cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 4]) });
  cluster.drop = () => false;
  cluster.run(200);
  assert.deepEqual(cluster.clusterResults.get(id), { refusal: undefined });
});
