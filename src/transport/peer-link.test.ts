import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { LINK_LIMITS } from "./links.ts";
import { PeerLink } from "./peer-link.ts";

test("instances and fences earn no short messages on the lane where no votes go, and a bundle earns one", () => {
  const cluster = new TestCluster();
  const { replica } = cluster.nodes[1]!;
  cluster.run(200);
  replica.takeRations(200);
  for (let i = 0; i < 10; i++) {
    cluster.submit(0, put("k", "x"));
    cluster.fence(1);
    cluster.run(20);
  }
  const ignore = () => {};
  const link = new PeerLink(3, LINK_LIMITS, ignore, ignore, { info: ignore, warn: ignore, error: ignore });
  const [vote, bulk] = [link.termsOf("vote"), link.termsOf("bulk")];
  vote.earnedMessages = bulk.earnedMessages = 0;
  link.allow(replica.takeRations(200).get(3)!);
  assert.ok(vote.earnedMessages >= 100);
  assert.equal(bulk.earnedMessages, 10);
});
