/** A run of decisions is taken by its certificate: the signatures of the bundles in it may be anything. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type AcceptSignature, decodeMessage, type Message } from "../consensus/messages.ts";
import { decodeValue } from "../consensus/value.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const [ORIGIN, OTHER, LATE, LIAR] = [0, 1, 2, 3];

/** One bundle is lost on its way to one member. The liar tells its origin of the decision, with a signature that is none. */
function frame(cluster: TestCluster): void {
  let body: Uint8Array | undefined;
  let propose: Extract<Message, { type: "propose" }> | undefined;
  const accepts: AcceptSignature[] = [];
  let isLost = false;
  cluster.drop = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type === "bundle" && from === ORIGIN && to === LATE && !isLost) return (isLost = true);
    if (to !== LIAR) return from === LIAR && message.type === "accept";
    if (message.type === "bundle") body = message.bundle.slice();
    if (message.type === "propose") propose = message;
    return false;
  };
  cluster.observe = (member, output) => {
    if (output.type !== "send" || output.to !== (member === LIAR ? OTHER : LIAR)) return;
    const message = decodeMessage(output.bytes);
    if (message.type !== "accept" || accepts.push({ ...message, member, late: false }) !== 3) return;
    const { cid, regency, digest } = message;
    body![body!.length - 1]! ^= 1;
    const instances = [{ value: propose!.value, bundles: [body!] }];
    const certificate = { cid, regency, digest, accepts };
    cluster.send(LIAR, ORIGIN, { type: "decisions", first: cid, instances, links: [], certificate });
  };
  cluster.submit(ORIGIN, put("key", "1"));
  cluster.run(100);
  // Whoever hands a bundle on checks it.
  const { bundles } = decodeValue(propose!.value);
  cluster.send(LIAR, LATE, { type: "bundleRequest", digests: bundles.map(({ digest }) => digest) });
  cluster.run(10);
  cluster.observe = () => {};
}

test("a liar cannot have a member hand on its own bundle with a false signature, and be blamed for it", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  frame(cluster);
  assert.equal(cluster.nodes[LATE]!.replica.lastExecuted, 1);
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "misbehaviour" && event.member !== LIAR),
    [],
  );
});
