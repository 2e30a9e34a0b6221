/** Signature checks that a liar brings about, and has to pay for. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_BUNDLES_PER_VALUE, MAX_CLAIMS } from "../base/limits.ts";
import { testVerifier } from "../replica/testing/cluster.ts";
import type { ForgedValue } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import type { Message } from "./messages.ts";

/** It leads regency 4. */
const LIAR = 3;
/** What a member can save up (work-budget.ts), and some for certificates. No time passes here. */
const CHECKS_MAX = 9_000;

const digest = (byte: number) => new Uint8Array(32).fill(byte);
const unsigned = <T extends Message>(message: T): T => ({ ...message, signature: new Uint8Array(64) });

/** Has so many instances decided, and lets the liar speak in each. */
function decide(solo: Solo, count: number, lie: (cid: number) => void): void {
  const { forge } = solo;
  let previous: ForgedValue | undefined;
  for (let cid = 1; cid <= count; cid++) {
    lie(cid);
    const value = forge.value([], { previous });
    solo.receive(0, forge.propose(1, value));
    for (const member of [0, 2]) solo.receive(member, forge.write(member, 1, cid, value.digest));
    for (const member of [0, 2]) solo.receive(member, forge.accept(member, 1, cid, value.digest));
    assert.equal(solo.replica.lastDecided, cid);
    solo.forget();
    previous = value;
  }
}

test("a PROPOSE for its own next regency does not have a liar's bundles checked for nothing", (context) => {
  const solo = new Solo({ self: 1 });
  const { forge } = solo;
  const { mock } = context.mock.method(testVerifier, "verify");
  decide(solo, 24, (cid) => {
    // Behind a gap none is ever proposed.
    const bundles = Array.from({ length: MAX_BUNDLES_PER_VALUE }, (_, i) =>
      forge.bundle(LIAR, i + 2, { incarnation: cid }),
    );
    solo.receive(LIAR, ...bundles.map(({ message }) => message));
    solo.receive(LIAR, forge.propose(4, forge.value(bundles, { cid })));
    solo.receive(LIAR, { type: "bundleRequest", digests: bundles.map(({ reference }) => reference.digest) });
  });
  assert.ok(mock.callCount() < CHECKS_MAX, `${mock.callCount()} signatures were checked`);
});

test("a liar pays for the checks of votes that it sent for an instance to come", (context) => {
  const solo = new Solo({ self: 1 });
  const { forge } = solo;
  const { mock } = context.mock.method(testVerifier, "verify");
  decide(solo, 600, (cid) => {
    const other = unsigned(forge.write(LIAR, 2, cid + 1, digest(2)));
    solo.receive(LIAR, forge.write(LIAR, 2, cid + 1, digest(1)), ...new Array<Message>(7).fill(other));
  });
  assert.ok(mock.callCount() < CHECKS_MAX, `${mock.callCount()} signatures were checked`);
});

test("a vote that is not signed does not have a long report checked again", (context) => {
  const solo = new Solo({ self: 1 });
  const { forge } = solo;
  const claims = Array.from({ length: MAX_CLAIMS }, (_, i) => forge.claim([0, LIAR], 1, i + 1, digest(1)));
  solo.receive(0, { type: "authority", authority: forge.authority(2, [0, 2, 3]) });
  solo.receive(LIAR, forge.stopData(LIAR, 2, { claims }));
  const { mock } = context.mock.method(testVerifier, "verify");
  solo.receive(LIAR, unsigned(forge.accept(LIAR, 1, 1_000, digest(1))));
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[1].length < 1_000),
    [true],
  );
});
