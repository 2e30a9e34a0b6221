/**
 * What can be said of a request without the state: etcd's static checks, in its order. The door runs them
 * before an operation is ordered, every replica runs them again when it executes one.
 */
import { TXN_OPS_MAX, TXN_OPS_TOTAL_MAX } from "../base/limits.ts";
import { hasDuplicateKeys } from "./duplicate-keys.ts";
import {
  CompareResult,
  CompareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  SortOrder,
  SortTarget,
  StoreErrorCode,
  type TxnRequest,
} from "./types.ts";

export function checkRange(request: RangeRequest): StoreErrorCode | undefined {
  if (request.key === "") return StoreErrorCode.emptyKey;
  const known = request.sortOrder in SORT_ORDERS && request.sortTarget in SORT_TARGETS;
  return known ? undefined : StoreErrorCode.invalidSortOption;
}

export function checkPut(request: PutRequest): StoreErrorCode | undefined {
  if (request.key === "") return StoreErrorCode.emptyKey;
  if (request.ignoreValue && request.value.length > 0) return StoreErrorCode.valueProvided;
  if (request.ignoreLease && request.lease !== 0n) return StoreErrorCode.leaseProvided;
  return undefined;
}

export function checkDeleteRange(request: DeleteRangeRequest): StoreErrorCode | undefined {
  return request.key === "" ? StoreErrorCode.emptyKey : undefined;
}

/**
 * What the door lets a client have in all levels together: 1,024 unless the operator has raised `opsMax`, which all masters execute in
 * some 15 ms, and in ten times that where their code is cold and their processors are shared.
 */
export function clientOpsTotalMax(opsMax: number): number {
  return Math.min(8 * opsMax, TXN_OPS_TOTAL_MAX);
}

/** Checks a transaction: sizes, then each operation, then duplicate keys. */
export function checkTxn(
  request: TxnRequest,
  opsMax: number = TXN_OPS_MAX,
  opsTotalMax: number = TXN_OPS_TOTAL_MAX,
): StoreErrorCode | undefined {
  const error = checkTxnOps(request, opsMax, { opsLeft: opsTotalMax });
  if (error !== undefined) return error;
  const duplicate = hasDuplicateKeys(request.success) || hasDuplicateKeys(request.failure);
  return duplicate ? StoreErrorCode.duplicateKey : undefined;
}

/** Compares and operations of all branches and levels. */
export function partsOf({ compare, success, failure }: TxnRequest): number {
  let parts = compare.length;
  for (const branch of [success, failure])
    for (const op of branch) parts += op.type === "txn" ? 1 + partsOf(op.txn) : 1;
  return parts;
}

const SORT_ORDERS: Record<number, true> = Object.fromEntries(
  Object.values(SortOrder).map((value) => [value, true]),
);
const SORT_TARGETS: Record<number, true> = Object.fromEntries(
  Object.values(SortTarget).map((value) => [value, true]),
);
/** Whether both enumerations of a compare are known ones (bytes from outside may hold any number). */
export function isKnownCompare(result: number, target: number): boolean {
  return result <= CompareResult.notEqual && target <= CompareTarget.lease;
}

interface OpsLeft {
  opsLeft: number;
}

function checkTxnOps(request: TxnRequest, opsMax: number, total: OpsLeft): StoreErrorCode | undefined {
  const { compare, success, failure } = request;
  const count = Math.max(compare.length, success.length, failure.length);
  total.opsLeft -= compare.length + success.length + failure.length;
  if (count > opsMax || total.opsLeft < 0) return StoreErrorCode.tooManyOps;
  for (const { key } of compare) if (key === "") return StoreErrorCode.emptyKey;
  for (const branch of [success, failure]) {
    for (const op of branch) {
      const error = checkRequestOp(op, opsMax - count, total);
      if (error !== undefined) return error;
    }
  }
  return undefined;
}

function checkRequestOp(op: RequestOp, opsMax: number, total: OpsLeft): StoreErrorCode | undefined {
  switch (op.type) {
    case "range":
      return checkRange(op.range);
    case "put":
      return checkPut(op.put);
    case "deleteRange":
      return checkDeleteRange(op.deleteRange);
    case "txn":
      return checkTxnOps(op.txn, opsMax, total);
    default:
      return StoreErrorCode.keyNotFound;
  }
}
