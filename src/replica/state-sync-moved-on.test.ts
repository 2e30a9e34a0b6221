/** State transfer with a liar that moves each correct member on to another checkpoint, again and again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LIAR = 2;
const VICTIM = 3;

/** How long a write waits. `canMoveOn`: whether correct members can keep a checkpoint that the victim shows them. */
function standstillMs(canMoveOn: boolean): number {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 40, 200);
  // The liar stays with its checkpoint and hands out no chunk. Its signatures of further ones go to the correct members by turns.
  let signed = 0;
  let newest = 0;
  let signs = true;
  let votes = true;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from === VICTIM && message.type === "checkpointCertificate" && (votes || !canMoveOn)) return [];
    if (to === LIAR && message.type.startsWith("checkpoint")) return [];
    // As long as it votes, a transfer takes longer than the correct members keep a checkpoint.
    if (message.type === "stateReply")
      return decodeRequest(message.request)?.type === "chunkPart" && (votes || from === LIAR)
        ? []
        : undefined;
    if (from !== LIAR) return undefined;
    if (message.type === "checkpointCertificate") return to === VICTIM ? undefined : [];
    if (message.type !== "checkpoint") return votes ? undefined : [];
    if (message.cid > newest) signed += 1;
    newest = Math.max(newest, message.cid);
    return signs && message.cid === newest && to === signed % 2 ? undefined : [];
  };
  overwriteKeys(cluster, 12);
  cluster.start(VICTIM);
  const writeUntil = (isDone: () => boolean) => {
    for (const endMs = cluster.now + 60_000; !isDone(); cluster.run(50)) {
      assert.ok(cluster.now < endMs);
      overwriteKeys(cluster, 1);
    }
  };
  const longEnoughAtMs = cluster.now + 8_000;
  writeUntil(() => cluster.now > longEnoughAtMs);
  // The signature of one more goes to nobody, so that the correct members stay with different ones.
  signs = false;
  const last = signed;
  writeUntil(() => signed > last);
  votes = false;
  const startMs = cluster.now;
  const id = cluster.submit(1, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 20_000) cluster.run(10);
  return cluster.now - startMs;
}

test("a liar that has moved the correct members on holds no write up where they are shown the same checkpoint", () => {
  const waitedMs = standstillMs(true);
  assert.ok(waitedMs < 1_500, `${waitedMs} ms`);
});

test("nor where they stay with different ones", () => {
  const waitedMs = standstillMs(false);
  assert.ok(waitedMs < 1_500, `${waitedMs} ms`);
});
