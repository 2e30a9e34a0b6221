/** A PROPOSE whose bodies nobody gets stops no clock. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Solo } from "../replica/testing/solo.ts";
import type { Core } from "./core.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const { heldBackLimitMs } = DEFAULT_OPTIONS;

/** Only a member that has caught up times its leader. */
function caughtUp(): Solo {
  const solo = new Solo();
  solo.run(10);
  const { nonce } = solo.said("fence").at(-1)!;
  for (const member of [0, 1, 2])
    solo.receive(member, { type: "fenceReply", nonce, accepted: 0, regency: 1 });
  solo.run(10);
  assert.ok((solo.replica.seat as Core).application.isCaughtUp());
  return solo;
}

test("a leader answers for a body that does not come, also where there never is a decision", () => {
  const solo = caughtUp();
  const { forge } = solo;
  solo.receive(0, forge.propose(1, forge.value([forge.bundle(0, 1)])));
  solo.run(heldBackLimitMs - 50);
  assert.deepEqual(solo.accusations, []);
  solo.run(100);
  assert.deepEqual(solo.accusations, ["the leader is slow"]);
});

test("not for one that more than f have: it is the link to this member that is slow", () => {
  const solo = caughtUp();
  const { forge } = solo;
  const value = forge.value([forge.bundle(0, 1)]);
  solo.receive(0, forge.propose(1, value));
  solo.receive(1, forge.write(1, 1, 1, value.digest));
  solo.run(2 * heldBackLimitMs);
  assert.deepEqual(solo.accusations, []);
});

test("it also answers for the body of a PROPOSE that came before its regency", () => {
  const solo = caughtUp();
  const { forge } = solo;
  const authority = forge.authority(2, [0, 1, 2]);
  const bundle = forge.bundle(1, 1);
  const value = forge.value([bundle]);
  solo.receive(1, forge.propose(2, value, { authority }), { type: "authority", authority });
  const reports = [0, 1, 2].map((member) => [member, forge.stopData(member, 2)] as const);
  solo.receive(1, forge.sync(authority, reports));
  solo.run(100, { regency: 2 });
  solo.receive(1, bundle.message);
  for (const member of [0, 1, 2]) solo.receive(member, forge.accept(member, 2, 1, value.digest));
  const { lastDecided, watch } = solo.replica.seat as Core;
  assert.equal(lastDecided, 1);
  assert.ok(watch.heldBackMs >= 100, `${watch.heldBackMs} ms`);
});
