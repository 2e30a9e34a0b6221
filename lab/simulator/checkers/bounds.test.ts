/** Each kind of thing that a member may hold too much of, and a busy one that holds what it may. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../../../src/consensus/options.ts";
import { beyondBounds, type Held } from "./bounds.ts";

const MIB = 1 << 20;
const BUSY: Held = {
  decisions: { count: 20_000, sizeBytes: 100 * MIB },
  pooled: [0, 1, 2, 3].map(() => ({ count: 16, sizeBytes: 4 * MIB })),
  outbox: { count: 16, sizeBytes: 4 * MIB },
  unproven: 40,
  leftOver: 0,
  messagesAhead: 64,
  logSizeBytes: 110 * MIB,
  recovered: 0,
  queuedSizeBytes: { vote: MIB, bulk: 8 * MIB },
};

function beyond(change: Partial<Held>): string {
  return [...beyondBounds({ ...BUSY, ...change }, DEFAULT_OPTIONS)].map((found) => found.join(": ")).join();
}

test("a busy member is within its bounds, and each kind of excess is named with its size", () => {
  assert.equal(beyond({}), "");
  assert.match(beyond({ decisions: { count: 50_000, sizeBytes: 100 * MIB } }), /^decisions: 50000, at most/);
  assert.match(beyond({ decisions: { count: 300, sizeBytes: 600 * MIB } }), /^the history: 629145600 bytes/);
  assert.match(beyond({ logSizeBytes: 400 * MIB }), /^the log: 419430400 bytes, at most/);
  const pooled = BUSY.pooled.with(2, { count: 40, sizeBytes: 33 * MIB });
  assert.match(beyond({ pooled }), /^bundles of member 2: 34603008 bytes, at most 33554432$/);
  assert.match(
    beyond({ outbox: { count: 1025, sizeBytes: MIB } }),
    /^own bundles that wait: 1025, at most 1024$/,
  );
  assert.match(beyond({ unproven: 65 }), /^decisions in a row without a proof: 65, at most 64$/);
  assert.equal(beyond({ unproven: 150, longestRun: 100 }), "");
  assert.match(beyond({ leftOver: 1 }), /^bundles that nobody waits for: 1, at most 0$/);
  assert.match(beyond({ messagesAhead: 5_000 }), /^messages for instances to come/);
  assert.match(beyond({ queuedSizeBytes: { vote: 5 * MIB, bulk: 0 } }), /^votes for one member/);
  assert.match(beyond({ queuedSizeBytes: { vote: 0, bulk: 17 * MIB } }), /^bulk for one member/);
});
