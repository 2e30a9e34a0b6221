/** A state is fetched of all members side by side: what that costs, and what a liar gains by being slow or quick. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import { Store } from "../store/store.ts";
import { fetchAll, finishAll } from "../store/test-kit.ts";
import { decodeRequest, replyTo } from "./state-requests.ts";
import { put, TestCluster, testHasher } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const [FAR, LIAR, VICTIM] = [0, 2, 3];

/** The victim is away, while so many values of this size are written. */
function withoutVictim(count: number, sizeBytes: number): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(VICTIM);
  for (let i = 0; i < count; i++) {
    cluster.submit(1, put(`value${i}`, "x".repeat(sizeBytes)));
    cluster.run(10);
  }
  overwriteKeys(cluster, 16);
  cluster.run(500);
  return cluster;
}

/** Starts the victim, and runs until it has a state. `arrivalMs` says when each message to it arrives, or gives another one for now. */
function takeState(cluster: TestCluster, arrivalMs: (from: number, message: Message) => number | Message) {
  let held: { readonly atMs: number; readonly from: number; readonly message: Message }[] = [];
  cluster.alter = (from, to, bytes) => {
    if (to !== VICTIM) return undefined;
    const message = decodeMessage(bytes.slice());
    const atMs = arrivalMs(from, message);
    if (typeof atMs !== "number") return [encodeMessage(atMs).slice()];
    held.push({ atMs, from, message });
    return [];
  };
  cluster.start(VICTIM);
  const { store } = cluster.nodes[VICTIM]!.replica;
  const startMs = cluster.now;
  while (store.checkpoint() === undefined && cluster.now - startMs < 30_000) {
    cluster.run(2);
    for (const { atMs, from, message } of held) if (atMs <= cluster.now) cluster.send(from, VICTIM, message);
    held = held.filter(({ atMs }) => atMs > cluster.now);
  }
  return { tookMs: cluster.now - startMs, cid: store.checkpoint()?.cid };
}

test("a liar that hands out each part of large chunks late is not waited for", () => {
  const cluster = withoutVictim(6, 1_100_000);
  // The start of the victim takes an instance, which shall bring no newer checkpoint.
  while (cluster.nodes[0]!.replica.lastDecided % 4 !== 0) overwriteKeys(cluster, 1);
  cluster.run(500);
  const { tookMs } = takeState(cluster, (from, message) =>
    from === LIAR && message.type === "stateReply" && message.reply.length > 100_000 ? cluster.now + 480 : 0,
  );
  assert.ok(tookMs < 1_000, `${tookMs} ms`);
});

test("members share the work, and send nothing twice because their links are slow", () => {
  const cluster = withoutVictim(250, 17_000);
  const freeAtMs = [0, 0, 0];
  const asked: string[] = [];
  const { tookMs } = takeState(cluster, (from, message) => {
    if (message.type !== "stateReply") return 0;
    if (message.reply.length > 0) asked.push(`${from} ${testHasher.hash(message.reply)}`);
    // A newer checkpoint comes while parts of this one are on their way.
    if (message.cid === 0) cluster.submit(1, put("more", "v"));
    // 300 kB a second: from one alone it would take 14 s.
    freeAtMs[from] = Math.max(freeAtMs[from]!, cluster.now) + message.reply.length / 300;
    return freeAtMs[from];
  });
  assert.equal(asked.length, new Set(asked).size);
  assert.ok(tookMs < 10_000, `${tookMs} ms`);
});

test("a liar does not get an old state taken by being quicker than the others' offers and parts", () => {
  const cluster = withoutVictim(0, 0);
  const { store } = cluster.nodes[LIAR]!.replica;
  const { cid: oldCid, root, proof } = store.checkpoint()!;
  const old = new Store({ engine: new MemoryEngine(), hasher: testHasher });
  const copy = new StateInstaller(old, root);
  fetchAll(copy, store);
  finishAll(copy, oldCid, proof);
  overwriteKeys(cluster, 40);
  const { cid } = takeState(cluster, (from, message) => {
    if (message.type === "checkpointCertificate")
      return from === LIAR ? decodeMessage(proof) : cluster.now + (from === FAR ? 900 : 0);
    if (message.type !== "stateReply") return 0;
    if (from !== LIAR) return cluster.now + 1_500;
    return message.cid === oldCid ? { ...message, reply: replyTo(old, decodeRequest(message.request)!)! } : 0;
  });
  assert.ok(cid! >= oldCid + 36, `${cid} after ${oldCid}`);
});

test("a member that refuses each part, or answers wrongly, is asked again twice a second", () => {
  const cluster = withoutVictim(0, 0);
  const asked = [0, 0, 0];
  const { tookMs } = takeState(cluster, (from, message) => {
    if (message.type !== "stateReply" || message.cid === 0) return 0;
    asked[from]! += 1;
    return from === FAR ? cluster.now + 1_000 : { ...message, reply: new Uint8Array(from === LIAR ? 9 : 0) };
  });
  for (const count of asked.slice(1))
    assert.ok(count > 2 && count <= 2 + tookMs / 500, `${count} in ${tookMs} ms`);
});
