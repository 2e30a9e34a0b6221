/** A write whose client was told that it took too long must not come about much later, behind all that was done since. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BUNDLES_IN_FLIGHT_MAX } from "../base/limits.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const [CUT, TIMEOUT_MS] = [3, 7_000];

/** Writes keys through a master from so long after it is cut off, for 5 s. Gives how many of them are there after it is back. */
function writtenKeys(fromMs: number, backAfterMs: number, value = "old"): number {
  const cluster = new TestCluster(4);
  cluster.run(500);
  cluster.drop = (from, to) => from === CUT || to === CUT;
  cluster.run(fromMs);
  for (let i = 0; i < 100; i++) {
    cluster.submit(CUT, put(`key${i}`, value), TIMEOUT_MS);
    cluster.run(50);
  }
  cluster.run(backAfterMs);
  cluster.drop = () => false;
  cluster.run(3_000);
  const id = cluster.submit(CUT, put("last", value), TIMEOUT_MS);
  cluster.run(2_000);
  assert.equal(typeof cluster.results.get(id), "object");
  return cluster.nodes[0]!.replica.store.keyCount - 1;
}

test("what a master takes while it knows that it is cut off is not done after its time", () => {
  assert.equal(writtenKeys(1_000, TIMEOUT_MS), 0);
  assert.equal(writtenKeys(1_000, TIMEOUT_MS, "v".repeat(100_000)), 0);
});

test("of what it takes before it knows, only the bundles that it has signed are", () => {
  assert.equal(writtenKeys(0, TIMEOUT_MS), BUNDLES_IN_FLIGHT_MAX / 2);
});

test("all is done where it is back in time", () => {
  assert.equal(writtenKeys(1_000, 0), 100);
});
