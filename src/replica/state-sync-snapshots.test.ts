/** A snapshot keeps garbage on its master's disk for as long as its client likes: others get a state all the same. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { op } from "../store/test-kit.ts";
import { CHECKPOINT_ASKED_MS, EXECUTION_RULES } from "./cluster-state.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";

const [AWAY_NEXT, VICTIM] = [2, 3];

test("snapshots that nobody reads keep no master from its state", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, EXECUTION_RULES);
  const storeOf = (member: number) => cluster.nodes[member]!.replica.store;
  const write = (...operations: Parameters<TestCluster["submit"]>[1][]) => {
    for (const operation of operations) {
      const id = cluster.submit(1, operation);
      while (!cluster.results.has(id)) cluster.run(5);
    }
  };
  cluster.run(50);
  cluster.kill(VICTIM);
  // What the door does for Maintenance.Snapshot.
  const snapshots = [0, 1].map((member) => storeOf(member).fixHistory());
  write(put("stays", "here"), put("large", "x".repeat(1_400_000)));
  write(...new Array(12).fill(op.put("large", "", { ignoreValue: true })), op.delete("large"));
  write(op.compact(storeOf(1).revision));
  // Until the logs do not begin at the beginning any more.
  const compactedAt = cluster.nodes[0]!.replica.lastDecided;
  for (let kept = 0, cid = compactedAt; kept <= DEFAULT_OPTIONS.keptCheckpoints; kept++) {
    cluster.run(CHECKPOINT_ASKED_MS);
    cluster.submit(1, { type: "askCheckpoint" });
    while ((storeOf(0).checkpoint()?.cid ?? 0) <= cid) write({ type: "noop" });
    cid = storeOf(0).checkpoint()!.cid;
  }
  cluster.run(500);
  assert.ok(snapshots.every(({ isGone }) => !isGone));

  // From here on writes need the one that was away.
  cluster.kill(AWAY_NEXT);
  cluster.start(VICTIM);
  const startMs = cluster.now;
  const id = cluster.submit(0, put("later", "x"));
  while (!cluster.results.has(id) && cluster.now - startMs < 60_000) cluster.run(10);
  assert.ok(cluster.now - startMs < 5_000, `a write has waited for ${cluster.now - startMs} ms`);
  cluster.run(1_000);
  assert.deepEqual(readKey(cluster, VICTIM, "stays"), [["here", 1]]);
});
