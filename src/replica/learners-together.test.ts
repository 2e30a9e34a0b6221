/** All learners together cost a master no more than one member can, and each has its part of that. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RATION_MS_PER_SECOND, RATION_SAVED_MS } from "../base/limits.ts";
import { encodeMessage } from "../consensus/messages.ts";
import { UNITS_PER_SECOND, WorkBudget } from "../consensus/work-budget.ts";
import { wrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

function open(count: number) {
  const cluster = new TestCluster(4, { certifyInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  const learners = Array.from({ length: count }, (_, i) => 4 + i);
  const signed = changeTo(cluster.membership, [0, 1, 2, 3], learners);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(500);
  return { cluster, learners, signed };
}

test("26 learners that flood get the answers of one member, and a correct one follows and reads", () => {
  const { cluster, learners, signed } = open(27);
  const masters = cluster.nodes.slice();
  const correct = cluster.nodes[cluster.join(signed)]!;
  const costly = wrap(2, encodeMessage({ type: "acceptRequest", cid: 1 << 30 }));
  const fence = wrap(2, encodeMessage({ type: "fence", nonce: 1 }));
  /** Gives how many questions of one unit the first master has taken: a fence is answered while there is budget. */
  const flood = (flooding = learners.slice(1)) => {
    const now = { monotonicMs: cluster.now, wallMs: 1_700_000_000_000 + cluster.now };
    return masters.map(({ succession }) => {
      let units = 0;
      for (const from of flooding) {
        for (; ; units++) {
          const out: Parameters<typeof succession.step>[2] = [];
          succession.step({ type: "message", from, bytes: fence }, now, out);
          if (!out.some(({ type }) => type === "send")) break;
          succession.step({ type: "message", from, bytes: costly }, now, out);
        }
      }
      return units;
    })[0]!;
  };
  cluster.run(1_000);
  // The correct one begins without savings, too.
  assert.ok(flood(learners) <= 27 + 8 * UNITS_PER_SECOND, "what they have saved");
  cluster.run(1_000);
  let units = 0;
  for (let round = 0; round < 60; round++) {
    const read = cluster.fence(4);
    for (let i = 0; i < 10; i++) {
      cluster.submit(1, put("k", `${i}`));
      cluster.run(10);
    }
    assert.equal(cluster.results.get(read), "fenced", `read ${round}`);
    assert.ok(masters[0]!.replica.lastExecuted - correct.replica.lastExecuted <= 10, `round ${round}`);
    units += flood();
  }
  assert.ok(units > 6 * UNITS_PER_SECOND && units <= 7 * UNITS_PER_SECOND + 26, `${units} in 7 s`);
});

test("a learner earns what idle ones leave, and its part whatever the debts of the others", () => {
  const budget = new WorkBudget(1, 8_000, 4);
  budget.charge(1, 2_000);
  assert.equal(budget.left(1, 1_000), UNITS_PER_SECOND);
  for (const liar of [2, 3, 4]) budget.charge(liar, 1e9);
  assert.deepEqual([budget.left(0, 2_000), budget.left(1, 2_000)], [8_000, 1.25 * UNITS_PER_SECOND]);
});

test("several learners are read for a third of the thread, in equal parts", () => {
  for (const count of [2, 5, 27]) {
    const { cluster, learners } = open(count);
    const { replica } = cluster.nodes[0]!;
    const rations = replica.takeRations(1_000);
    for (const learner of learners) {
      assert.equal(Math.round(2 * count * (rations.get(learner)!.timeMs + RATION_MS_PER_SECOND)), 333);
    }
    assert.ok(replica.takeRations(600_000).get(4)!.timeMs > -RATION_SAVED_MS, "a long start leaves no debt");
  }
});
