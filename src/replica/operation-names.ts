/** Operations as a report names them: what they do and to which key, and no value. */
import { readIf } from "../base/codec.ts";
import type { Bundle } from "../consensus/bundle.ts";
import { decodeOperation } from "../store/operation.ts";
import type { Operation, RequestOp } from "../store/types.ts";
import { decodeBroadcast, isBroadcast } from "./broadcast-request.ts";
import { isClusterOperation } from "./cluster-operation.ts";
import { countOperations } from "./deadline.ts";

/** So many stand in one report. */
export const NAMED_MAX = 8;
const KEY_LENGTH_MAX = 200;

/** The operations of an instance in their order; of many the first ones and how many there are beside. */
export function namesOf(bundles: readonly Bundle[]): string[] {
  const all = operationsOf(bundles);
  const names = all.slice(0, NAMED_MAX).map(nameOf);
  if (all.length > NAMED_MAX) names.push(`${all.length - NAMED_MAX} more`);
  return names;
}

/** In their order, without the deadlines. */
export function operationsOf(bundles: readonly Bundle[]): Uint8Array[] {
  return bundles.flatMap(({ operations }) => operations.slice(0, countOperations(operations)));
}

/** One operation, as it stands in a bundle. */
export function nameOf(bytes: Uint8Array): string {
  if (isClusterOperation(bytes)) return "a change of the cluster";
  const operation = read(bytes);
  return operation === undefined ? "no operation" : shown(operation);
}

/** Whether that may change this key, in whatever state. */
export function mayWrite(bytes: Uint8Array, key: string): boolean {
  const operation = isClusterOperation(bytes) ? undefined : read(bytes);
  return operation !== undefined && touches(operation, key);
}

function read(bytes: Uint8Array): Operation | undefined {
  return isBroadcast(bytes) ? readIf(decodeBroadcast, bytes)?.operation : readIf(decodeOperation, bytes);
}

function touches(operation: Operation | RequestOp, key: string): boolean {
  switch (operation.type) {
    case "put":
      return operation.put.key === key;
    case "deleteRange": {
      const { key: from, rangeEnd } = operation.deleteRange;
      return key === from || (key > from && (rangeEnd === "\0" || key < rangeEnd));
    }
    case "txn":
      return [...operation.txn.success, ...operation.txn.failure].some((one) => touches(one, key));
    case "asUser":
      return touches(operation.operation, key);
    default:
      return operation.type === "leaseRevoke";
  }
}

function shown(operation: Operation | RequestOp): string {
  switch (operation.type) {
    case "put":
      return `put ${shortened(operation.put.key)}`;
    case "deleteRange":
      return `delete ${shortened(operation.deleteRange.key)}`;
    case "range":
      return `range ${shortened(operation.range.key)}`;
    case "txn": {
      const [first] = [...operation.txn.success, ...operation.txn.failure];
      return first === undefined || first.type === "txn" ? "txn" : `txn (${shown(first)}, ...)`;
    }
    case "auth":
      return "a change of users";
    case "asUser":
      return shown(operation.operation);
    default:
      return operation.type;
  }
}

function shortened(key: string): string {
  return key.length > KEY_LENGTH_MAX ? `${key.slice(0, KEY_LENGTH_MAX)}...` : key;
}
