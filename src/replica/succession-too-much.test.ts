/** Changes of members that masters which miss them might never follow. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";
import { writeKeys } from "./testing/writes.ts";
import { ONE_AT_A_TIME_RULES } from "./view-rules.ts";

const LIAR = 0;
const upTo = (n: number) => [...Array(n).keys()];

function started(n: number, rules = ONE_AT_A_TIME_RULES): TestCluster {
  const cluster = new TestCluster(n, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, rules);
  cluster.run(300);
  return cluster;
}

/** Has it ordered, as anybody could who has it, and starts the new members. Gives the refusal. */
function order(cluster: TestCluster, numbers: readonly number[], learners: readonly number[] = []) {
  const signed = changeTo(cluster.nodes[1]!.succession.membership, numbers, learners);
  const id = cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(500);
  const { refusal } = cluster.clusterResults.get(id)!;
  if (refusal !== undefined) return refusal;
  while ([...numbers, ...learners].includes(cluster.nodes.length)) cluster.join(signed);
  cluster.run(2_000);
  return undefined;
}

/** The late ones miss the change and much before and behind it. When they are back the liars say no more, and who had to go is gone. */
function miss(cluster: TestCluster, numbers: readonly number[], late: number[], liars: number[]) {
  for (const member of late) cluster.kill(member);
  writeKeys(cluster, 40);
  const refusal = order(cluster, numbers);
  const gone =
    refusal === undefined ? upTo(cluster.nodes.length).filter((one) => !numbers.includes(one)) : [];
  writeKeys(cluster, 40);
  for (const member of [...gone, ...liars]) cluster.kill(member);
  for (const member of late) cluster.start(member);
  return refusal;
}

test("no learner takes a master's place in one change: the one correct master that saw it would not be believed", () => {
  const cluster = started(4);
  assert.equal(order(cluster, upTo(4), [4]), undefined);
  const refusal = miss(cluster, [0, 1, 2, 4], [2, 4], [LIAR]);
  assertGoesOn(cluster, 1);
  assert.equal(refusal, "tooMuchAtOnce");
});

test("nor do seven become five, where two that saw it would not be", () => {
  const cluster = started(7);
  const refusal = miss(cluster, upTo(5), [3, 4], [LIAR]);
  assertGoesOn(cluster, 1);
  assert.equal(refusal, "tooMuchAtOnce");
});

test("nor are several masters replaced at once; one after the other they are, also where both are dead", () => {
  const cluster = started(7);
  for (const member of [5, 6]) cluster.kill(member);
  assert.equal(order(cluster, [...upTo(5), 7, 8]), "tooMuchAtOnce");
  assert.equal(order(cluster, [...upTo(6), 7]), undefined);
  assert.equal(order(cluster, [...upTo(5), 7, 8]), undefined);
  assertGoesOn(cluster, 1);
});

test("by earlier rules such a change is done, as earlier versions do, and a late master follows it where it is announced", () => {
  const cluster = started(7, ONE_AT_A_TIME_RULES - 1);
  assert.equal(miss(cluster, upTo(5), [4], []), undefined);
  cluster.run(3_000);
  cluster.kill(LIAR);
  assertGoesOn(cluster, 4);
});
