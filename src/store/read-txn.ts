/** The compares of a transaction that only reads, in parts: they may name tens of thousands of values. */
import { compareBytes } from "../base/bytes.ts";
import type { Keyspace } from "./keyspace.ts";
import { readRangeInParts } from "./range-parts.ts";
import { rangeOf } from "./range-request.ts";
import { recordSizeBytes } from "./record.ts";
import { COMPARED_VALUE_WEIGHT, checkRangeRevision, fits, orderOfNumber } from "./txn.ts";
import {
  type Compare,
  CompareTarget,
  type KeyValue,
  type RangeRequest,
  StoreError,
  type TxnRequest,
} from "./types.ts";
import { operationBudget, type WorkBudget } from "./work-budget.ts";

export interface ChosenReads {
  readonly succeeded: boolean;
  readonly ranges: readonly RangeRequest[];
}

/**
 * Chooses the branch as an execution at revision `at` would, and refuses what that would. Throws StoreError, also later on:
 * `compacted` when a compaction overtakes it.
 */
export function* chooseReads(
  space: Keyspace,
  txn: TxnRequest,
  at: number,
): Generator<void, ChosenReads, void> {
  const work = operationBudget();
  work.beginBatch();
  let succeeded = true;
  for (const [index, compare] of txn.compare.entries()) {
    if (index > 0) yield;
    succeeded = yield* holds(space, compare, at, work);
    if (!succeeded) break;
  }
  const ranges = (succeeded ? txn.success : txn.failure).flatMap((op) =>
    op.type === "range" ? [op.range] : [],
  );
  for (const range of ranges) {
    const error = checkRangeRevision(range, at, space.compactRevision);
    if (error !== undefined) throw new StoreError(error);
  }
  return { succeeded, ranges };
}

function* holds(
  space: Keyspace,
  compare: Compare,
  at: number,
  work: WorkBudget,
): Generator<void, boolean, void> {
  const { key, rangeEnd, target } = compare;
  const isOfValue = target === CompareTarget.value;
  const holdsFor = (kv: KeyValue): boolean => {
    const readBytes = isOfValue ? COMPARED_VALUE_WEIGHT * recordSizeBytes(kv.key, kv.value) : 0;
    if (!work.take(rangeEnd === "" ? 0 : 1, readBytes)) throw new StoreError(work.refusal!);
    return fits(compare, isOfValue ? compareBytes(kv.value, compare.value) : orderOfNumber(compare, kv));
  };
  // Keys alone come without their leases.
  const keysOnly = !isOfValue && target !== CompareTarget.lease;
  const parts = readRangeInParts(space, rangeOf(key, rangeEnd, { keysOnly }), at);
  for (;;) {
    const next = parts.next();
    if (!next.value.kvs.every(holdsFor)) return false;
    if (next.done)
      return next.value.count > 0 || (!isOfValue && fits(compare, orderOfNumber(compare, undefined)));
    yield;
  }
}
