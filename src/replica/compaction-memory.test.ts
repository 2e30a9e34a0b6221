import assert from "node:assert/strict";
import { test } from "node:test";
import { GroupLeaves } from "../store/group-leaves.ts";
import { op } from "../store/test-kit.ts";
import { put, TestCluster } from "./testing/cluster.ts";

test("records that outlive a compaction do not keep the memory of those read with them", (context) => {
  const cluster = new TestCluster(4, { checkpointInstances: 1 });
  for (let i = 0; i < 12; i++) {
    cluster.submit(0, put(i % 4 === 0 ? `stays${i}` : "goes", "v".repeat(100)));
    cluster.run(10);
  }
  cluster.run(2_000);
  for (const { engine } of cluster.nodes) {
    const range = engine.range.bind(engine);
    // As LMDB's engine gives them.
    engine.range = (...parameters) =>
      range(...parameters).map(({ key, value }) => {
        const shared = new Uint8Array(value.length + 65_536);
        shared.set(value);
        return { key, value: shared.subarray(0, value.length) };
      });
  }
  const { mock } = context.mock.method(GroupLeaves.prototype, "add");
  cluster.submit(0, op.compact(cluster.nodes[0]!.replica.store.revision));
  cluster.run(2_000);
  assert.ok(mock.callCount() > 0);
  for (const call of mock.calls) assert.equal(call.arguments[0].buffer.byteLength, call.arguments[0].length);
});
