/** Messages that would cost a member far more than their sender. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../base/codec.ts";
import {
  MAX_BUNDLES_PER_VALUE,
  MAX_DECISIONS_PER_MESSAGE,
  MAX_OPERATIONS_PER_BUNDLE,
  POOL_SIZE_BYTES_PER_ORIGIN,
} from "../base/limits.ts";
import { rollCall } from "../replica/state-requests.ts";
import { testHasher } from "../replica/testing/cluster.ts";
import { Solo } from "../replica/testing/solo.ts";
import { BundlePool } from "./bundle-pool.ts";
import type { Core } from "./core.ts";
import { type DecidedInstance, decodeMessage, encodeMessage } from "./messages.ts";
import { CAPACITY_UNITS } from "./work-budget.ts";

const LEADER = 0;
/** It leads regency 4. */
const LIAR = 3;
const EMPTY = new Uint8Array(0);

function runOf(instances: readonly DecidedInstance[]): Uint8Array {
  const certificate = { cid: 2, regency: 1, digest: new Uint8Array(32), accepts: [] };
  return encodeMessage({ type: "decisions", first: 2, instances, links: [], certificate }).slice();
}

test("a run of empty parts is malformed, and one of the smallest real ones is not", () => {
  const many = (instance: DecidedInstance) => runOf(new Array(MAX_DECISIONS_PER_MESSAGE).fill(instance));
  const bundles = new Array(MAX_BUNDLES_PER_VALUE).fill(EMPTY);
  assert.throws(() => decodeMessage(runOf([{ value: EMPTY, bundles }])), DecodeError);
  assert.throws(() => decodeMessage(many({ value: EMPTY, bundles: [] })), DecodeError);
  const { forge } = new Solo();
  const smallest = forge.bundleOf(new Uint8Array(85));
  decodeMessage(many({ value: forge.value([]).encoded, bundles: [] }));
  decodeMessage(many({ value: forge.value([smallest]).encoded, bundles: [smallest.encoded] }));
});

test("a short run that has the bodies of a long value looked for is paid for", () => {
  const solo = new Solo({ self: 1 });
  const { forge } = solo;
  const large = forge.bundle(LIAR, 3, { content: "x".repeat(1 << 16) });
  const value = forge.value(new Array(MAX_BUNDLES_PER_VALUE).fill(large));
  solo.receive(LIAR, large.message, forge.propose(4, value));
  const run = runOf([{ value: forge.value([], { previous: value }).encoded, bundles: [] }]);
  solo.receive(LIAR, ...new Array(4_200).fill(run));
  assert.ok(solo.complaints.includes(`${LIAR}: causes too much work`));
});

test("bundles that cannot be read are paid for", () => {
  const solo = new Solo({ self: 1 });
  solo.receive(LIAR, ...new Array(1_100).fill({ type: "bundle", bundle: EMPTY }));
  assert.ok(solo.complaints.includes(`${LIAR}: causes too much work`));
});

test("so are two that take turns at the end of a full pool", () => {
  const solo = new Solo({ self: 1 });
  const bundle = (seq: number, sizeBytes: number) =>
    solo.forge.bundle(LIAR, seq, { content: "x".repeat(sizeBytes) }).message;
  // Without the first one, so that none is ever proposed.
  const count = 40;
  for (let seq = 2; seq < 2 + count; seq++)
    solo.receive(LIAR, bundle(seq, Math.floor(POOL_SIZE_BYTES_PER_ORIGIN / count) - 600));
  const pair = [bundle(count + 3, 1), bundle(count + 2, 30_000)];
  for (let i = 0; i < 1_100; i++) solo.receive(LIAR, ...pair);
  assert.ok(solo.complaints.includes(`${LIAR}: causes too much work`));
});

test("a member may ask for thousands of small parts of a state a second: an old one has some for each key", () => {
  const solo = new Solo({ self: 1 });
  for (let i = 0; i < 3 * CAPACITY_UNITS; i++) solo.receive(2, rollCall(i));
  assert.deepEqual(solo.complaints, []);
});

test("a bundle just short of what a unit pays for costs nearly one", (context) => {
  const solo = new Solo({ self: 1 });
  const { budget } = solo.replica.seat as Core;
  const large = solo.forge.bundle(LIAR, 3, { content: "x".repeat(299_000) });
  solo.receive(LIAR, large.message);
  const charges = context.mock.method(budget, "charge").mock;
  solo.receive(LIAR, { type: "bundleRequest", digests: [large.reference.digest] });
  assert.ok(solo.sent.some(({ message }) => message.type === "bundle"));
  assert.ok(charges.calls.reduce((sum, call) => sum + call.arguments[1], 0) > 0.99);
});

test("a leader's heartbeats do not have a full pool gone through each", (context) => {
  const solo = new Solo({ self: 1 });
  const bundles = Array.from({ length: 1_000 }, (_, i) => solo.forge.bundle(LEADER, i + 1).message);
  solo.receive(LEADER, ...bundles);
  const held = [{ incarnation: 1, seq: bundles.length }];
  const heartbeat = { type: "heartbeat", regency: 1, decided: 0, timeMs: 0, machineMs: 0, held } as const;
  const { mock } = context.mock.method(BundlePool.prototype, "run");
  solo.now += 50;
  solo.receive(LEADER, ...new Array(100).fill({ ...heartbeat, execution: undefined }));
  assert.equal(mock.callCount(), 1);
});

test("bodies of a run are not taken apart before their value is proven, nor behind a false one", (context) => {
  const solo = new Solo({ self: 1 });
  const { forge } = solo;
  const many = forge.bundle(LIAR, 1, { operations: new Array(MAX_OPERATIONS_PER_BUNDLE).fill(EMPTY) });
  const bundles = new Array(100).fill(many.encoded);
  const own = forge.value(new Array(100).fill(many));
  const real = forge.value(Array.from({ length: 100 }, (_, i) => forge.bundle(LEADER, i + 1)));
  const proof = forge.decision([0, 2, 3], 1, 1, real.digest);
  const { mock } = context.mock.method(testHasher, "hash");
  for (const [{ encoded: value }, certificate] of [
    [own, forge.decision([LIAR], 1, 1, own.digest)],
    [own, proof],
    [real, proof],
  ] as const) {
    solo.receive(LIAR, {
      type: "decisions",
      first: 1,
      instances: [{ value, bundles }],
      links: [],
      certificate,
    });
  }
  assert.equal(solo.replica.lastDecided, 0);
  assert.ok(mock.callCount() < 50, `${mock.callCount()} hashes`);
});
