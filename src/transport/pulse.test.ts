import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { onPulse, PULSE_MS } from "./pulse.ts";

/** `pass` moves the timers, and the clock by so much more as the process is held up. */
function mockTime(context: TestContext) {
  context.mock.timers.enable({ apis: ["setInterval"] });
  let nowMs = 0;
  context.mock.method(performance, "now", () => nowMs);
  return function pass(timeMs: number, heldUpMs = 0): void {
    nowMs += heldUpMs;
    for (let i = 0; i < timeMs; i++) {
      nowMs++;
      context.mock.timers.tick(1);
    }
  };
}

test("work that begins at different moments is done at the same ones, until it is ended", (context) => {
  const pass = mockTime(context);
  const [quick, slow]: [number[], number[]] = [[], []];
  const endQuick = onPulse(100, () => quick.push(performance.now()));
  pass(37);
  const endSlow = onPulse(200, () => slow.push(performance.now()));
  pass(400);
  endQuick();
  pass(200);
  endSlow();
  pass(400);
  assert.deepEqual({ quick, slow }, { quick: [100, 200, 300, 400], slow: [200, 400, 600] });
});

test("a process with long turns does in each of them what is due", (context) => {
  const pass = mockTime(context);
  let count = 0;
  context.after(onPulse(200, () => count++));
  for (let turn = 0; turn < 4; turn++) pass(PULSE_MS, 900);
  assert.equal(count, 4);
});
