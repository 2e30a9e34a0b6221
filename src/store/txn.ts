/**
 * Transactions, puts and deletes, as etcd executes them: all compares (those of nested transactions too) are
 * evaluated up front against the state before, then every chosen operation is checked against that state, and
 * only then anything is changed. A refused transaction has no effect at all, on any replica.
 */

import { compareBytes } from "../base/bytes.ts";
import { hasDuplicateKeys } from "./duplicate-keys.ts";
import type { KeyEntry } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { hasRoomFor } from "./lease-book.ts";
import { liveEntries, readRange, scanEnd } from "./range.ts";
import { ReadByAll } from "./read-by-all.ts";
import { recordSizeBytes } from "./record.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type DeleteRangeRequest,
  type DeleteRangeResult,
  type PutRequest,
  type PutResult,
  type RangeRequest,
  type RequestOp,
  type ResponseOp,
  StoreErrorCode,
  type TxnRequest,
  type TxnResult,
} from "./types.ts";
import type { WorkBudget } from "./work-budget.ts";

const NO_VALUE = new Uint8Array(0);
/**
 * Kept values count as so much more of what a request may write: a hundred bytes should not make all masters write more
 * than the largest request can bring with it.
 */
const KEPT_VALUE_WEIGHT = 3;
/**
 * Compared values count as so much more of what a request may read: all masters read them, and previous ones only the
 * master that answers.
 */
export const COMPARED_VALUE_WEIGHT = 8;

/** A transaction with its branches chosen. */
interface ChosenTxn {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  /** The other branch. */
  readonly passedOver: readonly RequestOp[];
  /** For each op that is a transaction, in order. */
  readonly nested: readonly ChosenTxn[];
}

/** Whether all operations of all branches are ranges (a nested transaction counts as a write). */
export function isReadOnlyTxn(txn: TxnRequest): boolean {
  const isRange = (op: RequestOp) => op.type === "range";
  return txn.success.every(isRange) && txn.failure.every(isRange);
}

/** Whether some branch puts something, so that the quota applies. */
export function hasPut(txn: TxnRequest): boolean {
  const puts = (op: RequestOp): boolean => op.type === "put" || (op.type === "txn" && hasPut(op.txn));
  return txn.success.some(puts) || txn.failure.some(puts);
}

/** Evaluates and checks a transaction without changing anything: the error, or what runs. */
export function prepareTxn(space: Keyspace, txn: TxnRequest): ChosenTxn | StoreErrorCode {
  const chosen = choose(space, txn);
  const error =
    space.work.refusal ??
    checkChosen(space, chosen, { from: undefined }, space.isReadByAll ? new ReadByAll(space) : undefined);
  if (error !== undefined || space.permits.rules === undefined || !space.permits.isStricter)
    return error ?? chosen;
  // etcd lets a few put and delete one key. Its clients miss that deletion: a party could be the leader of all that observe, for ever.
  return hasDuplicateKeys(changesOf(chosen, [])) ? StoreErrorCode.duplicateKey : chosen;
}

/** Above every key, for those are bytes. */
const END_OF_KEYS = "\u0100";

/** Adds the puts and deletes that are chosen, all on one level. */
function changesOf({ ops, nested }: ChosenTxn, changes: RequestOp[]): RequestOp[] {
  for (const op of ops) {
    const isToEnd = op.type === "deleteRange" && op.deleteRange.rangeEnd === "\0";
    if (isToEnd) changes.push({ ...op, deleteRange: { ...op.deleteRange, rangeEnd: END_OF_KEYS } });
    else if (op.type === "put" || op.type === "deleteRange") changes.push(op);
  }
  for (const inner of nested) changesOf(inner, changes);
  return changes;
}

function choose(space: Keyspace, txn: TxnRequest): ChosenTxn {
  let succeeded = true;
  for (const compare of txn.compare) {
    if (!holds(space, compare)) {
      succeeded = false;
      break;
    }
  }
  const ops = succeeded ? txn.success : txn.failure;
  const nested: ChosenTxn[] = [];
  for (const op of ops) if (op.type === "txn") nested.push(choose(space, op.txn));
  return { succeeded, ops, passedOver: succeeded ? txn.failure : txn.success, nested };
}

function holds(space: Keyspace, compare: Compare): boolean {
  if (compare.rangeEnd === "") return holdsFor(space, compare, space.live(compare.key));
  let holdsForAll = true;
  let found = false;
  space.index.scan(compare.key, scanEnd(compare.rangeEnd), (entry) => {
    if (!space.work.take(1, 0)) return false;
    found = true;
    holdsForAll = holdsFor(space, compare, entry);
    return holdsForAll;
  });
  return found ? holdsForAll : holdsFor(space, compare, undefined);
}

