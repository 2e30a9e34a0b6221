/** What a lying learner can have a correct master ask for. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeMessage } from "../consensus/messages.ts";
import { op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { encodeBroadcast } from "./broadcast-request.ts";
import { wrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

/** Whether a master has it ordered for the learner. */
function isOrdered(operation: Operation, hasRules: boolean): boolean {
  const cluster = new TestCluster(4, {}, [], undefined, 13);
  cluster.run(300);
  const signed = changeTo(cluster.nodes[0]!.succession.membership, [0, 1, 2, 3], [4]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(1_500);
  cluster.join(signed);
  if (hasRules)
    for (const party of [0, 1, 2]) cluster.submit(party, put(`/kmmr/rules/m${party}`, "/k/ claim\n"));
  cluster.run(2_000);
  const before = cluster.nodes[0]!.replica.lastDecided;
  const name = { client: new Uint8Array(16), number: 1, sentAtMs: 1 };
  const request = encodeBroadcast({ type: "broadcast", name, operation });
  cluster.send(4, 1, wrap(2, encodeMessage({ type: "request", request }).slice()).slice());
  cluster.run(200);
  return cluster.nodes[0]!.replica.lastDecided > before;
}

test("under rules no master asks for what a learner hands in, for it would be paused for that", () => {
  assert.deepEqual(
    [false, true].map((hasRules) => isOrdered(put("/k/a", ""), hasRules)),
    [true, false],
  );
});

test("a learner hands in no more parts of a transaction than a client may have", () => {
  const inner = op.txn({ success: new Array(31).fill(op.delete("a")) });
  const nested = (length: number) => op.txn({ success: new Array(length).fill(inner) });
  assert.deepEqual(
    [32, 33].map((length) => isOrdered(nested(length), false)),
    [true, false],
  );
});
