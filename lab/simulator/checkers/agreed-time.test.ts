import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeMessage } from "../../../src/consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../../../src/consensus/options.ts";
import { wrap } from "../../../src/replica/envelope.ts";
import { EPOCH_MS } from "../clock.ts";
import { AgreedTimeChecker } from "./agreed-time.ts";

test("clocks and decided times that are ahead are found, but not the clock of a faulty member", () => {
  const found: string[] = [];
  const checker = new AgreedTimeChecker(
    {
      faulty: [{ member: 3, kind: "clock", offsetMs: 9_000 }],
      clock: { skewMaxMs: 100, driftMaxPpm: 0, stepChancePerSecond: 0 },
      consensus: DEFAULT_OPTIONS,
    },
    ({ message }) => found.push(message),
  );
  for (const [member, aheadMs] of [100, -9_000, 300, 9_000].entries()) {
    const times = { timeMs: EPOCH_MS + 500 + aheadMs, machineMs: EPOCH_MS };
    const heartbeat = encodeMessage({
      type: "heartbeat",
      regency: 1,
      decided: 0,
      execution: undefined,
      held: [],
      ...times,
    });
    checker.sent(member, wrap(2, heartbeat), 500);
  }
  checker.decided(1, EPOCH_MS + 2_600, 500);
  checker.decided(2, EPOCH_MS + 2_800, 500);
  assert.deepEqual(found, [
    "the clock of member 2 is 300 ms ahead, more than 170",
    "the time of instance 2 is 2300 ms ahead, more than 2170",
  ]);
});
