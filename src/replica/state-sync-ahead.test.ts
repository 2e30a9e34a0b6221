/** State transfer with liars that offer each checkpoint before the correct members may keep it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { encodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LIARS = [2, 5];
const CORRECT = [0, 1, 3, 4];
const VICTIM = 6;
/** Of each answer of a correct member to the victim. */
const DELAY_MS = 50;
const ASK = encodeMessage({
  type: "stateRequest",
  cid: 0,
  request: encodeRequest({ type: "manifest" }),
}).slice();

test("liars that are one checkpoint ahead do not keep the turns from the one that all correct members offer", () => {
  const cluster = new TestCluster(7, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(VICTIM);
  for (let i = 0; i < 40; i++) {
    for (let j = 0; j < 100; j++) cluster.submit(1, put(`key${i}/${j}`, "v"));
    cluster.run(10);
  }
  const signatures = new Map<number, Uint8Array>();
  const offers = new Map<number, Uint8Array>();
  const held: { readonly untilMs: number; readonly from: number; readonly bytes: Uint8Array }[] = [];
  let partAtMs = 0;
  let isLost = true;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (!LIARS.includes(from)) {
      if (to !== VICTIM || message.type !== "stateReply") return undefined;
      if (!isLost) held.push({ untilMs: cluster.now + DELAY_MS, from, bytes: bytes.slice() });
      return [];
    }
    if (message.type === "checkpoint" && from === LIARS[0]) signatures.set(message.cid, bytes.slice());
    if (message.type === "checkpointCertificate") {
      const others = message.certificate.signatures.filter(({ member }) => !LIARS.includes(member));
      const certificate = { ...message.certificate, signatures: others };
      offers.set(certificate.cid, encodeMessage({ ...message, certificate }).slice());
    }
    if (message.type.startsWith("checkpoint")) return [];
    if (to !== VICTIM) return undefined;
    // One part every five seconds.
    if (message.type !== "stateReply" || message.reply.length === 0 || cluster.now - partAtMs < 5_000)
      return [];
    partAtMs = cluster.now;
    return undefined;
  };
  const run = (forMs: number) => {
    for (const endMs = cluster.now + forMs; cluster.now < endMs; cluster.run(10))
      for (; held.length > 0 && held[0]!.untilMs <= cluster.now; held.shift())
        cluster.send(held[0]!.from, VICTIM, held[0]!.bytes);
  };
  const nextCheckpoint = () => {
    for (const { size } = signatures; signatures.size === size;) overwriteKeys(cluster, 1);
    run(60);
    cluster.send(0, LIARS[0]!, ASK);
    run(10);
    return Math.max(...signatures.keys());
  };
  /** They get the signature that they lack, and then a question of the victim. */
  const moveOn = (members: readonly number[], cid: number) => {
    for (const member of members) cluster.send(LIARS[0]!, member, signatures.get(cid)!);
    run(10);
    for (const member of members) cluster.send(VICTIM, member, ASK);
    run(10);
  };
  const offer = (cid: number) => {
    for (const liar of LIARS) cluster.send(liar, VICTIM, offers.get(cid)!);
  };
  const transfers = () => cluster.traces.flatMap(({ event }) => (event.kind === "transfer" ? [event] : []));
  const isDone = () => transfers().some(({ phase }) => phase === "done");

  let before = nextCheckpoint();
  moveOn(CORRECT, before);
  let fetched = nextCheckpoint();
  moveOn([3, 0], fetched);
  cluster.start(VICTIM);
  offer(fetched);
  const startMs = cluster.now;
  // Two correct members get the fetched checkpoint as its turn ends, so that it was too short for them; the others just after.
  for (let round = 0; round < 6 && !isDone(); round++) {
    const endsAtMs = cluster.now + 1000 * 2 ** Math.floor(round / 2);
    while (cluster.now < endsAtMs - 700) {
      offer(fetched);
      run(100);
    }
    const next = nextCheckpoint();
    const early = round % 2 === 0 ? [3, 0] : [0, 4];
    run(endsAtMs - 50 - cluster.now);
    moveOn(early, fetched);
    run(endsAtMs + 20 - cluster.now);
    offer(before);
    run(10);
    offer(next);
    moveOn(
      CORRECT.filter((member) => !early.includes(member)),
      fetched,
    );
    [before, fetched, isLost] = [fetched, next, false];
  }
  assert.ok(isDone(), `no state after ${cluster.now - startMs} ms`);
});
