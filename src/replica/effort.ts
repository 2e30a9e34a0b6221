/** What operations cost all masters, told from their bytes before they are executed, and the same everywhere. */
import { OPERATION_LOAD_BYTES } from "../base/limits.ts";
import type { Bundle } from "../consensus/bundle.ts";
import { countParts } from "../store/operation-parts.ts";
import { isBroadcast, operationStartOf } from "./broadcast-request.ts";

/** A put inside a transaction may have 20 bytes only. Kubernetes' transactions, of three parts, count as one operation. */
export const PART_LOAD_BYTES: number = Math.floor(OPERATION_LOAD_BYTES / 3);
/** Each byte is hashed three times and written twice: a full value of them takes far longer than one of small operations. */
const BYTE_WEIGHT = 2;

/** The compares and requests of a transaction, also of one that is sent to all masters. */
export function partsIn(operation: Uint8Array): number {
  return countParts(operation, isBroadcast(operation) ? operationStartOf(operation) : 0);
}

/** What they count for, in bytes. */
export function partsLoadBytes(operation: Uint8Array): number {
  return PART_LOAD_BYTES * partsIn(operation);
}

/** What a bundle counts for the pace of its origin (consensus/pace.ts), in bytes; an empty one, too. */
export function effortBytesOf({ operations }: Bundle): number {
  let sum = 0;
  for (const operation of operations) {
    sum += Math.max(OPERATION_LOAD_BYTES, BYTE_WEIGHT * operation.length, partsLoadBytes(operation));
  }
  return Math.max(sum, OPERATION_LOAD_BYTES);
}
