/** What it costs whom when a member asks for bundles. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { put, TestCluster, testHasher, testVerifier } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeBundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { WorkBudget } from "./work-budget.ts";

const LEADER = 0;
const ASKED = 1;
const ORIGIN = 2;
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

test("an origin that asks for its own ordered bundles pays for each check", (context) => {
  const cluster = new TestCluster(4);
  cluster.run(300);
  const forge = new Forge(cluster.membership);
  const bundles = Array.from({ length: 512 }, (_, i) => forge.bundle(LIAR, i + 1, { incarnation: 5 }));
  cluster.drop = (_, to) => to === LIAR;
  for (const to of [LEADER, ASKED, ORIGIN])
    for (const { message } of bundles) cluster.send(LIAR, to, encodeMessage(message));
  cluster.run(50);
  const { mock } = context.mock.method(WorkBudget.prototype, "charge");
  const { checks } = ask(
    context,
    cluster,
    bundles.map(({ reference }) => reference.digest),
    1,
  );
  const paid = mock.calls.reduce((sum, { arguments: [peer, units] }) => sum + (peer === LIAR ? units : 0), 0);
  assert.ok(checks >= 256 && paid >= checks, `${paid} for ${checks}`);
});

/**
 * An origin sends 20,000 bundles a second. These members ask the leader for each, or for
 * the first few, after which it sends them unasked. Gives what the leader has charged the origin.
 */
function chargedFor(context: TestContext, askers: readonly number[], asksForEach: boolean): number {
  const cluster = new TestCluster(4);
  cluster.run(300);
  const leader = cluster.nodes[LEADER]!.replica.seat as Core;
  const charges = context.mock.method(leader.originBudget, "charge").mock;
  const forge = new Forge(cluster.membership);
  // What is handed on would only make the test slow.
  cluster.drop = (from, to, bytes) =>
    from === LEADER && askers.includes(to) && decodeMessage(bytes).type === "bundle";
  for (let seq = 1; seq <= 1_500;) {
    const isAsked = asksForEach || seq === 1;
    const bundles = Array.from({ length: 100 }, () =>
      forge.bundle(ORIGIN, seq++, { operations: [new Uint8Array(1)] }),
    );
    for (const { message } of bundles) {
      const bytes = encodeMessage(message).slice();
      for (let to = 0; to < 4; to++) cluster.send(to === ORIGIN ? LEADER : ORIGIN, to, bytes);
    }
    const digests = bundles.map(({ reference }) => reference.digest);
    if (isAsked) for (const asker of askers) cluster.send(asker, LEADER, { type: "bundleRequest", digests });
    cluster.run(5);
  }
  return charges.calls.reduce(
    (sum, { arguments: [member, units] }) => sum + (member === ORIGIN ? units : 0),
    0,
  );
}

test("who asks for each bundle of a busy member does not have that member charged", (context) => {
  assert.equal(chargedFor(context, [LIAR], true), 0);
});

test("nor does one that has the leader send them ahead", (context) => {
  assert.equal(chargedFor(context, [LIAR], false), 0);
});

test("an origin pays for bundles that more than f members lack", (context) => {
  assert.ok(chargedFor(context, [ASKED, LIAR], false) > 20);
});

test("bundles that no value names are checked for who asks as far as a budget goes, and nobody is blamed", (context) => {
  const cluster = new TestCluster(4);
  cluster.run(300);
  const forge = new Forge(cluster.membership);
  const { mock } = context.mock.method(testVerifier, "verify");
  for (let incarnation = 5; incarnation < 45; incarnation++) {
    // Behind a gap none is ever proposed.
    const bundles = Array.from({ length: 300 }, (_, i) => forge.bundle(ORIGIN, i + 2, { incarnation }));
    for (const { message } of bundles) cluster.send(ORIGIN, ASKED, encodeMessage(message).slice());
    const digests = bundles.map(({ reference }) => reference.digest);
    cluster.send(LIAR, ASKED, { type: "bundleRequest", digests });
    cluster.drop = (from) => from === ASKED;
    cluster.run(1);
  }
  const checks = mock.callCount();
  assert.ok(checks > 8_000 && checks < 9_000, `${checks} signatures were checked`);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "misbehaviour"));
});