/** A key that does not exist has zeros, and no value at all: no comparison with its value holds. */
function holdsFor(space: Keyspace, compare: Compare, entry: KeyEntry | undefined): boolean {
  if (compare.target !== CompareTarget.value) return fits(compare, orderOfNumber(compare, entry));
  if (entry === undefined) return false;
  const isPaid = space.work.take(0, COMPARED_VALUE_WEIGHT * entry.sizeBytes);
  return fits(compare, isPaid ? compareBytes(space.value(entry), compare.value) : 0);
}

/** Whether the compare holds for a key that is below (under 0), at or above what it names. */
export function fits(compare: Compare, order: number): boolean {
  switch (compare.result) {
    case CompareResult.equal:
      return order === 0;
    case CompareResult.notEqual:
      return order !== 0;
    case CompareResult.greater:
      return order > 0;
    case CompareResult.less:
      return order < 0;
  }
}

/** That order, for any target but the value. */
export function orderOfNumber(
  compare: Compare,
  entry: Pick<KeyEntry, "version" | "createRevision" | "modRevision" | "lease"> | undefined,
): number {
  switch (compare.target) {
    case CompareTarget.version:
      return (entry?.version ?? 0) - compare.number;
    case CompareTarget.create:
      return (entry?.createRevision ?? 0) - compare.number;
    case CompareTarget.mod:
      return (entry?.modRevision ?? 0) - compare.number;
    default: {
      const lease = entry?.lease ?? 0n;
      return lease < compare.lease ? -1 : lease > compare.lease ? 1 : 0;
    }
  }
}

/**
 * Where the keys begin that operations before this one delete up to the end. The static checks let a put through
 * only behind such a delete (duplicate-keys.ts), never behind another one that covers its key.
 */
interface DeletedToEnd {
  from: string | undefined;
}

/** Checks the chosen operations against the state before. */
function checkChosen(
  space: Keyspace,
  chosen: ChosenTxn,
  deleted: DeletedToEnd,
  reads: ReadByAll | undefined,
): StoreErrorCode | undefined {
  for (const op of chosen.passedOver) {
    if (op.type === "put" && space.permits.isForgedPlace(op.put)) return StoreErrorCode.permissionDenied;
  }
  let nestedIndex = 0;
  for (const op of chosen.ops) {
    let error: StoreErrorCode | undefined;
    if (op.type === "range")
      error = checkRangeRevision(op.range, space.revision, space.compactRevision) ?? reads?.check(op.range);
    else if (op.type === "put") error = checkPutState(space, op.put, deleted.from);
    else if (op.type === "deleteRange") error = checkDeleteState(space, op.deleteRange, deleted);
    else error = checkChosen(space, chosen.nested[nestedIndex++]!, deleted, reads);
    if (error !== undefined) return error;
    if (op.type === "put") reads?.notePut(op.put);
    else if (op.type === "deleteRange") reads?.noteDelete(op.deleteRange);
  }
  return undefined;
}

/** Whether a delete touches more than it may. */
export function checkDeleteState(
  space: Keyspace,
  { key, rangeEnd, prevKv }: DeleteRangeRequest,
  deleted?: DeletedToEnd,
): StoreErrorCode | undefined {
  if (deleted !== undefined && rangeEnd === "\0" && (deleted.from === undefined || key < deleted.from)) {
    deleted.from = key;
  }
  const { index, work, permits } = space;
  if (rangeEnd === "") {
    if (space.live(key) !== undefined && !permits.mayDelete(key)) return StoreErrorCode.permissionDenied;
    if (!prevKv) return undefined;
  }
  if (rangeEnd !== "" && !work.take(index.countLive(key, scanEnd(rangeEnd)), 0)) return work.refusal;
  let readBytes = 0;
  let writtenBytes = 0;
  const entries = liveEntries(space, key, rangeEnd);
  const isDenied = () => rangeEnd !== "" && entries.some((entry) => !permits.mayDelete(entry.key));
  if (!permits.isStrict && isDenied()) return StoreErrorCode.permissionDenied;
  for (const entry of entries) {
    if (prevKv) readBytes += entry.sizeBytes;
    if (rangeEnd !== "") writtenBytes += recordSizeBytes(entry.key, NO_VALUE);
  }
  // Paid for first: to find a key's rule takes as long as the key is.
  if (!work.take(0, readBytes, writtenBytes)) return work.refusal;
  return permits.isStrict && isDenied() ? StoreErrorCode.permissionDenied : undefined;
}

/** Whether a store at revision `at` has the one that a range asks for. */
export function checkRangeRevision(
  { revision }: RangeRequest,
  at: number,
  compactRevision: number,
): StoreErrorCode | undefined {
  if (revision === 0) return undefined;
  if (revision > at) return StoreErrorCode.futureRevision;
  return revision < compactRevision ? StoreErrorCode.compacted : undefined;
}

