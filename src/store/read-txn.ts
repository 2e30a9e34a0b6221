/** The compares of a transaction that only reads, in parts: they may name tens of thousands of values. */
import { compareBytes } from "../base/bytes.ts";
import { existedAt, type KeyEntry, weightOf } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { scanEnd } from "./range.ts";
import { recordSizeBytes } from "./record.ts";
import { COMPARED_VALUE_WEIGHT, checkRangeRevision, fits, orderOfNumber } from "./txn.ts";
import {
  type Compare,
  CompareTarget,
  type RangeRequest,
  StoreError,
  StoreErrorCode,
  type TxnRequest,
} from "./types.ts";
import { operationBudget, type WorkBudget } from "./work-budget.ts";

/** A part takes about a millisecond: it ends behind the key with which it reaches one of these. */
const PART_KEYS = 256;
const PART_READ_BYTES = COMPARED_VALUE_WEIGHT * 256 * 1024;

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

/** Nothing that was read is kept from one part to the next: thousands of these may be under way. */
function* holds(
  space: Keyspace,
  compare: Compare,
  at: number,
  work: WorkBudget,
): Generator<void, boolean, void> {
  const { key, rangeEnd } = compare;
  const end = rangeEnd === "" ? `${key}\0` : scanEnd(rangeEnd);
  let holdsForAll: boolean | undefined;
  for (let from = key; ; yield) {
    if (at < space.compactRevision) throw new StoreError(StoreErrorCode.compacted);
    const untilBytes = work.readSizeBytes + PART_READ_BYTES;
    let left = PART_KEYS;
    let next: string | undefined;
    const visit = (entry: KeyEntry): boolean => {
      holdsForAll = holdsFor(space, compare, entry, at, work) ?? holdsForAll;
      // An older version is read whole, and its size is not known before.
      left -= entry.modRevision > at ? PART_KEYS : weightOf(entry.key);
      if (left <= 0 || work.readSizeBytes >= untilBytes) next = `${entry.key}\0`;
      return holdsForAll !== false && next === undefined;
    };
    // What was deleted since counts, too.
    if (at === space.visibleRevision) space.index.scan(from, end, visit);
    else space.index.scanAll(from, end, visit);
    if (holdsForAll === false || next === undefined) break;
    from = next;
  }
  return (
    holdsForAll ??
    (compare.target !== CompareTarget.value && fits(compare, orderOfNumber(compare, undefined)))
  );
}

/** Undefined for a key that did not exist then. */
function holdsFor(
  space: Keyspace,
  compare: Compare,
  entry: KeyEntry,
  at: number,
  work: WorkBudget,
): boolean | undefined {
  if (!existedAt(entry, at)) return undefined;
  const isOfValue = compare.target === CompareTarget.value;
  const kv = isOfValue || entry.modRevision > at ? space.keyValueAt(entry, at)! : undefined;
  const readBytes = isOfValue ? COMPARED_VALUE_WEIGHT * recordSizeBytes(entry.key, kv!.value) : 0;
  if (!work.take(compare.rangeEnd === "" ? 0 : 1, readBytes)) throw new StoreError(work.refusal!);
  return fits(
    compare,
    isOfValue ? compareBytes(kv!.value, compare.value) : orderOfNumber(compare, kv ?? entry),
  );
}
