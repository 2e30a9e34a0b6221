/** State transfer with a member that answers just in time, while the others cannot decide without the one that it feeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type CheckpointCertificate,
  decodeMessage,
  encodeMessage,
  type Message,
} from "../consensus/messages.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const VICTIM = 3;
/** Instances between checkpoints. */
const EVERY = 4;

/**
 * The liar votes no more, so nothing is decided, and no newer checkpoint comes, until the victim has a state. It answers requests for
 * chunks so late, and with so many bytes at most. Gives the time until a write is done.
 */
function standstillMs(lateMs: number, sizeMaxBytes: number): number {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 40, 200);
  const held: { readonly untilMs: number; readonly message: Message }[] = [];
  cluster.alter = (from, _to, bytes) => {
    if (from !== 2) return undefined;
    const message = decodeMessage(bytes);
    if (message.type !== "stateReply") return [];
    if (decodeRequest(message.request)?.type !== "chunkPart") return undefined;
    const reply = message.reply.subarray(0, sizeMaxBytes);
    held.push({ untilMs: cluster.now + lateMs, message: { ...message, reply } });
    return [];
  };
  cluster.start(VICTIM);
  const startMs = cluster.now;
  const id = cluster.submit(1, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 5_000) {
    cluster.run(10);
    while (held.length > 0 && held[0]!.untilMs <= cluster.now) cluster.send(2, VICTIM, held.shift()!.message);
  }
  return cluster.now - startMs;
}

test("a liar that hands out a chunk byte by byte keeps nobody from a state", () => {
  assert.ok(standstillMs(30, 1) < 2_000);
});

test("a liar that hands out each chunk just in time is not asked for a third of them", () => {
  assert.ok(standstillMs(480, Number.POSITIVE_INFINITY) < 2_000);
});

/** Member 2 votes no more, offers what `shown` makes of its checkpoint, and hands out chunks late. Gives the time until a write is done. */
function behindSlowLiarMs(
  cluster: TestCluster,
  isLost: (from: number) => boolean,
  shown = (certificate: CheckpointCertificate) => certificate,
): number {
  const held: { readonly untilMs: number; readonly message: Message }[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    const isPart = message.type === "stateReply" && decodeRequest(message.request)?.type === "chunkPart";
    if (from !== 2) return isPart && isLost(from) ? [] : undefined;
    if (message.type === "checkpointCertificate" && to === VICTIM)
      return [encodeMessage({ ...message, certificate: shown(message.certificate) }).slice()];
    if (!isPart) return message.type === "stateReply" ? undefined : [];
    held.push({ untilMs: cluster.now + 390, message });
    return [];
  };
  cluster.start(VICTIM);
  const startMs = cluster.now;
  const id = cluster.submit(1, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 20_000) {
    cluster.run(10);
    while (held.length > 0 && held[0]!.untilMs <= cluster.now) cluster.send(2, VICTIM, held.shift()!.message);
  }
  return cluster.now - startMs;
}

test("where no newer checkpoint comes, a moment of silence of the correct members does not leave all to a slow liar", () => {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 40, 200);
  const unlucky = new Set([0, 1]);
  let lostAtMs = 0;
  const waitedMs = behindSlowLiarMs(cluster, (from) => {
    if (unlucky.delete(from)) lostAtMs = cluster.now;
    return cluster.now - lostAtMs < 100;
  });
  assert.ok(waitedMs < 2_000, `${waitedMs} ms`);
});

test("a liar that has left the correct members with different checkpoints does not hand out its own at its pace", () => {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 40, 200);
  // Its signature of the next one goes to member 0 alone, that of the one after it to nobody.
  let first = 0;
  let newest = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 2 || message.type !== "checkpoint") return undefined;
    first ||= message.cid;
    newest = message.cid;
    return message.cid === first && to === 0 ? undefined : [];
  };
  for (let i = 0; i < 3 * EVERY && newest === first; i++) overwriteKeys(cluster, 1);
  const waitedMs = behindSlowLiarMs(
    cluster,
    () => false,
    (whole) => ({ ...whole, signatures: whole.signatures.filter(({ member }) => member !== 2) }),
  );
  assert.ok(waitedMs < 1_000, `${waitedMs} ms`);
});
