/** A change of members is refused until the next view can begin, and be proven, without the help of any liar. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import type { ClusterRefusal } from "./cluster-operation.ts";
import { isPlain, unwrap } from "./envelope.ts";
import { TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";
import { NOT_SAID } from "./view-readiness.ts";
import { ONE_AT_A_TIME_RULES } from "./view-rules.ts";

const LIAR = 0;
const CORRECT = 1;

/** By the rules that a new cluster has, whatever a liar says. */
function started(n = 4, rules = FIRST_RULES): TestCluster {
  const cluster = new TestCluster(n, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, rules);
  cluster.run(300);
  return cluster;
}

/** Has it ordered, as a liar could whatever it finds itself, and starts the new member. */
function change(cluster: TestCluster, numbers: readonly number[]): ClusterRefusal | undefined {
  const signed = changeTo(cluster.nodes[CORRECT]!.succession.membership, numbers);
  const id = cluster.submit(CORRECT, { type: "changeMembers", ...signed });
  for (let waitedMs = 0; waitedMs < 10_000 && !cluster.clusterResults.has(id); waitedMs++) cluster.run(1);
  const { refusal } = cluster.clusterResults.get(id)!;
  if (refusal === undefined && numbers.includes(cluster.nodes.length)) cluster.join(signed);
  return refusal;
}

function isProven(cluster: TestCluster): boolean {
  const views = cluster.nodes[CORRECT]!.replica.cluster.viewsBehind(1);
  return views.every(({ witnesses, neededWitnesses }) => witnesses.length >= neededWitnesses);
}

test("a second change waits for the correct member that has missed the first", () => {
  const cluster = started();
  cluster.kill(2);
  assert.equal(change(cluster, [0, 1, 2, 4]), undefined);
  cluster.kill(3);
  cluster.run(3_000);
  const isInThird = () => cluster.nodes[LIAR]!.succession.membership.viewId === 3;
  cluster.alter = (from) => (from === LIAR && isInThird() ? [] : undefined);
  const refusal = change(cluster, [0, 1, 2, 5]);
  if (refusal !== undefined) {
    const { membership, replica } = cluster.nodes[0]!.succession;
    assert.deepEqual(replica.cluster.unready, [membership.members[2]!.name]);
    cluster.start(2);
    cluster.run(3_000);
    // Now it may miss one.
    cluster.kill(2);
    assert.equal(change(cluster, [0, 1, 2, 5]), undefined);
  }
  cluster.kill(4);
  cluster.start(2);
  assertGoesOn(cluster, CORRECT);
  assert.equal(refusal, "notReady");
});

test("a liar that says nothing in a view does not keep itself from being replaced", () => {
  const cluster = started();
  cluster.alter = (from, _to, bytes) => (from === LIAR && !isPlain(bytes) ? [] : undefined);
  assert.equal(change(cluster, [0, 1, 2, 4]), undefined);
  cluster.run(5_000);
  assert.equal(change(cluster, [1, 2, 4, 5]), undefined);
  cluster.run(3_000);
  assertGoesOn(cluster, CORRECT);
  assert.ok(isProven(cluster));
});

test("nor do two of seven, one after the other", () => {
  const cluster = started(7);
  cluster.alter = (from) => (from === LIAR || from === 6 ? [] : undefined);
  for (const numbers of [
    [0, 1, 2, 3, 4, 6, 7],
    [1, 2, 3, 4, 6, 7, 8],
    [1, 2, 3, 4, 7, 8],
  ]) {
    assert.equal(change(cluster, numbers), undefined);
    cluster.run(6_000);
  }
  assertGoesOn(cluster, CORRECT);
});

test("no change takes away so many members that a liar can keep back the last witness", () => {
  const cluster = started(10, ONE_AT_A_TIME_RULES - 1);
  cluster.alter = (from, _to, bytes) => (from === LIAR && !isPlain(bytes) ? [] : undefined);
  const refusal = change(cluster, [0, 1, 2, 3]);
  cluster.run(4_000);
  assert.ok(isProven(cluster));
  assert.equal(refusal, "tooManyGone");
  for (const n of [7, 5, 4]) {
    assert.equal(change(cluster, [...Array(n).keys()]), undefined);
    cluster.run(4_000);
  }
  assert.ok(isProven(cluster));
});

test("nor does a second change take away the last witness of the first", () => {
  const cluster = started();
  cluster.kill(2);
  assert.equal(change(cluster, [0, 1, 2, 4]), undefined);
  // The liar does all but say that the view came.
  cluster.nodes[LIAR]!.replica.cluster.witnesses.wantedOf = () => undefined;
  cluster.run(3_000);
  cluster.submit(LIAR, { type: "knowRules", rules: FIRST_RULES });
  cluster.run(100);
  assert.equal(change(cluster, [0, 1, 4, 5]), "notReady");
  cluster.start(2);
  cluster.run(3_000);
  assert.equal(change(cluster, [0, 1, 4, 5]), undefined);
  cluster.run(3_000);
  assert.ok(isProven(cluster));
});

test("nor where the liar holds its vote back, so that the others ask for something to hurry it", () => {
  const cluster = started();
  cluster.kill(2);
  assert.equal(change(cluster, [0, 1, 2, 4]), undefined);
  cluster.nodes[LIAR]!.replica.cluster.witnesses.wantedOf = () => undefined;
  cluster.run(3_000);
  cluster.drop = (from, _to, bytes) => {
    const envelope = unwrap(bytes);
    const type = envelope.type === "ofView" ? decodeMessage(envelope.bytes).type : "";
    return from === LIAR && ["accept", "decided", "decisions"].includes(type);
  };
  cluster.submit(LIAR, { type: "knowRules", rules: FIRST_RULES });
  cluster.run(2_100);
  cluster.drop = () => false;
  cluster.run(3_000);
  assert.equal(change(cluster, [0, 1, 4, 5]), "notReady");
});

test("what a member says in the instance of a change does not count for it: whether a view ends is known before", () => {
  const cluster = started();
  cluster.kill(2);
  assert.equal(change(cluster, [0, 1, 2, 4]), undefined);
  cluster.run(3_000);
  const { succession, replica } = cluster.nodes[CORRECT]!;
  const signed = changeTo(succession.membership, [0, 1, 2, 5]);
  replica.cluster.beginBatch();
  replica.cluster.knowRules(2, FIRST_RULES);
  assert.equal(replica.cluster.changeMembers(signed, replica.lastExecuted + 1), "notReady");
  assert.equal(typeof replica.cluster.readMembers(signed), "object");
});

test("a liar cannot take its word back, to have a change refused that it has seen and can order later", () => {
  const cluster = started();
  cluster.submit(LIAR, { type: "knowRules", rules: NOT_SAID });
  cluster.run(100);
  assert.equal(change(cluster, [0, 1, 2, 4]), undefined);
});
