/**
 * Rows as LMDB has them, with their order checked. A damaged key that is out of order misleads every search in its page: it hides
 * sound rows, and cannot be found to be removed. So it is not mended as a damaged value is; the file is given up.
 */
import type { Database } from "lmdb";
import { assert } from "../base/assert.ts";
import { compareBytes, equalBytes } from "../base/bytes.ts";
import { EngineCorruptError, type EngineEntry } from "../store/engine.ts";

/** So many are counted at a time. */
const COUNTED_ROWS = 2048;
/** Larger values have pages of their own, which a count does not read. */
const ROW_IN_PAGE_SIZE_BYTES_MAX = 2048;

/** Stands for a value that was not asked for. */
export const UNREAD: Uint8Array = new Uint8Array(0);
/** The key at an end of a range, the one beyond that a search has stopped at, and one to hold that against. */
const EDGE_COUNT = 3;
/** LMDB's longest key, and a byte to come behind it. */
const BOUND_SIZE_MAX_BYTES = 1978 + 1;

/** Keys are out of order. */
export class KeyOrderError extends EngineCorruptError {
  constructor() {
    super(
      "keys of the state are out of order: the disk or a file was damaged; the next start takes the state from the other masters",
    );
  }
}

/** What lies in [from, to), each value with its checksum. To be drained or left at once. Throws KeyOrderError. */
export function* orderedRows(
  database: Database<Buffer, Uint8Array>,
  from: Uint8Array,
  to: Uint8Array,
  hasValues: boolean,
): Generator<EngineEntry, void> {
  // LMDB takes an empty key for no bound, and leaves its cursor open behind one that is too long.
  assert(Math.max(from.length, to.length) <= BOUND_SIZE_MAX_BYTES, "the bounds of a range are keys");
  if (compareBytes(from, to) >= 0) return;
  const isFromThere = from.length > 0 && isMet(database, from, true);
  const span = { start: from, end: to };
  let last: Uint8Array | undefined;
  for (const found of hasValues ? database.getRange(span) : database.getKeys(span)) {
    const row = found instanceof Uint8Array ? { key: found, value: UNREAD } : found;
    if (last === undefined && isFromThere && !equalBytes(row.key, from)) break;
    checkNext(from, last, row.key, false);
    last = row.key;
    yield row;
  }
  // A damaged key in a page above the rows has led the search past it.
  if (last === undefined && isFromThere) throw new KeyOrderError();
  edgeKeys(database, last ?? from, false);
}

/** Of a key that a search has not found. Throws KeyOrderError where its row is there, beside the page that the search was led to. */
export function checkAbsent(database: Database<Buffer, Uint8Array>, key: Uint8Array): void {
  if (isMet(database, key, false) || isMet(database, key, true)) throw new KeyOrderError();
}

/**
 * Throws EngineCorruptError where the pages have other rows than LMDB has counted: one bit cuts off the end of a page.
 *
 * @param passed is told now and then how much of the file may have been read
 */
export function checkCount(
  database: Database<Buffer, Uint8Array>,
  passed: (sizeBytes: number) => void,
): void {
  const { entryCount } = database.getStats() as { readonly entryCount: number };
  let start: Uint8Array = UNREAD;
  let found = 0;
  // Keys that are out of order could lead round and round.
  for (; found <= entryCount; found += COUNTED_ROWS) {
    const [next] = database.getKeys({ start, offset: COUNTED_ROWS, limit: 1 });
    if (next === undefined) break;
    start = Uint8Array.from(next);
    passed(COUNTED_ROWS * ROW_IN_PAGE_SIZE_BYTES_MAX);
  }
  found += database.getKeysCount({ start });
  if (found !== entryCount) throw new EngineCorruptError(`a table has ${found} of its ${entryCount} rows`);
}

/** Whether a walk from this key in one direction begins with a row that has it. */
function isMet(database: Database<Buffer, Uint8Array>, key: Uint8Array, reverse: boolean): boolean {
  const [nearest] = edgeKeys(database, key, reverse);
  return nearest !== undefined && equalBytes(nearest, key);
}

/** The next few, checked: a range may begin too late, or end too soon, for a key just outside of it. */
function edgeKeys(database: Database<Buffer, Uint8Array>, start: Uint8Array, reverse: boolean): Uint8Array[] {
  const keys = [...database.getKeys({ start, reverse, limit: EDGE_COUNT })];
  for (const [i, key] of keys.entries()) checkNext(start, keys[i - 1], key, reverse);
  return keys;
}

/** Only the first key may be the one that was searched for. */
function checkNext(start: Uint8Array, last: Uint8Array | undefined, key: Uint8Array, reverse: boolean): void {
  const advance = compareBytes(key, last ?? start) * (reverse ? -1 : 1);
  if (advance < 0 || (advance === 0 && last !== undefined)) throw new KeyOrderError();
}
