import assert from "node:assert/strict";
import { test } from "node:test";
import { AgreedClock } from "./agreed-clock.ts";

test("a clock that has followed others ahead slows like theirs when all machines are set back", () => {
  const timesMs = [0, 300].map((followedMs) => {
    const clock = new AgreedClock();
    clock.read({ monotonicMs: 1, wallMs: 1_000_000 });
    clock.step(followedMs, 1_000_000);
    return clock.read({ monotonicMs: 100_001, wallMs: 1_090_000 }) - followedMs;
  });
  assert.deepEqual(timesMs, [1_099_000, 1_099_000]);
});
