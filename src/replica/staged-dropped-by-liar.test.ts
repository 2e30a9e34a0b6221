/** A transfer goes on from what the one before has left, whatever a liar offers in between. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { op } from "../store/test-kit.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { transfers } from "./testing/transfers.ts";

const [LIAR, VICTIM] = [2, 3];
const KEYS = 6400;
/** The links of the correct masters to the victim. A quarter of the state passes while they are up. */
const [UP_MS, DOWN_MS, LINK_BYTES_PER_MS] = [3_000, 15_000, 60];
/** At the end of each failure: a transfer from the liar alone does not stall in that time, so it is not distrusted. */
const OFFERED_MS = 3_500;

test("a liar with an old checkpoint does not have the chunks dropped that came before links failed", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 20 });
  const storeOf = (member: number) => cluster.nodes[member]!.replica.store;
  const write = (step: number, value: string) => {
    for (let key = 0; key < KEYS; key += step) {
      cluster.submit(1, put(`key${key}`, value.repeat(100)));
      if (key % 64 === 0) cluster.run(10);
    }
    cluster.run(100);
    cluster.submit(1, op.compact(storeOf(1).revision));
    for (let i = 0; i < 60; i++) {
      cluster.submit(1, put("other", value));
      cluster.run(10);
    }
  };
  cluster.run(50);
  cluster.kill(VICTIM);
  write(1, "a");
  // All that the liar ever hands out: a certificate, and its manifest.
  const old = storeOf(LIAR).checkpoint()!;
  const manifest = storeOf(LIAR).manifest()!;
  write(64, "b");

  let isUp = true;
  const links = [0, 1].map(() => ({ freeAtMs: 0, queue: [] as { atMs: number; bytes: Uint8Array }[] }));
  cluster.drop = (from, to, bytes) => {
    if (from !== VICTIM && to !== VICTIM) return false;
    if (to !== LIAR) return from !== LIAR && !isUp;
    const message = decodeMessage(bytes);
    if (message.type === "stateRequest" && decodeRequest(message.request)?.type === "manifest")
      cluster.send(LIAR, VICTIM, encodeMessage({ ...message, type: "stateReply", reply: manifest }));
    return true;
  };
  cluster.alter = (from, to, bytes) => {
    if (to !== VICTIM) return undefined;
    if (from === LIAR) return [];
    if (decodeMessage(bytes).type !== "stateReply") return undefined;
    const link = links[from]!;
    link.freeAtMs = Math.max(link.freeAtMs, cluster.now) + bytes.length / LINK_BYTES_PER_MS;
    link.queue.push({ atMs: link.freeAtMs, bytes: bytes.slice() });
    return [];
  };
  const run = (durationMs: number, isOffered = false) => {
    for (let ms = 0; ms < durationMs; ms += 10) {
      if (isOffered && ms % 500 === 0) cluster.send(LIAR, VICTIM, old.proof);
      cluster.run(10);
      for (const [from, { queue }] of links.entries())
        while (queue.length > 0 && queue[0]!.atMs <= cluster.now)
          cluster.send(from, VICTIM, queue.shift()!.bytes);
    }
  };
  const setLinks = (type: "linkUp" | "linkDown") => {
    isUp = type === "linkUp";
    for (const peer of [0, 1]) {
      cluster.link(VICTIM, type, peer);
      cluster.link(peer, type, VICTIM);
    }
  };
  const sizes: string[] = [];
  cluster.start(VICTIM);
  for (let i = 0; i < 12 && transfers(cluster, "done", VICTIM) === 0; i++) {
    run(UP_MS);
    const { inUse } = cluster.nodes[VICTIM]!.engine.sizeBytes();
    setLinks("linkDown");
    run(DOWN_MS - OFFERED_MS);
    run(OFFERED_MS, true);
    sizes.push(`${inUse} > ${cluster.nodes[VICTIM]!.engine.sizeBytes().inUse}`);
    setLinks("linkUp");
  }
  assert.equal(
    transfers(cluster, "done", VICTIM),
    1,
    `bytes before and after each failure: ${sizes.join(", ")}`,
  );
});
