/** To copy, encrypt and write a long answer takes far longer than its question is timed or charged for. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_BUNDLES_PER_VALUE } from "../base/limits.ts";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import type { Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [VICTIM, LIAR] = [1, 3];
const LARGE = "x".repeat(1_400_000);

/** It asks every 10 ms. Gives the MiB that it gets in the second of two seconds. */
function answeredMib(cluster: TestCluster, ...questions: Message[]): number {
  let sizeBytes = 0;
  cluster.drop = (_from, to) => to === LIAR;
  cluster.observe = (member, output) => {
    if (member === VICTIM && output.type === "send" && output.to === LIAR) sizeBytes += output.bytes.length;
  };
  for (let turn = 0; turn < 200; turn++) {
    if (turn === 100) sizeBytes = 0;
    for (const question of questions) cluster.send(LIAR, VICTIM, question);
    cluster.run(10);
  }
  return sizeBytes / 2 ** 20;
}

function started(): TestCluster {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, EXECUTION_RULES);
  cluster.run(50);
  return cluster;
}

function assertLittle(mib: number): void {
  assert.ok(mib > 10 && mib < 40, `${Math.round(mib)} MiB a second`);
}

test("a member gets the same large bundle again no faster than what is read from the log", () => {
  const cluster = started();
  // Without the first one it is never proposed.
  const { message, reference } = new Forge(cluster.membership).bundle(LIAR, 2, { content: LARGE });
  cluster.send(LIAR, VICTIM, message);
  assertLittle(answeredMib(cluster, { type: "bundleRequest", digests: [reference.digest] }));
});

test("nor the same decision, though that is in memory", () => {
  const cluster = started();
  cluster.submit(VICTIM, put("large", LARGE));
  cluster.run(200);
  const from = cluster.nodes[VICTIM]!.replica.lastDecided;
  assertLittle(answeredMib(cluster, { type: "decisionsRequest", from }));
});

test("the longest value costs nearly a unit", (context) => {
  const cluster = started();
  const forge = new Forge(cluster.membership);
  const cid = cluster.nodes[VICTIM]!.replica.lastDecided + 1;
  const bundles = Array.from({ length: MAX_BUNDLES_PER_VALUE }, (_, i) => forge.bundle(LIAR, i + 1));
  const value = forge.value(bundles, { cid });
  cluster.send(LIAR, VICTIM, forge.propose(4, value));
  cluster.run(10);
  const { budget } = cluster.nodes[VICTIM]!.replica.seat as Core;
  const charges = context.mock.method(budget, "charge").mock;
  cluster.send(LIAR, VICTIM, { type: "valueRequest", cid, digest: value.digest });
  cluster.run(10);
  assert.ok(charges.calls.reduce((sum, call) => sum + call.arguments[1], 0) > 0.8);
});

test("long values and bundles that are given again have one allowance between them", () => {
  const cluster = started();
  const forge = new Forge(cluster.membership);
  const { logBudget, budget, lastDecided } = cluster.nodes[VICTIM]!.replica.seat as Core;
  const cid = lastDecided + 1;
  const bundles = Array.from({ length: MAX_BUNDLES_PER_VALUE }, (_, i) => forge.bundle(LIAR, i + 3));
  const value = forge.value(bundles, { cid });
  const { message, reference } = forge.bundle(LIAR, 2, { content: LARGE });
  cluster.send(LIAR, VICTIM, forge.propose(4, value));
  cluster.send(LIAR, VICTIM, message);
  cluster.run(10);
  for (const each of [budget, logBudget]) each.charge(LIAR, each.left(LIAR, cluster.now));
  const forValue = new Array<Message>(10).fill({ type: "valueRequest", cid, digest: value.digest });
  assertLittle(answeredMib(cluster, { type: "bundleRequest", digests: [reference.digest] }, ...forValue));
});
