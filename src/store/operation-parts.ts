/** How many compares and requests an encoded operation (operation.ts) has, found without decoding it. */
import { readU32 } from "../base/bytes.ts";
import { Tag } from "./operation.ts";

/** Bytes of fixed size behind the two byte strings with which each kind of request in a transaction begins. */
const TAIL_SIZE_BYTES: ReadonlyMap<number, number> = new Map([
  [Tag.put, 9],
  [Tag.deleteRange, 1],
  [Tag.range, 51],
]);
/** Stands among the counts of requests to come for a list whose count is not read yet. */
const LIST = -1;

/**
 * Compares and requests of a transaction, of all branches and levels; 0 of other operations. Of bytes that are no operation, at
 * least as many as a decoder makes before it finds that out.
 *
 * @param start where in the bytes the operation begins
 */
export function countParts(bytes: Uint8Array, start = 0): number {
  let at = bytes[start] === Tag.asUser ? behindString(bytes, start + 1) + 8 : start;
  if (bytes[at] !== Tag.txn) return 0;
  let parts = -1;
  const toCome = [1];
  while (toCome.length > 0 && at + 4 < bytes.length) {
    const left = toCome.pop()!;
    if (left === LIST) {
      toCome.push(readU32(bytes, at));
      at += 4;
    }
    if (left <= 0) continue;
    toCome.push(left - 1);
    parts += 1;
    const tag = bytes[at++]!;
    if (tag !== Tag.txn) {
      at = behindString(bytes, behindString(bytes, at)) + (TAIL_SIZE_BYTES.get(tag) ?? bytes.length);
      continue;
    }
    let compares = readU32(bytes, at);
    for (at += 4; compares > 0 && at < bytes.length; compares--, parts++) {
      at = behindString(bytes, behindString(bytes, behindString(bytes, at + 2)) + 16);
    }
    toCome.push(LIST, LIST);
  }
  return Math.max(parts, 0);
}

function behindString(bytes: Uint8Array, at: number): number {
  return at + 4 > bytes.length ? bytes.length : at + 4 + readU32(bytes, at);
}
