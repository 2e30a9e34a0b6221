/** State transfer with liars that offer a third checkpoint, and hand out nothing. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

type Shown = Extract<Message, { type: "checkpointCertificate" }>;

const SHOWER = 4;
const SCAPEGOAT = 5;
const LIARS = [SHOWER, SCAPEGOAT];
const VICTIM = 6;
/** Of each answer to the victim. */
const DELAY_MS = 250;

/** Members 0 and 1 keep one checkpoint, 2 and 3 one that differs in each chunk, and the liars a third. */
function withThreeCheckpoints(): TestCluster {
  const cluster = new TestCluster(7, { checkpointInstances: 16 });
  cluster.run(50);
  cluster.kill(VICTIM);
  for (let i = 0; i < 40; i++) {
    for (let j = 0; j < 200; j++) cluster.submit(1, put(j % 2 === 0 ? "often" : `key${i}/${j}`, "v"));
    cluster.run(10);
  }
  const signed = new Set<number>();
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (!LIARS.includes(from) || message.type !== "checkpoint") return undefined;
    signed.add(message.cid);
    return signed.size === 1 || (signed.size === 2 && to < 2) ? undefined : [];
  };
  while (signed.size < 1) overwriteKeys(cluster, 1);
  cluster.submit(1, { type: "compact", revision: 8_000 });
  while (signed.size < 3) overwriteKeys(cluster, 1);
  return cluster;
}

test("liars that change their offers all the time have nothing begin anew", () => {
  const cluster = withThreeCheckpoints();
  const shown = new Map<number, Shown>();
  const held: { readonly untilMs: number; readonly from: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to === VICTIM && message.type === "checkpointCertificate" && !shown.has(from))
      shown.set(from, decodeMessage(bytes.slice()) as Shown);
    // As if the correct members could keep no other checkpoint.
    if (from === VICTIM && message.type === "checkpointCertificate") return [];
    if (LIARS.includes(from)) return [];
    if (to !== VICTIM || message.type !== "stateReply") return undefined;
    held.push({ untilMs: cluster.now + DELAY_MS, from, bytes: bytes.slice() });
    return [];
  };
  cluster.start(VICTIM);
  const startMs = cluster.now;
  const id = cluster.submit(0, put("after", "v"));
  while (!shown.has(SHOWER) || !shown.has(0)) cluster.run(10);
  // Without the liars' signatures, which would make it stable at the others.
  const { certificate, decision } = shown.get(SHOWER)!;
  const signatures = certificate.signatures.filter(({ member }) => !LIARS.includes(member));
  const own: Shown = { type: "checkpointCertificate", certificate: { ...certificate, signatures }, decision };
  const other: Shown = { ...own, certificate: { ...own.certificate, root: new Uint8Array(32) } };
  const offer = (liar: number, message: Shown) => cluster.send(liar, VICTIM, encodeMessage(message).slice());
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 4_000) {
    if ((cluster.now - startMs) % 200 === 100) {
      // For a moment more than f members offer one, and the one that showed theirs steps aside.
      offer(SCAPEGOAT, shown.get(0)!);
      offer(SCAPEGOAT, own);
      offer(SHOWER, other);
    } else if ((cluster.now - startMs) % 200 === 0) for (const liar of LIARS) offer(liar, own);
    cluster.run(10);
    for (; held.length > 0 && held[0]!.untilMs <= cluster.now; held.shift())
      cluster.send(held[0]!.from, VICTIM, held[0]!.bytes);
  }
  assert.equal(typeof cluster.results.get(id), "object");
});
