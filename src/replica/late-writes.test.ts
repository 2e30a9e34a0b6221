/** A write whose client was told that it took too long must not come about much later, behind all that was done since. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BUNDLES_IN_FLIGHT_MAX, MAX_OPERATION_SIZE_BYTES } from "../base/limits.ts";
import { encodeOperation } from "../store/operation.ts";
import { DEADLINE_RULES, DEADLINE_SIZE_BYTES, encodeDeadline, readDeadline } from "./deadline.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const [CUT, TIMEOUT_MS] = [3, 7_000];

function begin(rules = DEADLINE_RULES): TestCluster {
  const cluster = new TestCluster(4);
  cluster.upgrade(rules);
  cluster.run(500);
  return cluster;
}

/** Writes keys through a master that is cut off, for 5 s. Gives how many of them all have after it is back. */
function writtenKeys(backAfterMs: number, cluster = begin(), value = "old"): number {
  cluster.drop = (from, to) => from === CUT || to === CUT;
  for (let i = 0; i < 100; i++) {
    cluster.submit(CUT, put(`key${i}`, value), TIMEOUT_MS);
    cluster.run(50);
  }
  cluster.run(backAfterMs);
  cluster.drop = () => false;
  // No link has come up, which would have all sent again at once.
  cluster.run(12_000);
  const id = cluster.submit(CUT, put("last", value), TIMEOUT_MS);
  cluster.run(2_000);
  assert.equal(typeof cluster.results.get(id), "object");
  const counts = new Set(cluster.nodes.map(({ replica }) => replica.store.keyCount - 1));
  assert.equal(counts.size, 1);
  return [...counts][0]!;
}

test("what a master has taken while it was cut off is not done after its time", () => {
  assert.equal(writtenKeys(TIMEOUT_MS), 0);
  assert.equal(writtenKeys(TIMEOUT_MS, begin(), "v".repeat(100_000)), 0);
});

test("by earlier rules only the bundles that it has signed are", () => {
  assert.equal(writtenKeys(TIMEOUT_MS, begin(DEADLINE_RULES - 1)), BUNDLES_IN_FLIGHT_MAX / 2);
});

test("all is done where it is back in time", () => {
  assert.equal(writtenKeys(0), 100);
});

test("full bundles, and the largest operations, are done with a deadline or without room for one", () => {
  const cluster = begin();
  const ids = Array.from({ length: 1_500 }, (_, i) => cluster.submit(1, put(`${i}`, "v"), TIMEOUT_MS));
  const roomBytes = MAX_OPERATION_SIZE_BYTES - encodeOperation(put("large", "")).length;
  for (const lessBytes of [0, DEADLINE_SIZE_BYTES - 1, DEADLINE_SIZE_BYTES]) {
    cluster.run(2_000);
    ids.push(cluster.submit(1, put("large", "v".repeat(roomBytes - lessBytes)), TIMEOUT_MS));
  }
  cluster.run(2_000);
  for (const id of ids) assert.equal(typeof cluster.results.get(id), "object", `${id}`);
});

test("what only begins like a deadline is none", () => {
  const bytes = encodeDeadline(2 ** 53 - 1);
  assert.equal(readDeadline(bytes), 2 ** 53 - 1);
  for (const other of [
    bytes.subarray(0, 8),
    Uint8Array.of(...bytes, 0),
    bytes.slice().fill(255, 1),
    undefined,
  ])
    assert.equal(readDeadline(other), undefined);
});
