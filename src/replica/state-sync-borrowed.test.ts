/** State transfer with liars that offer the checkpoints of correct members as their own, now one and now another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

interface Scenario {
  readonly liars: readonly number[];
  /** Correct members that get to keep the newer checkpoint. */
  readonly ahead: readonly number[];
  /** Of each answer to the victim, which is the last member. */
  readonly delayMs: number;
  /** So long after the victim has begun with one checkpoint, the liars offer the other. */
  readonly switchMs: number;
}

/** Those that are `ahead` get to keep one checkpoint more than the other correct members; gives its instance. */
function leaveTwoCheckpoints(
  cluster: TestCluster,
  liars: readonly number[],
  ahead: readonly number[],
): number {
  let first = 0;
  let newest = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (!liars.includes(from) || message.type !== "checkpoint") return undefined;
    first ||= message.cid;
    newest = message.cid;
    return message.cid === first && ahead.includes(to) ? undefined : [];
  };
  for (let i = 0; i < 1_000 && newest === first; i++) overwriteKeys(cluster, 1);
  return first;
}

/** The liars leave the correct members with two checkpoints, and then send nothing but offers. Gives the time until a write is done. */
function standstillMs(cluster: TestCluster, { liars, ahead, delayMs, switchMs }: Scenario): number {
  const victim = cluster.nodes.length - 1;
  const first = leaveTwoCheckpoints(cluster, liars, ahead);
  const shown = new Map<boolean, Uint8Array>();
  const held: { readonly untilMs: number; readonly from: number; readonly bytes: Uint8Array }[] = [];
  let fetched = { cid: 0, sinceMs: 0 };
  cluster.alter = (from, to, bytes) => {
    if (liars.includes(from)) return [];
    const message = decodeMessage(bytes);
    // As if the correct members could keep no other checkpoint.
    if (from === victim && message.type === "checkpointCertificate") return [];
    if (from === victim && message.type === "stateRequest" && ![0, fetched.cid].includes(message.cid))
      fetched = { cid: message.cid, sinceMs: cluster.now };
    if (to !== victim || (message.type !== "checkpointCertificate" && message.type !== "stateReply"))
      return undefined;
    if (message.type === "checkpointCertificate") shown.set(message.certificate.cid === first, bytes.slice());
    held.push({ untilMs: cluster.now + delayMs, from, bytes: bytes.slice() });
    return [];
  };
  cluster.start(victim);
  const startMs = cluster.now;
  const id = cluster.submit(0, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 30_000) {
    cluster.run(10);
    const isDue = cluster.now - fetched.sinceMs >= switchMs;
    const offer = isDue ? shown.get(fetched.cid !== first) : undefined;
    const inOrder = fetched.cid === first ? liars : liars.toReversed();
    if (offer !== undefined) for (const liar of inOrder) cluster.send(liar, victim, offer);
    for (; held.length > 0 && held[0]!.untilMs <= cluster.now; held.shift())
      cluster.send(held[0]!.from, victim, held[0]!.bytes);
  }
  assert.equal(shown.size, 2);
  return cluster.now - startMs;
}

test("two liars that offer the checkpoints of correct members by turns hold no transfer up", () => {
  const cluster = new TestCluster(7, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(6);
  overwriteKeys(cluster, 40);
  const waitedMs = standstillMs(cluster, {
    liars: [1, 4],
    ahead: [0, 5],
    delayMs: 20,
    switchMs: 0,
  });
  assert.ok(waitedMs < 1_500, `${waitedMs} ms`);
});

test("a liar that always offers the other checkpoint delays neither", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 16 });
  cluster.run(50);
  cluster.kill(3);
  for (let i = 0; i < 40; i++) {
    for (let j = 0; j < 200; j++) cluster.submit(1, put(j % 2 === 0 ? "often" : `key${i}/${j}`, "v"));
    cluster.run(10);
  }
  // A compaction makes the next checkpoint differ from this one in each chunk.
  let isSigned = false;
  cluster.alter = (_from, _to, bytes) => {
    isSigned ||= decodeMessage(bytes).type === "checkpoint";
    return undefined;
  };
  while (!isSigned) overwriteKeys(cluster, 1);
  cluster.submit(1, { type: "compact", revision: 8_000 });
  const waitedMs = standstillMs(cluster, {
    liars: [2],
    ahead: [0],
    delayMs: 80,
    switchMs: 900,
  });
  assert.ok(waitedMs < 2_000, `${waitedMs} ms`);
});

test("a liar that repeats the offer of a member whose link has failed since does not keep the others from being asked", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(3);
  overwriteKeys(cluster, 40);
  leaveTwoCheckpoints(cluster, [2], [0]);
  let shown: Uint8Array | undefined;
  cluster.alter = (from, to, bytes) => {
    if (from === 2 || (from === 0 && to === 3 && shown !== undefined)) return [];
    if (from === 0 && to === 3 && decodeMessage(bytes).type === "checkpointCertificate")
      shown = bytes.slice();
    return undefined;
  };
  cluster.start(3);
  for (let i = 0; i < 200; i++) {
    cluster.run(100);
    if (shown !== undefined) cluster.send(2, 3, shown);
  }
  assert.ok(cluster.traces.some(({ event }) => event.kind === "transfer" && event.phase === "done"));
});
