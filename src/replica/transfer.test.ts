/** A state is fetched of all members side by side: what that costs, and what a liar gains by being slow or quick. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import { decodeManifest } from "../store/state-tree.ts";
import { Store } from "../store/store.ts";
import { fetchAll, finishAll } from "../store/test-kit.ts";
import { decodeRequest, replyTo } from "./state-requests.ts";
import { put, TestCluster, testHasher } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";
import { transfers } from "./testing/transfers.ts";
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
function takeState(
  cluster: TestCluster,
  arrivalMs: (from: number, message: Message) => number | Message,
  cidMin = 1,
) {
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
  while ((store.checkpoint()?.cid ?? 0) < cidMin && cluster.now - startMs < 30_000) {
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

/** So many checkpoints that the liar has saved up, all long ago. */
function savedUp(cluster: TestCluster, count: number): Store[] {
  const { store } = cluster.nodes[LIAR]!.replica;
  const saved = Array.from({ length: count }, () => {
    const { cid, root, proof } = store.checkpoint()!;
    const old = new Store({ engine: new MemoryEngine(), hasher: testHasher });
    const copy = new StateInstaller(old, root);
    fetchAll(copy, store);
    finishAll(copy, cid, proof);
    overwriteKeys(cluster, 8);
    return old;
  });
  overwriteKeys(cluster, 32);
  return saved;
}

/** The liar offers the oldest that the victim has not taken, and hands it out at once. */
function fromSaved(cluster: TestCluster, saved: readonly Store[], message: Message): Message | number {
  const old = saved.find((each) => each.checkpoint()!.cid > cluster.nodes[VICTIM]!.replica.lastDecided);
  if (old === undefined) return Number.POSITIVE_INFINITY;
  if (message.type === "checkpointCertificate") return decodeMessage(old.checkpoint()!.proof);
  if (message.type !== "stateReply" || message.cid === 0) return 0;
  return { ...message, reply: replyTo(old, decodeRequest(message.request)!) ?? new Uint8Array(0) };
}

for (const [what, offerMs, takenMax] of [
  ["no old state taken by being quicker than the others' offers and parts", 900, 1],
  ["few old states taken where one correct member is not heard", Number.POSITIVE_INFINITY, 3],
] as const) {
  test(`a liar gets ${what}`, () => {
    const cluster = withoutVictim(0, 0);
    const saved = savedUp(cluster, 8);
    const newest = cluster.nodes[FAR]!.replica.store.checkpoint()!.cid;
    const arrivalMs = (from: number, message: Message) => {
      if (from === LIAR) return fromSaved(cluster, saved, message);
      if (message.type === "checkpointCertificate" && from === FAR) return cluster.now + offerMs;
      return message.type === "stateReply" ? cluster.now + 1_500 : 0;
    };
    assert.ok(takeState(cluster, arrivalMs, newest).cid! >= newest);
    cluster.run(20);
    assert.ok(transfers(cluster, "done") <= takenMax, `${transfers(cluster, "done")} states`);
  });
}

/** Starts the victim, which gets no offer, and no part but the manifests of two saved checkpoints. Gives those two. */
function withManifestsAlone(cluster: TestCluster) {
  const saved = savedUp(cluster, 2).map((store) => store.checkpoint()!);
  cluster.alter = (_from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "stateReply")
      return to === VICTIM && message.type === "checkpointCertificate" ? [] : undefined;
    const reply = saved.find(({ cid }) => cid === message.cid)?.manifest;
    const isManifest = decodeRequest(message.request)?.type === "manifest";
    return reply && [encodeMessage({ ...message, reply: isManifest ? reply : new Uint8Array(0) }).slice()];
  };
  cluster.start(VICTIM);
  return saved;
}

test("a liar keeps no transfer going with the manifests of two checkpoints by turns", () => {
  const cluster = withoutVictim(0, 0);
  const saved = withManifestsAlone(cluster);
  for (let i = 0; i < 350; i++) {
    cluster.send(LIAR, VICTIM, saved[i % 2]!.proof);
    cluster.run(40);
  }
  assert.equal(transfers(cluster, "failed"), 1);
});

test("a liar that goes back to an older checkpoint pays a unit for every 64 chunks that were gone through", (context) => {
  const cluster = withoutVictim(150, 1);
  const [older, newer] = withManifestsAlone(cluster);
  const { budget } = cluster.nodes[VICTIM]!.replica.seat as Core;
  // Alone it is followed after a while.
  for (let i = 0; i < 100; i++) {
    cluster.send(LIAR, VICTIM, older!.proof);
    cluster.run(40);
  }
  const { mock } = context.mock.method(budget, "charge");
  const unitsFor = (proof: Uint8Array) => {
    mock.resetCalls();
    cluster.send(LIAR, VICTIM, proof);
    cluster.run(40);
    return mock.calls.reduce((sum, { arguments: [peer, units] }) => sum + (peer === LIAR ? units : 0), 0);
  };
  const [forward, back] = [unitsFor(newer!.proof), unitsFor(older!.proof)];
  assert.equal(back - forward, decodeManifest(newer!.manifest).top.nodes.length / 64);
});

test("members whose answers share one link do not each send all of the last chunks", () => {
  const cluster = withoutVictim(8, 800_000);
  let [freeAtMs, sizeBytes] = [0, 0];
  takeState(cluster, (_from, message) => {
    if (message.type !== "stateReply") return 0;
    sizeBytes += message.reply.length;
    freeAtMs = Math.max(freeAtMs, cluster.now) + message.reply.length / 12_500;
    return freeAtMs;
  });
  assert.ok(sizeBytes > 6_400_000 && sizeBytes < 1.6 * 6_400_000, `${sizeBytes} bytes`);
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

test("a liar that hands out each chunk just before a correct member's copy arrives is overtaken all the same", () => {
  const cluster = withoutVictim(64, 40_000);
  const keptBack = new Map<string, Message>();
  const { tookMs } = takeState(cluster, (from, message) => {
    if (message.type !== "stateReply") return 0;
    const key = message.request.join();
    if (from !== LIAR) {
      if (keptBack.has(key)) cluster.send(LIAR, VICTIM, keptBack.get(key)!);
      return cluster.now + 200;
    }
    if (message.cid > 0 && decodeRequest(message.request)?.type !== "chunkPart") return 0;
    keptBack.set(key, message);
    return Number.POSITIVE_INFINITY;
  });
  assert.ok(tookMs < 2_000, `${tookMs} ms`);
});

for (const holders of [2, 1]) {
  test(`the root of a wrong execution that a liar has signed, too, gives way to the right one that ${holders} offer`, () => {
    const cluster = withoutVictim(0, 0);
    const forge = new Forge(cluster.membership);
    let [offered, asked] = [0, 0];
    const { cid } = takeState(cluster, (from, message) => {
      if (from !== LIAR) return from < holders ? 0 : Number.POSITIVE_INFINITY;
      if (message.type === "stateReply" && message.cid > 0) asked += 1;
      if (message.type !== "checkpointCertificate") return 0;
      offered = message.certificate.cid;
      return { ...message, certificate: forge.checkpoint([LIAR, VICTIM], offered, new Uint8Array(32)) };
    });
    assert.deepEqual([cid, asked], [offered, 0]);
  });
}
