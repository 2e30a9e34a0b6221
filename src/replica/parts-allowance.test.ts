/** Transactions with many parts: what one origin gets executed in a value. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeOperation } from "../store/operation.ts";
import { op } from "../store/test-kit.ts";
import { TestCluster } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";

let keys = 0;
const putsOf = (length: number) =>
  op.txn({ success: Array.from({ length }, () => op.put(`k${keys++}`, "")) });
/** With 1,024 parts, of which 992 are puts. */
const longest = () => op.txn({ success: Array.from({ length: 32 }, () => putsOf(31)) } as never);

function putByLiar(rules: number): number {
  const cluster = new TestCluster(4, {}, [], undefined, rules);
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  const incarnation = cluster.nodes[3]!.incarnation + 1;
  // An incarnation begins with a small bundle.
  for (const [i, operations] of [[op.delete("first")], Array.from({ length: 10 }, longest)].entries()) {
    const { message } = forge.bundle(3, i + 1, { incarnation, operations: operations.map(encodeOperation) });
    for (const to of [0, 1, 2]) cluster.send(3, to, message);
    cluster.run(700);
  }
  return cluster.nodes[0]!.replica.store.keyCount;
}

test("a lying master gets no more parts executed in a value than a correct one sends", () => {
  assert.equal(putByLiar(13), 4 * 992);
  assert.equal(putByLiar(12), 10 * 992, "earlier rules stay as they were");
});

test("none is lost of what a correct master sends, however its clients mix long and short transactions", () => {
  const cluster = new TestCluster(4, {}, [], undefined, 13);
  cluster.run(300);
  const before = keys;
  for (const length of [3, 23, 128]) {
    for (let parts = 0; parts < 5_000; parts += length) {
      cluster.submit(1, putsOf(length));
      if (parts % 1_000 < length) cluster.submit(1, longest());
    }
    cluster.run(3_000);
  }
  assert.equal(cluster.nodes[0]!.replica.store.keyCount, keys - before);
});