/** Checks of a put that need the state: its lease must exist, and so must what it keeps. */
export function checkPutState(
  space: Keyspace,
  put: PutRequest,
  deletedFrom?: string,
): StoreErrorCode | undefined {
  const { work, permits } = space;
  if (!permits.mayPut(put))
    return (permits.paysForObjects && work.refusal) || StoreErrorCode.permissionDenied;
  const lease = put.lease === 0n ? undefined : space.leases.get(put.lease);
  if (lease === undefined && put.lease !== 0n) return StoreErrorCode.leaseNotFound;
  if (lease !== undefined && !permits.mayUse(lease)) return StoreErrorCode.permissionDenied;
  if (put.ignoreValue || put.ignoreLease || put.prevKv) {
    const entry = space.live(put.key);
    if (entry === undefined && (put.ignoreValue || put.ignoreLease)) return StoreErrorCode.keyNotFound;
    const kept = put.ignoreLease && permits.isStrict ? space.leases.get(entry!.lease) : undefined;
    if (kept !== undefined && !permits.mayUse(kept)) return StoreErrorCode.permissionDenied;
    const sizeBytes = entry?.sizeBytes ?? 0;
    if (!work.take(0, sizeBytes, put.ignoreValue ? KEPT_VALUE_WEIGHT * sizeBytes : 0)) return work.refusal;
    // etcd lets such a transaction through and then dies of it; we refuse it.
    const keeps = put.ignoreValue || put.ignoreLease;
    if (keeps && deletedFrom !== undefined && deletedFrom <= put.key) return StoreErrorCode.keyNotFound;
  }
  const fits = lease === undefined || hasRoomFor(lease, put.key, permits.executionRules);
  return fits ? undefined : StoreErrorCode.leaseFull;
}

/** Puts a key inside a group of changes; `checkPutState` found nothing against it. */
export function applyPut(space: Keyspace, put: PutRequest, wantResult: boolean): PutResult {
  const { key } = put;
  const before = put.ignoreValue || put.ignoreLease || put.prevKv ? space.live(key) : undefined;
  const prevKv = put.prevKv && wantResult && before !== undefined ? space.keyValue(before) : undefined;
  const value = put.ignoreValue ? (before === undefined ? NO_VALUE : space.value(before)) : put.value;
  const lease = put.ignoreLease ? (before?.lease ?? 0n) : put.lease;
  space.put(key, value, lease);
  return { revision: space.visibleRevision, prevKv };
}

/** Deletes a range inside a group of changes. */
export function applyDeleteRange(
  space: Keyspace,
  request: DeleteRangeRequest,
  wantResult: boolean,
): DeleteRangeResult {
  const entries = liveEntries(space, request.key, request.rangeEnd);
  const prevKvs =
    request.prevKv && wantResult && entries.length > 0 ? entries.map((entry) => space.keyValue(entry)) : [];
  for (const entry of entries) space.delete(entry);
  return { revision: space.visibleRevision, deleted: entries.length, prevKvs };
}

/** Runs what `prepareTxn` chose, inside a group of changes. The answer alone may be refused for its size. */
export function applyTxn(
  space: Keyspace,
  chosen: ChosenTxn,
  wantResult: boolean,
): TxnResult | typeof StoreErrorCode.answerTooLarge {
  const { answers: answer } = space;
  answer.beginOperation();
  const responses = applyOps(space, chosen, wantResult, answer);
  if (answer.refusal !== undefined) return StoreErrorCode.answerTooLarge;
  return { revision: space.visibleRevision, succeeded: chosen.succeeded, responses };
}

function applyOps(space: Keyspace, chosen: ChosenTxn, wantResult: boolean, answer: WorkBudget): ResponseOp[] {
  const responses: ResponseOp[] = [];
  let nestedIndex = 0;
  for (const op of chosen.ops) {
    switch (op.type) {
      case "range":
        // Only the one that answers reads, so this bound is its own and changes nothing.
        if (wantResult && answer.refusal === undefined) {
          responses.push({ type: "range", range: readRange(space, op.range, answer) });
        }
        break;
      case "put":
        responses.push({ type: "put", put: applyPut(space, op.put, wantResult) });
        break;
      case "deleteRange":
        responses.push({
          type: "deleteRange",
          deleteRange: applyDeleteRange(space, op.deleteRange, wantResult),
        });
        break;
      case "txn": {
        const nested = chosen.nested[nestedIndex++]!;
        const nestedResponses = applyOps(space, nested, wantResult, answer);
        // etcd leaves the header of a nested result empty.
        const txn = { revision: 0, succeeded: nested.succeeded, responses: nestedResponses };
        responses.push({ type: "txn", txn });
        break;
      }
    }
  }
  return responses;
}
