/** The certificate of a checkpoint's decision may be the only one in the log for many instances, also in a view that has ended. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { isPlain } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";
import { sayDecided } from "./testing/say-decided.ts";

const HELPER = 1;
const LIAR = 2;
const LATE = 3;
const REMOVED = 0;
/** So that the first certifying instance has a checkpoint. */
const VALUE = "x".repeat(600_000);

/**
 * Its first ACCEPTs, which come into the logs unchecked, are false. A true DECIDED takes their place. It signs no checkpoint
 * but the first, and in the next view it says nothing.
 */
function spoilLogs(cluster: TestCluster): void {
  cluster.alter = (from, _, bytes) => {
    if (from !== LIAR) return undefined;
    if (!isPlain(bytes)) return [];
    const message = decodeMessage(bytes);
    if (message.type === "checkpoint" && message.cid > 32) return [];
    if (message.type === "checkpointCertificate") return [];
    if (message.type !== "accept" || message.cid > 70) return undefined;
    return [encodeMessage({ ...message, signature: new Uint8Array(64) })];
  };
  sayDecided(cluster, LIAR);
}

function writeUpTo(cluster: TestCluster, cid: number, value: string): void {
  while (cluster.nodes[LIAR]!.replica.lastDecided < cid) {
    const id = cluster.submit(LIAR, put("key", value));
    for (let ms = 0; ms < 3_000 && !cluster.results.has(id); ms++) cluster.run(1);
  }
}

test("a master that has lost a checkpoint with its power hands out the view before after a restart", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  const helper = cluster.nodes[HELPER]!;
  cluster.kill(HELPER);
  helper.engine = new MemoryEngine({ crashable: true });
  helper.log = [];
  helper.durable = helper.asked = 0;
  cluster.start(HELPER, "fresh");
  cluster.run(300);
  cluster.kill(LATE);
  spoilLogs(cluster);

  // The state is on disk, and so is the record that its checkpoint is stable. That the store keeps it is not.
  writeUpTo(cluster, 32, VALUE);
  while (helper.replica.lastExecuted < 32) cluster.run(1);
  helper.engine.flush();
  assert.equal(helper.replica.store.checkpoint(), undefined);
  while (helper.replica.store.checkpoint() === undefined) cluster.run(1);
  cluster.crash(HELPER);
  helper.engine = helper.engine.crash();
  cluster.start(HELPER);
  cluster.run(2_000);

  writeUpTo(cluster, 100, "v");
  const signed = changeTo(cluster.membership, [HELPER, LIAR, LATE, 4]);
  cluster.submit(LIAR, { type: "changeMembers", ...signed });
  cluster.run(1_000);
  assert.equal(helper.succession.membership.viewId, 2);
  const joined = cluster.join(signed);
  cluster.drop = (from) => from === LIAR;
  cluster.kill(REMOVED);
  cluster.kill(HELPER);
  cluster.start(HELPER);
  cluster.start(LATE);
  assertGoesOn(cluster, HELPER);
  assert.ok(cluster.nodes[LATE]!.replica.serving);
  assert.ok(cluster.nodes[joined]!.replica.serving);
});
