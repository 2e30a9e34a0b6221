/** State transfer over a link on which each answer takes long. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LIAR = 2;
const VICTIM = 3;
/** Of each answer to the victim. */
const DELAY_MS = 450;

/** How long a write waits. `canMoveOn`: whether correct members can keep a checkpoint that the victim shows them. */
function standstillMs(revisions: number, canMoveOn: boolean): number {
  const cluster = new TestCluster(4, { checkpointInstances: 16 });
  cluster.run(50);
  cluster.kill(VICTIM);
  for (let i = 0; i < revisions / 200; i++) {
    for (let j = 0; j < 200; j++) cluster.submit(1, put(j % 2 === 0 ? "often" : `key${i}/${j}`, "v"));
    cluster.run(10);
  }
  // Members 0 and 1 get to keep checkpoints that differ in each chunk, and the liar is gone for good.
  const signed = new Set<number>();
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || message.type !== "checkpoint") return undefined;
    signed.add(message.cid);
    return signed.size === 1 || (signed.size === 2 && to === 0) ? undefined : [];
  };
  while (signed.size < 1) overwriteKeys(cluster, 1);
  cluster.submit(1, { type: "compact", revision: revisions });
  while (signed.size < 3) overwriteKeys(cluster, 1);
  cluster.kill(LIAR);
  const held: { readonly untilMs: number; readonly from: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from === VICTIM && type === "checkpointCertificate" && !canMoveOn) return [];
    if (to !== VICTIM || type !== "stateReply") return undefined;
    held.push({ untilMs: cluster.now + DELAY_MS, from, bytes: bytes.slice() });
    return [];
  };
  cluster.start(VICTIM);
  const startMs = cluster.now;
  const id = cluster.submit(0, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 150_000) {
    cluster.run(10);
    for (; held.length > 0 && held[0]!.untilMs <= cluster.now; held.shift())
      cluster.send(held[0]!.from, VICTIM, held[0]!.bytes);
  }
  assert.equal(typeof cluster.results.get(id), "object");
  return cluster.now - startMs;
}

test("over a slow link one checkpoint is fetched, not two that differ in each chunk", () => {
  const waitedMs = standstillMs(16_000, true);
  assert.ok(waitedMs < 5_000, `${waitedMs} ms`);
});

test("where the correct members stay with two that differ in each chunk, one of them comes at its full pace", () => {
  const waitedMs = standstillMs(16_000, false);
  assert.ok(waitedMs < 6_000, `${waitedMs} ms`);
});
