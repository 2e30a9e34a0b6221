import assert from "node:assert/strict";
import { test } from "node:test";
import { STANDSTILL_MS } from "../grpc/http2/backlog.ts";
import { Waking } from "./waking.ts";

/** How many ticks of this length it takes to wake. */
function ticksToWake(tickMs: number): number {
  const waking = new Waking();
  let nowMs = 60_000;
  assert.ok(!waking.lasts(nowMs), "a long start is no standstill");
  waking.tick(nowMs);
  assert.ok(!waking.lasts(nowMs + STANDSTILL_MS));
  nowMs += STANDSTILL_MS + 1;
  assert.ok(waking.lasts(nowMs), "sockets may be read before the first tick");
  let ticks = 0;
  for (waking.tick(nowMs); waking.lasts(nowMs); waking.tick(nowMs)) {
    nowMs += tickMs;
    ticks++;
  }
  return ticks;
}

test("waking takes a quarter of a second, and five turns at least", () => {
  assert.deepEqual([20, 100, STANDSTILL_MS].map(ticksToWake), [13, 5, 5]);
});
