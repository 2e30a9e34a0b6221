/** Without `replica.leader` the door refuses calls that require a leader, ends such watches after 3 s, and fails /health. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { changeTo } from "../replica/testing/operator.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

for (const [n, victims] of [
  [4, [1]],
  [7, [1, 2]],
] as const) {
  test(`a leader of ${n} that says nothing to f masters does not leave them without a leader for ever`, () => {
    const cluster = new TestCluster(n, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
    cluster.run(300);
    cluster.drop = (from, to) => from === 0 && victims.some((victim) => victim === to);
    let leaderlessMs = 0;
    for (let ms = 0; ms < 20_000; ms += 500) {
      // Writes are done, also their own.
      const id = cluster.submit(1, put("key", "v"));
      cluster.run(500);
      assert.equal(typeof cluster.results.get(id), "object");
      if (victims.every((victim) => cluster.nodes[victim]!.replica.leader === undefined)) leaderlessMs += 500;
    }
    const { regency } = cluster.nodes[3]!.replica;
    assert.ok(leaderlessMs < 3_000, `no leader for ${leaderlessMs} of 20000 ms, in regency ${regency}`);
  });
}

test("nor a learner", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  const signed = changeTo(cluster.membership, [0, 1, 2, 3], [4]);
  cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(1_000);
  const learner = cluster.nodes[cluster.join(signed)]!;
  cluster.run(2_000);
  const { leader } = learner.replica;
  assert.ok(leader !== undefined && learner.replica.serving);
  cluster.drop = (from, to) => from === leader && to === 4;
  cluster.run(12_000);
  assert.ok(learner.replica.serving);
  assert.notEqual(learner.replica.leader, undefined, "it has no leader after 12 s");
});
