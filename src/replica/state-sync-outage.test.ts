/** State transfer after a long time in which offers came and no parts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LIAR = 2;
const VICTIM = 3;
const OUTAGE_MS = 120_000;

test("the wait for a checkpoint that nobody hands out does not grow with an outage before it", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 40);
  // The liar's signature of the next one goes to member 0 alone, that of the one after it to nobody.
  const signed = new Set<number>();
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || message.type !== "checkpoint") return undefined;
    signed.add(message.cid);
    return signed.size === 1 && to === 0 ? undefined : [];
  };
  while (signed.size < 2) overwriteKeys(cluster, 1);
  // It offers that one, without its signature, and sends nothing else.
  let own = 0;
  let isOut = true;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    // As if the correct members could keep no other checkpoint.
    if (from === VICTIM && message.type === "checkpointCertificate") return [];
    if (from !== LIAR) return isOut && message.type === "stateReply" ? [] : undefined;
    if (to !== VICTIM || message.type !== "checkpointCertificate") return [];
    own = message.certificate.cid;
    const signatures = message.certificate.signatures.filter(({ member }) => member !== LIAR);
    return [encodeMessage({ ...message, certificate: { ...message.certificate, signatures } }).slice()];
  };
  cluster.start(VICTIM);
  cluster.run(OUTAGE_MS);
  // The outage ends as the liar's checkpoint is begun.
  const starts = () =>
    cluster.traces.filter(({ event }) => event.kind === "transfer" && event.cid === own).length;
  const before = starts();
  for (let i = 0; i < 2_000 && starts() === before; i++) cluster.run(100);
  assert.ok(starts() > before);
  isOut = false;
  const startMs = cluster.now;
  const id = cluster.submit(0, put("after", "v"));
  while (typeof cluster.results.get(id) !== "object" && cluster.now - startMs < 20_000) cluster.run(100);
  assert.ok(cluster.now - startMs < 2_000, `${cluster.now - startMs} ms`);
});
