import assert from "node:assert/strict";
import { test } from "node:test";
import { OPERATOR, TestCluster } from "./testing/cluster.ts";
import { signWith, viewChange } from "./testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "./view-change.ts";

test("no change of members moves a master that stays into another party", () => {
  const { replica, succession } = new TestCluster().nodes[0]!;
  const plain = decodeViewChange(viewChange(succession.membership, [0, 1, 2, 4]));
  const read = (moved: number) => {
    const members = plain.members.map((one) => (one.number === moved ? { ...one, party: "north" } : one));
    return replica.cluster.readMembers(
      signWith([OPERATOR], encodeViewChange({ ...plain, members }), plain.operators),
    );
  };
  assert.equal(read(1), "malformed");
  assert.equal(typeof read(4), "object");
});
