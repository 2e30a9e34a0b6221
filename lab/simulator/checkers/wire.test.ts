/** The checkers of the wire go on in later views, and keep views apart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeMessage } from "../../../src/consensus/messages.ts";
import { wrap } from "../../../src/replica/envelope.ts";
import { testMembership } from "../../../src/replica/testing/cluster.ts";
import { Wire } from "./wire.ts";

const digestOf = (value: number) => new Uint8Array(32).fill(value);

/** Four members in the first view, seven in the second. */
function twoViews() {
  const found: string[] = [];
  const world = {
    viewOf: (viewId: number) => testMembership(viewId === 1 ? 4 : 7),
    byzantine: new Set<number>(),
    hosts: [],
  };
  const wire = new Wire(world, new Set(), ({ checker }) => found.push(checker));
  const accept = (viewId: number, member: number, cid: number, value: number) => {
    const rest = { regency: 1, signature: new Uint8Array(64), executedCid: 0, executionHash: digestOf(0) };
    wire.sent(member, wrap(viewId, encodeMessage({ type: "accept", cid, digest: digestOf(value), ...rest })));
  };
  return { wire, accept, found };
}

test("a promise holds in the view in which it was given", () => {
  const { accept, found } = twoViews();
  accept(1, 0, 5, 1);
  accept(2, 0, 5, 2);
  assert.equal(found.length, 0);
  accept(2, 0, 5, 3);
  assert.deepEqual(found, ["promises"]);
});

test("a decision needs the quorum of its view, in votes of that view", () => {
  const { wire, accept, found } = twoViews();
  wire.entered(0, 2);
  for (const member of [0, 1, 2, 3, 4]) accept(2, member, 5, 1);
  wire.decided(0, 5, digestOf(1));
  assert.equal(found.length, 0);
  for (const member of [0, 1, 2]) accept(1, member, 6, 1);
  for (const member of [3, 4, 5, 6]) accept(2, member, 6, 1);
  wire.decided(0, 6, digestOf(1));
  assert.deepEqual(found, ["evidence"]);
});
