import assert from "node:assert/strict";
import { test } from "node:test";
import { CheckpointOffers } from "./checkpoint-offers.ts";
import { testMembership } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";

const forge = new Forge(testMembership(4));

function offer(from: number, cid: number, atMs: number, root = cid) {
  const digest = new Uint8Array(32).fill(root);
  const certificate = forge.checkpoint([0, 1], cid, digest);
  return { from, certificate, decision: forge.decision([0, 1, 2], 1, cid, digest), atMs };
}

test("the newest checkpoint that more than f members offer is taken, whatever others offer", () => {
  const offers = new CheckpointOffers(1);
  offers.add(offer(0, 12, 100));
  offers.add(offer(1, 8, 100));
  assert.equal(offers.choose(100), undefined);
  offers.add(offer(2, 8, 200));
  const choice = offers.choose(200)!;
  assert.deepEqual([choice.isShared, choice.offers.map(({ from }) => from)], [true, [1, 2]]);
  offers.add(offer(2, 8, 200, 9));
  assert.equal(offers.choose(200), undefined, "another root is another checkpoint");
});

test("where members keep different checkpoints each is tried after a while, and offers are forgotten", () => {
  const offers = new CheckpointOffers(1);
  for (const [from, cid] of [8, 12, 4].entries()) offers.add(offer(from, cid, 100));
  assert.equal(offers.choose(100), undefined);
  const choice = offers.choose(2_100)!;
  assert.deepEqual([choice.isShared, choice.offers.map(({ from }) => from)], [false, [1, 0, 2]]);
  offers.keepOnly(2_100, (cid) => cid > 4);
  assert.equal(offers.choose(2_100)!.offers.length, 2);
  offers.keepOnly(5_101, () => true);
  assert.equal(offers.isEmpty, true);
});
