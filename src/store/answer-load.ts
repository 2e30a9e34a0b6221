/**
 * What the one member that answers an operation will read for that, estimated before it is ordered: the ranges of a
 * transaction are read when its batch is executed, in one go with all others of the batch.
 */
import type { KeyIndex } from "./key-index.ts";
import { fetchLimit, hasFilters, KEYS_COUNTED_PER_RECORD, scanEnd } from "./range.ts";
import { type Compare, CompareTarget, type Operation, type RangeRequest, type RequestOp } from "./types.ts";

/** So many older keys are looked at in the time in which a record is read. */
const KEYS_SCANNED_PER_RECORD = 32;

/**
 * Records that answering takes, or the time of so many; where there are more than `max`, only that there are.
 *
 * @param mayCount whether the keys of a range are looked at; else it counts as one
 */
export function recordsToRead(
  index: KeyIndex,
  operation: Operation,
  max: number,
  mayCount: (range: RangeRequest) => boolean,
): number {
  if (operation.type === "asUser") return recordsToRead(index, operation.operation, max, mayCount);
  const recordsOf: RecordsOf = (range) =>
    range.rangeEnd !== "" && mayCount(range) ? recordsOfRange(index, range) : 1;
  return operation.type === "txn" ? recordsOfTxn(recordsOf, operation.txn, max) : 0;
}

type Branches = { readonly success: readonly RequestOp[]; readonly failure: readonly RequestOp[] };
type RecordsOf = (range: RangeRequest) => number;

function recordsOfTxn(recordsOf: RecordsOf, { success, failure }: Branches, max: number): number {
  return Math.max(recordsOfBranch(recordsOf, success, max), recordsOfBranch(recordsOf, failure, max));
}

function recordsOfBranch(recordsOf: RecordsOf, ops: readonly RequestOp[], max: number): number {
  let records = 0;
  for (const op of ops) {
    if (op.type === "range") records += recordsOf(op.range);
    else if (op.type === "txn") records += recordsOfTxn(recordsOf, op.txn, max - records);
    if (records > max) break;
  }
  return records;
}

/** Where the range is of an older revision, members may count otherwise. */
export function recordsOfRange(index: KeyIndex, request: RangeRequest): number {
  const { key, rangeEnd, countOnly, revision } = request;
  if (rangeEnd === "") return 1;
  const end = scanEnd(rangeEnd);
  const isOld = revision > 0;
  const keys = isOld ? index.countAll(key, end) : index.countLive(key, end);
  const scanned = keys / (isOld ? KEYS_SCANNED_PER_RECORD : KEYS_COUNTED_PER_RECORD);
  return 1 + scanned + (countOnly ? 0 : Math.min(keys, fetchLimit(request)));
}

/** Whether `recordsToRead` has to count keys for it, which takes the longer the more there are. */
export function hasKeysToCount(operation: Operation | RequestOp): boolean {
  if (operation.type === "asUser") return hasKeysToCount(operation.operation);
  if (operation.type === "range") return operation.range.rangeEnd !== "";
  if (operation.type !== "txn") return false;
  return operation.txn.success.some(hasKeysToCount) || operation.txn.failure.some(hasKeysToCount);
}

/** Whether its few bytes can have more read or written than one record that its client then has to take: none of Kubernetes' can. */
export function mayTakeLong(operation: Operation): boolean {
  return recordsAtMost(operation) > 1;
}

const MANY = Number.POSITIVE_INFINITY;

function recordsAtMost(operation: Operation | RequestOp): number {
  switch (operation.type) {
    case "asUser":
      return recordsAtMost(operation.operation);
    case "range":
      return isPlainGet(operation.range) ? 1 : MANY;
    case "deleteRange":
      return operation.deleteRange.rangeEnd === "" ? 0 : MANY;
    case "put":
      return operation.put.ignoreValue ? MANY : 0;
    case "txn": {
      const { compare, success, failure } = operation.txn;
      const sumOf = (ops: readonly RequestOp[]) => ops.reduce((sum, op) => sum + recordsAtMost(op), 0);
      return mayCompareMuch(compare) ? MANY : Math.max(sumOf(success), sumOf(failure));
    }
    default:
      return 0;
  }
}

/** One value is what Patroni compares to keep its lead. */
function mayCompareMuch(compares: readonly Compare[]): boolean {
  let values = 0;
  return compares.some(
    ({ rangeEnd, target }) => rangeEnd !== "" || (target === CompareTarget.value && ++values > 1),
  );
}

function isPlainGet(range: RangeRequest): boolean {
  return range.rangeEnd === "" && range.revision <= 0 && !range.keysOnly && !hasFilters(range);
}
