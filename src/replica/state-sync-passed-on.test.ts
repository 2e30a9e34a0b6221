/** A member that mends its state, while others that need one pass on what a liar offers them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { encodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LIAR = 2;
const DAMAGED = 3;
const LATE = [5, 6];

test("a checkpoint that is passed on does not count as one that its sender hands out", () => {
  const cluster = new TestCluster(7, { checkpointInstances: 4 });
  cluster.run(50);
  for (const member of LATE) cluster.kill(member);
  overwriteKeys(cluster, 40);
  // The liar alone has a quorum for the next checkpoint, and shows it without its own signature.
  let hidden = 0;
  let offer: Message | undefined;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes.slice());
    // The transfers of those that are late take long.
    if (from !== LIAR) return LATE.includes(to) && message.type === "stateReply" ? [] : undefined;
    if (message.type === "checkpoint") hidden = message.cid;
    if (message.type === "checkpointCertificate" && message.certificate.cid === hidden) {
      const signatures = message.certificate.signatures.filter(({ member }) => member !== LIAR);
      offer = { ...message, certificate: { ...message.certificate, signatures } };
    }
    return message.type.startsWith("checkpoint") || message.type === "stateReply" ? [] : undefined;
  };
  while (hidden === 0) overwriteKeys(cluster, 1);
  cluster.run(100);
  cluster.send(1, LIAR, { type: "stateRequest", cid: 0, request: encodeRequest({ type: "manifest" }) });
  cluster.run(10);
  for (const member of LATE) cluster.start(member);
  const run = (forMs: number) => {
    for (let ms = 0; ms < forMs; ms += 100) {
      for (const member of [DAMAGED, ...LATE]) cluster.send(LIAR, member, offer!);
      cluster.run(100);
    }
  };
  run(1_000);

  const { store } = cluster.nodes[DAMAGED]!.replica;
  store.beginBatch(store.timeMs);
  store.execute(put("key3", "wrong"));
  store.endBatch();
  // Its own answers come after a round of passing on.
  cluster.drop = (_from, to, bytes) => to === DAMAGED && decodeMessage(bytes).type === "stateReply";
  overwriteKeys(cluster, 2);
  run(600);
  cluster.drop = () => false;
  run(2_000);
  const transfers = cluster.traces.flatMap(({ member, event }) =>
    member === DAMAGED && event.kind === "transfer" ? [event] : [],
  );
  assert.ok(
    transfers.some(({ phase }) => phase === "done"),
    JSON.stringify(transfers),
  );
});
