/** A large state takes longer to put in place than the others keep their decisions. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { OriginTable } from "../consensus/origin-table.ts";
import { TABLE_RULES } from "./position-row.ts";
import { put, readKey, TestCluster, type TestOptions } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";
import { transfers } from "./testing/transfers.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LATE = 3;

/** The others have cut their logs behind all that the late member knows. */
function leftBehind(rules = TABLE_RULES, ofLate: TestOptions = {}): TestCluster {
  const options = (member: number) => ({ checkpointInstances: 8, ...(member === LATE && ofLate) });
  const cluster = new TestCluster(4, options, [], undefined, rules);
  overwriteKeys(cluster, 10);
  cluster.kill(LATE);
  overwriteKeys(cluster, 50);
  return cluster;
}

/** Its disk does not get done with the state, while many checkpoints pass. */
function holdUp(cluster: TestCluster, member: number): void {
  cluster.nodes[member]!.engine.lags = () => true;
  overwriteKeys(cluster, 150);
  assert.ok(cluster.nodes[member]!.replica.isInstalling);
  assert.ok(!cluster.nodes[member]!.replica.serving);
}

function assertServes(cluster: TestCluster, member: number, states = 1): void {
  cluster.nodes[member]!.engine.lags = () => false;
  overwriteKeys(cluster, 150);
  cluster.run(200);
  assert.ok(cluster.nodes[member]!.replica.serving);
  assert.deepEqual(readKey(cluster, member, "key0"), readKey(cluster, 1, "key0"));
  assert.equal(transfers(cluster, "done", member), states);
}

for (const rules of [TABLE_RULES - 1, TABLE_RULES])
  for (const state of ["clean", "lost"] as const)
    test(`what is decided meanwhile is kept, and no second state is needed (rules ${rules}, log ${state})`, () => {
      const cluster = leftBehind(rules);
      cluster.start(LATE, state);
      holdUp(cluster, LATE);
      assertServes(cluster, LATE);
    });

test("so it is for a new member", () => {
  const cluster = leftBehind();
  const change = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(0, { type: "changeMembers", ...change });
  cluster.run(500);
  holdUp(cluster, cluster.join(change));
  assertServes(cluster, 4);
});

test("writes do not wait for that disk where another member stops voting", () => {
  const cluster = leftBehind();
  cluster.start(LATE);
  holdUp(cluster, LATE);
  cluster.kill(2);
  cluster.submit(1, put("meanwhile", "v"));
  cluster.run(200);
  assert.deepEqual(readKey(cluster, 1, "meanwhile"), [["v", 1]]);
  assertServes(cluster, LATE);
});

test("what is kept meanwhile has a bound, beyond which another state is taken", () => {
  const cluster = leftBehind(TABLE_RULES, { aloneHistorySizeBytes: 30_000 });
  cluster.start(LATE);
  holdUp(cluster, LATE);
  assert.ok(cluster.nodes[LATE]!.replica.holdings().decisions.sizeBytes < 65_000);
  assertServes(cluster, LATE, 2);
});

test("the work on the state gives way while decisions have to be fetched, and only then", () => {
  const cluster = leftBehind(TABLE_RULES, { sliceMs: 10 });
  cluster.start(LATE);
  holdUp(cluster, LATE);
  const countLooks = () => {
    let looks = 0;
    cluster.nodes[LATE]!.engine.lags = () => ++looks > 0;
    overwriteKeys(cluster, 20);
    return looks;
  };
  const abreast = countLooks();
  cluster.drop = (_from, to, bytes) => to === LATE && decodeMessage(bytes).type !== "heartbeat";
  overwriteKeys(cluster, 40);
  const behind = countLooks();
  assert.ok(behind > 0 && behind < abreast / 10, `${behind} against ${abreast}`);
  // None come after all.
  cluster.run(2_000);
  assert.ok(countLooks() > 5 * behind);
});

test("more decisions than wait in memory are taken from the history, some at a time", (t) => {
  const cluster = leftBehind();
  cluster.start(LATE);
  holdUp(cluster, LATE);
  overwriteKeys(cluster, 1_500);
  const { engine, replica } = cluster.nodes[LATE]!;
  const { mock } = t.mock.method(OriginTable.prototype, "advance");
  engine.lags = () => false;
  while (replica.isInstalling) cluster.run(1);
  assert.ok(mock.callCount() < 1_400, `${mock.callCount()} at once`);
  mock.restore();
  assertServes(cluster, LATE);
});

test("a crash meanwhile leaves votes in the log and the old state: the member comes back, and all need it", () => {
  const cluster = leftBehind();
  cluster.start(LATE);
  holdUp(cluster, LATE);
  cluster.kill(2);
  overwriteKeys(cluster, 20);
  cluster.crash(LATE);
  cluster.nodes[LATE]!.engine.lags = () => false;
  cluster.start(LATE);
  cluster.run(5_000);
  assertServes(cluster, LATE);
});
