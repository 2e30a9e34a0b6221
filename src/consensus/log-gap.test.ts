/** What a member puts in front of a run of decisions is named by whoever sends the run. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_BODIES_SIZE_BYTES, MAX_BUNDLES_PER_VALUE } from "../base/limits.ts";
import { testHasher } from "../replica/testing/cluster.ts";
import { Solo } from "../replica/testing/solo.ts";

/** It leads regency 4. */
const LIAR = 3;

test("a short run does not have one large bundle hashed hundreds of times", (context) => {
  const solo = new Solo({ self: 1 });
  const { forge } = solo;
  const large = forge.bundle(LIAR, 3, { content: "x".repeat(1 << 16) });
  const value = forge.value(new Array(MAX_BUNDLES_PER_VALUE).fill(large));
  solo.receive(LIAR, large.message, forge.propose(4, value));
  const next = forge.value([], { previous: value });
  const instances = [{ value: next.encoded, bundles: [] }];
  const certificate = forge.decision([LIAR], 4, 2, next.digest);
  const { mock } = context.mock.method(testHasher, "hash");
  solo.receive(LIAR, { type: "decisions", first: 2, instances, links: [], certificate });
  const sizeBytes = mock.calls.flatMap((call) => call.arguments).reduce((sum, { length }) => sum + length, 0);
  assert.ok(sizeBytes <= MAX_BODIES_SIZE_BYTES, `${sizeBytes} bytes were hashed`);
});
