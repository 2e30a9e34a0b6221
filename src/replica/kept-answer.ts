/** What the answer to a request to all masters takes while it is kept for late copies. */
import { lostBytesOf } from "../store/size-book.ts";
import type { KeyValue, OperationResult, ResponseOp } from "../store/types.ts";

/** Each part of an answer without what it has read. */
const PART_SIZE_BYTES = 256;

export interface KeptAnswer {
  readonly result: OperationResult;
  /** Of its parts, and what they have read. */
  readonly sizeBytes: number;
  /** With what stays in memory for it. */
  readonly heldSizeBytes: number;
}

/** By what is in it. What was charged for it can be far less: a transaction can delete, and show, what it has put itself. */
export function weighed(result: OperationResult): KeptAnswer {
  let sizeBytes = 0;
  let heldSizeBytes = 0;
  // A value keeps all that it shares its memory with (base/slab.ts).
  const buffers = new Set<ArrayBufferLike>();
  const add = (answer: OperationResult | ResponseOp): void => {
    sizeBytes += PART_SIZE_BYTES;
    heldSizeBytes += PART_SIZE_BYTES;
    // A transaction of a few kilobytes can have thousands of parts.
    if (answer.type === "txn") for (const response of answer.txn.responses) add(response);
    for (const { key, value } of keyValuesOf(answer)) {
      sizeBytes += PART_SIZE_BYTES + key.length + value.length;
      heldSizeBytes += PART_SIZE_BYTES + key.length + lostBytesOf(key);
      buffers.add(value.buffer);
    }
  };
  add(result);
  for (const { byteLength } of buffers) heldSizeBytes += byteLength;
  return { result, sizeBytes, heldSizeBytes };
}

function keyValuesOf(answer: OperationResult | ResponseOp): readonly KeyValue[] {
  switch (answer.type) {
    case "range":
      return answer.range.kvs;
    case "deleteRange":
      return answer.deleteRange.prevKvs;
    case "put":
      return answer.put.prevKv === undefined ? [] : [answer.put.prevKv];
    default:
      return [];
  }
}
