/** Liars with very many small bundles, whose signatures others would have to check. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BUNDLES_IN_FLIGHT_MAX } from "../base/limits.ts";
import { TestCluster, testVerifier } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import { decodeMessage } from "./messages.ts";
import { decodeValue } from "./value.ts";
import { UNITS_PER_SECOND } from "./work-budget.ts";

test("a value has no more bundles of one origin than a correct one has on their way, and its leader stays", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  const counts: number[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to === 1 && message.type === "propose") counts.push(decodeValue(message.value).bundles.length);
    return from === 3 ? [] : undefined;
  };
  for (let seq = 1; seq <= 4_000; seq++) {
    const { message } = forge.bundle(3, seq, { incarnation: 5 });
    for (const to of [0, 1, 2]) cluster.send(3, to, message);
  }
  cluster.run(3_000);
  assert.equal(Math.max(...counts), BUNDLES_IN_FLIGHT_MAX);
  assert.equal(cluster.nodes[1]!.replica.regency, 1);
});

test("who sends what only a value of a later regency names pays for the checks", () => {
  const solo = new Solo({ n: 7, self: 1 });
  const { forge } = solo;
  const far = { incarnation: 2 ** 52 };
  const large = [1, 2].map((seq) =>
    forge.bundle(2, seq, { ...far, operations: [new Uint8Array(1_100_000)] }),
  );
  const small = forge.bundle(2, 3, far);
  // A value of too many bytes goes on wanting it.
  solo.receive(
    2,
    forge.propose(
      3,
      forge.value([
        ...large.map((one) => ({ ...one, reference: { ...one.reference, sizeBytes: 100 } })),
        small,
      ]),
    ),
  );
  solo.receive(2, ...large.map(({ message }) => message));
  solo.receive(6, ...new Array(9_000).fill(small.message));
  assert.ok(solo.traces.some((event) => event.kind === "misbehaviour" && event.member === 6));
});

test("a bundle of the leader that two voters hand on is checked once, though the pool refuses it", (context) => {
  const solo = new Solo({ self: 3 });
  const { forge } = solo;
  solo.receive(0, forge.bundle(0, 1, { incarnation: 6 }).message);
  const { message } = forge.bundle(0, 1, { incarnation: 5 });
  const verify = context.mock.method(testVerifier, "verify");
  for (const voter of [1, 2]) solo.receive(voter, message);
  assert.equal(verify.mock.callCount(), 1);
});

test("a liar that makes the leader drop its hundreds of bundles does not depose it", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  cluster.alter = (from) => (from === 3 ? [] : undefined);
  const messages = Array.from({ length: 800 }, (_, i) => forge.bundle(3, i + 1, { incarnation: 5 }).message);
  const last = messages.at(-1)!;
  const unsigned = { ...last, bundle: last.bundle.with(-1, last.bundle.at(-1)! ^ 1) };
  for (const message of messages)
    for (const to of [0, 1, 2]) cluster.send(3, to, to === 0 && message === last ? unsigned : message);
  // Until the leader has said that it holds them.
  cluster.run(120);
  cluster.send(3, 0, last);
  cluster.run(2_000);
  assert.equal(cluster.nodes[1]!.replica.regency, 1);
});

test("a value with more bundles of one origin gets no vote, and its leader is accused", () => {
  for (const count of [BUNDLES_IN_FLIGHT_MAX, BUNDLES_IN_FLIGHT_MAX + 1]) {
    const solo = new Solo();
    const { forge } = solo;
    const bundles = Array.from({ length: count }, (_, i) => forge.bundle(0, i + 1));
    solo.receive(0, ...bundles.map(({ message }) => message), forge.propose(1, forge.value(bundles)));
    const isRight = count <= BUNDLES_IN_FLIGHT_MAX;
    assert.equal(
      solo.sent.some(({ message }) => message.type === "write"),
      isRight,
    );
    assert.equal(solo.accusations.length, isRight ? 0 : 1);
  }
});

for (const [who, from, origin] of [
  ["a lying leader that hands on a second liar's", 0, 6],
  ["a second liar that hands on a lying leader's", 6, 0],
] as const) {
  test(`${who} bundles has few checked that are never ordered`, (context) => {
    const solo = new Solo({ n: 7, self: 1 });
    const { forge } = solo;
    const verify = context.mock.method(testVerifier, "verify");
    for (let seq = 2; seq < 10_000; seq++) solo.receive(from, forge.bundle(origin, seq).message);
    assert.ok(verify.mock.callCount() <= UNITS_PER_SECOND, `${verify.mock.callCount()} checks`);
    const first = forge.bundle(origin, 1);
    solo.receive(0, forge.propose(1, forge.value([first])));
    solo.receive(from, first.message);
    assert.ok(solo.said("write").length > 0, "what a vote waits for is still taken");
  });
}

test("what a correct leader sends ahead is all taken, however quickly it is ordered", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  let [seq, requests] = [0, 0];
  cluster.alter = (from, to, bytes) => {
    if (from === 2 && to === 0 && decodeMessage(bytes).type === "bundleRequest") requests++;
    return from === 3 ? [] : undefined;
  };
  for (let ms = 0; ms < 2_000; ms++, cluster.run(1)) {
    for (let i = 0; i < 2; i++) {
      const { message } = forge.bundle(3, ++seq, { incarnation: 5 });
      for (const to of [0, 1]) cluster.send(3, to, message);
    }
  }
  assert.ok(cluster.nodes[2]!.replica.store.revision > 3.5 * UNITS_PER_SECOND);
  assert.ok(requests < 10, `${requests} requests`);
});
