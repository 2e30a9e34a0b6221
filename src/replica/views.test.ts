/** Changes of members that no operator's signature makes good. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { soleOperator } from "./signed-change.ts";
import { OPERATOR, OPERATOR_KEY, TestCluster } from "./testing/cluster.ts";
import { signWith, viewChange } from "./testing/operator.ts";
import { decodeViewChange, encodeViewChange, type MemberCard } from "./view-change.ts";

/** Orders a change to these members, the last one with this on its card; gives the refusal, or the view that came of it. */
function order(cluster: TestCluster, numbers: readonly number[], card: Partial<MemberCard> = {}): string {
  const { succession } = cluster.nodes[0]!;
  const plain = decodeViewChange(viewChange(succession.membership, numbers));
  const members = plain.members.with(-1, { ...plain.members.at(-1)!, ...card });
  const signed = signWith([OPERATOR], encodeViewChange({ ...plain, members }), soleOperator(OPERATOR_KEY));
  const id = cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(300);
  return cluster.clusterResults.get(id)?.refusal ?? `view ${succession.membership.viewId}`;
}

test("key, name and id of a removed member never come back, in the change that replaces it or a later one", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  const { publicKey, name, id } = cluster.membership.members[3]!;
  const offerAll = (numbers: readonly number[]) =>
    [{ publicKey }, { name }, { id }].map((card) => order(cluster, numbers, card));
  const refused = ["malformed", "malformed", "malformed"];
  assert.deepEqual(offerAll([0, 1, 2, 4]), refused);
  assert.equal(order(cluster, [0, 1, 2, 4]), "view 2");
  assert.deepEqual(offerAll([0, 1, 2, 5]), refused);
  assert.equal(order(cluster, [0, 1, 2, 3]), "malformed", "nor does it as it was");
  assert.equal(order(cluster, [0, 1, 2, 5]), "view 3");
});

test("those that stay must be a quorum of the new view", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  assert.equal(order(cluster, [0, 1, 4, 5]), "tooManyNew");
  assert.equal(order(cluster, [0, 1, 2, 3, 4, 5, 6]), "tooManyNew");
  // Four of six are just that.
  assert.equal(order(cluster, [0, 1, 2, 3, 4, 5]), "view 2");
});
