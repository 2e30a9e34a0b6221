import assert from "node:assert/strict";
import test from "node:test";
import { PingPolicy } from "./ping-policy.ts";

/** The time of the first of these pings that is too many. */
function refusedAt(minTimeMs: number, timesMs: readonly number[], hasCalls: boolean, answeredMs = -1) {
  const policy = new PingPolicy(minTimeMs);
  return timesMs.find((nowMs) => policy.isTooMany(nowMs, hasCalls, nowMs === answeredMs));
}

test("the third early ping is too many, whatever came in time between them", () => {
  assert.equal(refusedAt(100, [0, 100, 200, 300, 400], true), undefined);
  assert.equal(refusedAt(100, [0, 99, 198, 297, 396], true), 297);
  assert.equal(refusedAt(100, [0, 1, 500, 501, 900, 901], true), 901);
});

test("an answer excuses the next ping and all before it", () => {
  assert.equal(refusedAt(100, [0, 1, 2, 3, 4, 5, 6, 7], true, 3), 6);
});

test("without a call pings have to be two hours apart", () => {
  const every = (stepMs: number) => [0, 1, 2, 3].map((count) => count * stepMs);
  assert.equal(refusedAt(100, every(7_199_999), false), 3 * 7_199_999);
  assert.equal(refusedAt(100, every(7_200_000), false), undefined);
});

test("with no least time no ping is too many", () => {
  for (const hasCalls of [true, false]) assert.equal(refusedAt(0, [0, 0, 0, 0, 0], hasCalls), undefined);
});
