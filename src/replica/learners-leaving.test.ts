/** Masters take nothing that a learner hands in for a view that has ended, and it hears of the end later than they do. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

/** Its clients write in each millisecond, until learner 4 knows that these are the members, with no learner. */
function writeUntil(members: readonly number[]): { cluster: TestCluster; ids: number[] } {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  const change = (voters: readonly number[], learners: readonly number[]) => {
    const signed = changeTo(cluster.nodes[0]!.succession.membership, voters, learners);
    cluster.submit(0, { type: "changeMembers", ...signed });
    return signed;
  };
  cluster.run(500);
  const signed = change([0, 1, 2, 3], [4]);
  cluster.run(1_000);
  const { succession } = cluster.nodes[cluster.join(signed)]!;
  cluster.run(1_500);
  change(members, []);
  const ids: number[] = [];
  for (let number = 1; number < 2_000 && succession.replica.isLearner && !succession.isRemoved; number++) {
    const name = { client: new Uint8Array(16), number, sentAtMs: 1_700_000_000_000 + cluster.now };
    ids.push(cluster.submit(4, { type: "broadcast", name, operation: put("asked", "v") }));
    cluster.run(1);
  }
  cluster.run(1_000);
  return { cluster, ids };
}

test("what a learner has handed in when it is promoted is done, once", () => {
  const { cluster, ids } = writeUntil([0, 1, 2, 3, 4]);
  assert.deepEqual(
    ids.filter((id) => typeof cluster.results.get(id) !== "object"),
    [],
  );
  assert.deepEqual(readKey(cluster, 0, "asked"), [["v", ids.length]]);
});

test("a learner that is removed leaves no client waiting, and says of nothing that it was not done", () => {
  const { cluster, ids } = writeUntil([0, 1, 2, 3]);
  const answers = ids.map((id) => cluster.results.get(id)).filter((answer) => typeof answer !== "object");
  assert.deepEqual(new Set(answers), new Set(["timeout"]));
});
