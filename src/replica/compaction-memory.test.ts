import assert from "node:assert/strict";
import { test } from "node:test";
import { GroupLeaves } from "../store/group-leaves.ts";
import { op } from "../store/test-kit.ts";
import { put, TestCluster } from "./testing/cluster.ts";

/** As LMDB's engine gives it. */
function shared(value: Uint8Array): Uint8Array {
  const slab = new Uint8Array(value.length + 65_536);
  slab.set(value);
  return slab.subarray(0, value.length);
}

test("records that outlive a compaction do not keep the memory of those read with them", (context) => {
  const cluster = new TestCluster(4, { checkpointInstances: 1 });
  for (let i = 0; i < 12; i++) {
    cluster.submit(0, put(i % 4 === 0 ? `stays${i}` : "goes", "v".repeat(100)));
    cluster.run(10);
  }
  cluster.run(2_000);
  for (const { engine } of cluster.nodes) {
    const [range, get] = [engine.range.bind(engine), engine.get.bind(engine)];
    engine.range = (...parameters) =>
      range(...parameters).map(({ key, value }) => ({ key, value: shared(value) }));
    engine.get = (table, key) => get(table, key) && shared(get(table, key)!);
  }
  const { mock } = context.mock.method(GroupLeaves.prototype, "add");
  cluster.submit(0, op.compact(cluster.nodes[0]!.replica.store.revision));
  cluster.run(2_000);
  assert.ok(mock.callCount() > 0);
  for (const call of mock.calls) assert.equal(call.arguments[0].buffer.byteLength, call.arguments[0].length);
});
