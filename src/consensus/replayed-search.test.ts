/** Who makes a full pool search has to pay for it: anybody can come with a correct origin's bundles. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { POOL_SIZE_BYTES_PER_ORIGIN } from "../base/limits.ts";
import { Solo } from "../replica/testing/solo.ts";
import type { Core } from "./core.ts";

const [ORIGIN, LIAR] = [2, 3];

test("a liar does not bring a correct origin into debt with a member that is behind", () => {
  const solo = new Solo({ self: 1 });
  const core = solo.replica.seat as Core;
  const bundle = (seq: number, sizeBytes: number) =>
    solo.forge.bundle(ORIGIN, seq, { content: "x".repeat(sizeBytes) }).message;
  // The others have decided all of these, and this member has missed the first.
  const count = 40;
  for (let seq = 2; seq < 2 + count; seq++)
    solo.receive(ORIGIN, bundle(seq, Math.floor(POOL_SIZE_BYTES_PER_ORIGIN / count) - 300));
  const pair = [bundle(count + 3, 1), bundle(count + 2, 5_000)];
  for (let i = 0; i < 4_000; i++) solo.receive(LIAR, ...pair);
  const left = core.originBudget.left(ORIGIN, core.monotonicMs);
  assert.ok(
    left > 0,
    `the origin has ${left} units, and the liar ${core.budget.left(LIAR, core.monotonicMs)}`,
  );
});
