/** State transfer of a checkpoint that the correct members have left behind, each for another one. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { STATE_PART_SIZE_BYTES } from "../base/limits.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { writeKeys } from "./testing/writes.ts";

const LIAR = 2;
const VICTIM = 3;
const EVERY = 4;

test("a checkpoint that more than f members have offered, and only a liar still keeps, gives way", () => {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  cluster.kill(VICTIM);
  cluster.submit(1, put("large", "x".repeat(STATE_PART_SIZE_BYTES + 1)));
  writeKeys(cluster, 10 * EVERY);
  // The liar stays with the checkpoint that all keep, and holds back its signatures of further ones.
  const signed = new Map<number, Uint8Array>();
  let votes = true;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from === LIAR && message.type === "checkpoint") signed.set(message.cid, bytes.slice());
    if (message.type.startsWith("checkpoint") && (from === LIAR || to === LIAR)) return [];
    if (from !== LIAR || message.type === "stateReply") return undefined;
    return votes ? undefined : [];
  };
  for (let i = 0; i < 3 * EVERY && signed.size < 2; i++) writeKeys(cluster, 1);
  // The start of the victim takes an instance, too.
  writeKeys(cluster, EVERY - 2);
  cluster.start(VICTIM);
  const hasBegun = () => cluster.traces.some(({ event }) => event.kind === "transfer");
  for (let i = 0; i < 1_000 && !hasBegun(); i++) cluster.run(1);
  // Now each correct member gets one of them, and the third checkpoint is decided with the liar's last vote.
  for (const [member, bytes] of [...signed.values()].entries()) cluster.send(LIAR, member, bytes);
  // Of the large chunk it sends the first part in time, and then one that is wrong.
  const held: { readonly untilMs: number; readonly bytes: Uint8Array }[] = [];
  const { alter } = cluster;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || message.type !== "stateReply") return alter(from, to, bytes);
    const request = decodeRequest(message.request);
    if (request?.type !== "chunkPart") return undefined;
    if (request.offsetBytes > 0) return [bytes.slice().fill(7, -8)];
    held.push({ untilMs: cluster.now + 200, bytes: bytes.slice() });
    return [];
  };
  writeKeys(cluster, 1);
  votes = false;
  assert.equal(signed.size, 3);
  const startMs = cluster.now;
  const id = cluster.submit(1, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 5_000) {
    cluster.run(10);
    while (held.length > 0 && held[0]!.untilMs <= cluster.now)
      cluster.send(LIAR, VICTIM, held.shift()!.bytes);
  }
  assert.equal(typeof cluster.results.get(id), "object");
});
