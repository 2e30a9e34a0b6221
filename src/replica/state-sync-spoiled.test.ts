/** State transfer with a liar that begins chunks wrongly, and leaves their ends to others. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { STATE_PART_SIZE_BYTES } from "../base/limits.ts";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { writeKeys } from "./testing/writes.ts";

const LIAR = 2;
const VICTIM = 3;

test("a liar does not spoil a chunk with each further chance that it gets", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(VICTIM);
  for (let i = 0; i < 3; i++) {
    cluster.submit(1, put("large", "x".repeat(STATE_PART_SIZE_BYTES + 1)));
    writeKeys(cluster, 64);
  }
  // Only the liar and member 0 keep the next checkpoint, and nobody the one after it.
  let first = 0;
  let newest = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "checkpoint") return undefined;
    first ||= message.cid;
    newest = message.cid;
    const isLost = newest === first ? from === LIAR && to !== 0 : from === LIAR || to === LIAR;
    return isLost ? [] : undefined;
  };
  for (let i = 0; i < 12 && newest === first; i++) writeKeys(cluster, 1);
  // It votes no more. Of a large chunk it sends a wrong first part, and nothing else.
  let spoiled = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to === LIAR && message.type === "checkpoint") return [];
    if (from !== LIAR || (message.type === "checkpointCertificate" && to === VICTIM)) return undefined;
    if (message.type !== "stateReply") return [];
    const request = decodeRequest(message.request);
    if (request?.type !== "chunkPart") return undefined;
    if (request.offsetBytes > 0) return [];
    if (message.reply.length < STATE_PART_SIZE_BYTES) return undefined;
    spoiled += 1;
    return [encodeMessage({ ...message, reply: new Uint8Array(STATE_PART_SIZE_BYTES) }).slice()];
  };
  cluster.start(VICTIM);
  const id = cluster.submit(1, put("after", "v"));
  cluster.run(4_000);
  assert.ok(spoiled > 0);
  assert.equal(typeof cluster.results.get(id), "object", `${spoiled} chunks were spoiled`);
});

test("a liar that ends a chunk with too short a part is blamed for that", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(VICTIM);
  cluster.submit(1, put("large", "x".repeat(2 * STATE_PART_SIZE_BYTES)));
  writeKeys(cluster, 64);
  // The ends that the others send are lost.
  cluster.alter = (from, _to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "stateReply") return undefined;
    const request = decodeRequest(message.request);
    if (request?.type !== "chunkPart") return undefined;
    if (request.offsetBytes === 0) return undefined;
    return from === LIAR ? [encodeMessage({ ...message, reply: new Uint8Array(1) }).slice()] : [];
  };
  cluster.start(VICTIM);
  cluster.run(3_000);
  assert.match(
    JSON.stringify(cluster.traces.filter(({ event }) => event.kind === "misbehaviour")),
    /too short/,
  );
});
