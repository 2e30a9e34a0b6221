/** What members give a leader that lacks bundles which they hold. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";

const LIAR = 3;
const IN_ROW = 6;

test("bundles in a row that are hidden from the leader are handed over together", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(200);
  const handedAtMs: number[] = [];
  cluster.observe = (member, output) => {
    if (member !== 1 || output.type !== "send" || output.to !== 0) return;
    if (decodeMessage(output.bytes).type === "bundle") handedAtMs.push(cluster.now);
  };
  for (let seq = 1; seq <= IN_ROW; seq++)
    cluster.send(LIAR, 1, forge.bundle(LIAR, seq, { incarnation: 1000, content: `${seq}` }).message);
  const { store } = cluster.nodes[0]!.replica;
  const before = store.revision;
  cluster.run(400);
  assert.equal(store.revision - before, IN_ROW, "all are decided");
  assert.deepEqual(handedAtMs, new Array(IN_ROW).fill(handedAtMs[0]));
});
