import assert from "node:assert/strict";
import { test } from "node:test";
import { FloodWatch } from "./flood-watch.ts";

type Second = readonly [received: number, sent: number];

/** After how many of these seconds it is a flood, with a quota of 32,000; 0 for never. */
function floodAfter(pattern: readonly Second[], counts = true): number {
  const watch = new FloodWatch(32_000);
  let [received, sent] = [0, 0];
  for (let second = 1; second <= 60; second++) {
    const [came, went] = pattern[(second - 1) % pattern.length]!;
    received += came;
    sent += went;
    if (watch.isFlood(1_000, received, sent, counts)) return second;
  }
  return 0;
}

test("all that the quota lets through is a flood after three seconds, also with short breaks", () => {
  const full: Second = [31_000, 500];
  assert.equal(floodAfter([full]), 3);
  assert.equal(floodAfter([full, full, [0, 0]]), 5);
});

test("it is none where as much goes as comes, where it comes now and then, or to a member that catches up", () => {
  assert.equal(floodAfter([[32_000, 16_000]]), 0);
  assert.equal(
    floodAfter([
      [64_000, 0],
      [100, 100],
    ]),
    0,
  );
  assert.equal(floodAfter([[32_000, 0]], false), 0);
});
