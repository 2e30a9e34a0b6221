import assert from "node:assert/strict";
import { test } from "node:test";
import { CheckpointOffers } from "./checkpoint-offers.ts";
import { testMembership } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";

const forge = new Forge(testMembership(4));

function offer(from: number, cid: number, atMs: number) {
  const digest = new Uint8Array(32).fill(cid);
  const certificate = forge.checkpoint([0, 1], cid, digest);
  return { from, certificate, decision: forge.decision([0, 1, 2], 1, cid, digest), atMs };
}

test("offers of more than f members are reason enough for a transfer, also of different checkpoints", () => {
  const offers = new CheckpointOffers(1);
  offers.add(offer(0, 12, 100));
  offers.add(offer(0, 16, 100));
  assert.equal(offers.areEnough(100), false);
  offers.add(offer(1, 8, 100));
  assert.equal(offers.areEnough(100), true);
});

test("that of a single member is after a while, unless it came to nothing before; and offers are forgotten", () => {
  const offers = new CheckpointOffers(1);
  for (const [from, cid] of [8, 4].entries()) offers.add(offer(from, cid, 100));
  offers.keepOnly(100, (cid) => cid > 4);
  assert.equal(offers.areEnough(100), false);
  assert.equal(offers.areEnough(2_100), true);
  offers.distrust(0, 2_100);
  assert.equal(offers.areEnough(2_200), false);
  offers.keepOnly(5_101, () => true);
  assert.equal(offers.isEmpty, true);
});
