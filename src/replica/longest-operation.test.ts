import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_BODIES_SIZE_BYTES, MAX_OPERATION_SIZE_BYTES } from "../base/limits.ts";
import { encodeOperation } from "../store/operation.ts";
import { op } from "../store/test-kit.ts";
import { TestCluster } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";

test("the longest key that a lying master gets into a bundle, a correct one can delete", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  const incarnation = cluster.nodes[3]!.incarnation + 1;
  const key = "k".repeat(MAX_OPERATION_SIZE_BYTES - encodeOperation(op.put("", "")).length);
  // An incarnation begins with a small bundle.
  const bundles = ["first", key].map((each, i) =>
    forge.bundle(3, i + 1, { incarnation, operations: [encodeOperation(op.put(each, ""))] }),
  );
  assert.equal(bundles[1]!.encoded.length, MAX_BODIES_SIZE_BYTES);
  for (const { message } of bundles) {
    for (const to of [0, 1, 2]) cluster.send(3, to, message);
    cluster.run(700);
  }
  const { store } = cluster.nodes[0]!.replica;
  assert.equal(store.keyCount, 2);
  cluster.submit(1, op.delete(key));
  cluster.run(700);
  assert.equal(store.keyCount, 1);
});
