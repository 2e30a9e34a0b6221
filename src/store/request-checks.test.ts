import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { TXN_OPS_TOTAL_MAX } from "../base/limits.ts";
import { SETTINGS } from "../replica/settings.ts";
import { checkTxn, clientOpsTotalMax } from "./request-checks.ts";
import { op, txnOf } from "./test-kit.ts";
import type { TxnRequest } from "./types.ts";

/** So many operations in all, in two levels of which neither has more than it must. */
function txnWith(count: number): TxnRequest {
  const width = Math.ceil(Math.sqrt(count / 4));
  const range = op.range("k");
  const inner = Array.from({ length: 2 * width }, (_, i) => {
    const ranges = Array(Math.floor((count + i) / (2 * width)) - 1).fill(range);
    return op.txn({ success: ranges.slice(0, width), failure: ranges.slice(width) });
  });
  return txnOf({ success: inner.slice(0, width), failure: inner.slice(width) });
}

const { min, max } = SETTINGS.maxTxnOps;

test("the door's check of a transaction is never weaker than the execution's, whatever the setting", async () => {
  const near = fc
    .constantFrom(4_096, TXN_OPS_TOTAL_MAX)
    .chain((at) => fc.integer({ min: at - 2, max: at + 2 }));
  const counts = fc.oneof(near, fc.integer({ min: 100, max: 2 * TXN_OPS_TOTAL_MAX }));
  await fc.assert(
    fc.property(fc.integer({ min, max }), counts, (opsMax, count) => {
      const txn = txnWith(count);
      return (
        checkTxn(txn, opsMax) === undefined || checkTxn(txn, opsMax, clientOpsTotalMax(opsMax)) !== undefined
      );
    }),
  );
});

test("the door takes 1,024 operations in all levels together, and more where the setting is raised", () => {
  const atDoor = (count: number, opsMax: number) =>
    checkTxn(txnWith(count), opsMax, clientOpsTotalMax(opsMax));
  assert.deepEqual([atDoor(1_024, min), atDoor(1_025, min)], [undefined, "tooManyOps"]);
  assert.deepEqual(
    [atDoor(TXN_OPS_TOTAL_MAX, max), atDoor(TXN_OPS_TOTAL_MAX + 1, max)],
    [undefined, "tooManyOps"],
  );
});
