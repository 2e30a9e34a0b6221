/** What it costs whom when a member asks for bundles. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { put, TestCluster, testHasher, testVerifier } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeBundle } from "./bundle.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";

const ASKED = 1;
const LIAR = 3;

/** Asks so often at once; gives the signatures that were checked for it, and who was blamed for too much work. */
function ask(context: TestContext, cluster: TestCluster, digests: Uint8Array[], times: number) {
  const { mock } = context.mock.method(testVerifier, "verify");
  const request = encodeMessage({ type: "bundleRequest", digests });
  for (let i = 0; i < times; i++) cluster.send(LIAR, ASKED, request);
  cluster.run(2);
  const checks = mock.callCount();
  const id = cluster.submit(2, put("after", "v"));
  cluster.run(50);
  assert.equal(typeof cluster.results.get(id), "object");
  const blamed = cluster.traces.flatMap(({ event }) => (event.kind === "misbehaviour" ? [event.member] : []));
  return { checks, blamed: [...new Set(blamed)] };
}

test("who asks again and again for a correct member's bundles does not use up that member's budget", (context) => {
  const cluster = new TestCluster(4);
  cluster.run(300);
  const digests: Uint8Array[] = [];
  cluster.observe = (member, output) => {
    if (member !== 2 || output.type !== "send" || output.to !== LIAR) return;
    const message = decodeMessage(output.bytes);
    if (message.type !== "bundle") return;
    digests.push(decodeBundle(testHasher, cluster.membership.digest, message.bundle).digest);
  };
  for (let i = 0; i < 12; i++) {
    cluster.submit(2, put("k", "v"));
    cluster.run(20);
  }
  cluster.observe = () => {};
  const { checks, blamed } = ask(context, cluster, digests, 2000);
  assert.ok(digests.length >= 12 && checks >= 12 && checks < 30, `${checks} signatures were checked`);
  assert.deepEqual(blamed, []);
});

test("who asks for many small bundles at a time pays for each", (context) => {
  const cluster = new TestCluster(4);
  cluster.run(300);
  const forge = new Forge(cluster.membership);
  // Behind a gap they stay.
  const bundles = Array.from({ length: 512 }, (_, i) => forge.bundle(LIAR, i + 2, { incarnation: 5 }));
  for (const { message } of bundles) cluster.send(LIAR, ASKED, encodeMessage(message));
  cluster.run(5);
  cluster.drop = (_, to) => to === LIAR;
  const digests = bundles.map(({ reference }) => reference.digest);
  assert.deepEqual(ask(context, cluster, digests, 300).blamed, [LIAR]);
});
