import assert from "node:assert/strict";
import { test } from "node:test";
import { partyOf } from "../consensus/membership.ts";
import { soleOperator } from "./signed-change.ts";
import { OPERATOR, OPERATOR_KEY, put, readKey, TestCluster } from "./testing/cluster.ts";
import { changeTo, signWith } from "./testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "./view-change.ts";

test("the vote that an intruder left at a master does not count once that is replaced", () => {
  const cluster = new TestCluster(4, {}, [], undefined, 10);
  const parties = cluster.membership.members.map(partyOf);
  const vote = (member: number, party = member) => {
    const id = cluster.submit(member, put(`/kmmr/rules/${parties[party]}`, "/ any"));
    cluster.run(100);
    assert.equal(typeof cluster.results.get(id), "object");
  };
  cluster.run(300);
  vote(3);
  const view = decodeViewChange(changeTo(cluster.membership, [0, 1, 2, 4]).change);
  const members = view.members.map((one) => (one.number === 4 ? { ...one, party: parties[3]! } : one));
  const signed = signWith([OPERATOR], encodeViewChange({ ...view, members }), soleOperator(OPERATOR_KEY));
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(200);
  cluster.join(signed);
  cluster.run(1_500);
  vote(0);
  vote(1);
  assert.deepEqual(readKey(cluster, 0, "/kmmr/rules"), []);
  vote(4, 3);
  assert.equal(readKey(cluster, 4, "/kmmr/rules").length, 1);
});
