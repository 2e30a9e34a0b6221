/** What the ranges of a transaction cost where all masters answer it. That is paid before it runs, and alike on all of them. */
import { OPERATION_READ_MAX_BYTES, OPERATION_RECORDS_MAX, REQUEST_SIZE_BYTES_MAX } from "../base/limits.ts";
import { recordsOfRange } from "./answer-load.ts";
import type { Keyspace } from "./keyspace.ts";
import { isOfIndex, scanEnd } from "./range.ts";
import { recordSizeBytes } from "./record.ts";
import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  SortTarget,
  type StoreErrorCode,
} from "./types.ts";

/** The first rules of execution by which they pay for the transaction's own puts, for keys without values, and for a sort by value. */
export const READ_BY_ALL_RULES = 22;
/** The first by which a range with a limit pays for the keys that come up where its transaction has deleted others. */
export const BEHIND_DELETED_RULES = 23;

/** Of one transaction, whose operations it is given in their order. */
export class ReadByAll {
  readonly #space: Keyspace;
  readonly #paysForAll: boolean;
  /** The puts so far. Any range counts as finding them: to look would take as long as to read them. */
  readonly #puts = { count: 0, sizeBytes: 0, longestBytes: 0 };
  /** Keys that were deleted so far, at most. Any range counts as having lost its first ones. */
  #deletedCount = 0;

  constructor(space: Keyspace) {
    this.#space = space;
    this.#paysForAll = space.permits.executionRules >= READ_BY_ALL_RULES;
  }

  notePut({ key, value }: PutRequest): void {
    const sizeBytes = recordSizeBytes(key, value);
    this.#puts.count++;
    this.#puts.sizeBytes += sizeBytes;
    this.#puts.longestBytes = Math.max(this.#puts.longestBytes, sizeBytes);
  }

  noteDelete({ key, rangeEnd }: DeleteRangeRequest): void {
    const { index, permits } = this.#space;
    if (permits.executionRules < BEHIND_DELETED_RULES) return;
    this.#deletedCount += rangeEnd === "" ? 1 : index.countLive(key, scanEnd(rangeEnd));
  }

  /** Pays for the range; gives why it is refused, if it is. */
  check(range: RangeRequest): StoreErrorCode | undefined {
    const { work } = this.#space;
    if (range.revision <= 0) this.#payForNewest(range);
    // How much there was is not known alike everywhere: it counts as the most that there can have been.
    else if (range.rangeEnd === "") work.take(1, REQUEST_SIZE_BYTES_MAX);
    else work.take(OPERATION_RECORDS_MAX, 0);
    return work.refusal;
  }

  #payForNewest(asked: RangeRequest): void {
    const range = asked.limit > 0 ? { ...asked, limit: asked.limit + this.#deletedCount } : asked;
    const { index, work } = this.#space;
    const records = Math.ceil(recordsOfRange(index, range));
    if (!work.take(records, 0) || range.countOnly || (isOfIndex(range) && !this.#paysForAll)) return;
    const storedBytes = this.#storedBytes(range, records);
    if (!work.take(0, storedBytes) || !this.#paysForAll) return;
    const { count, sizeBytes, longestBytes } = this.#puts;
    if (range.rangeEnd === "") work.take(0, longestBytes);
    else if (work.take(count, sizeBytes) && range.sortTarget === SortTarget.value) {
      // Values may begin alike. Most do not, so this is half of what a request may read at most; the answer's own bound ends the sort.
      const comparedBytes = (storedBytes + sizeBytes) * (31 - Math.clz32(records + count));
      work.take(0, Math.min(comparedBytes, OPERATION_READ_MAX_BYTES / 2));
    }
  }

  /** What is read of the first so many keys of the range. */
  #storedBytes(range: RangeRequest, records: number): number {
    const { key, rangeEnd, limit } = range;
    const isOfKeys = isOfIndex(range);
    let left = records;
    let allBytes = 0;
    let longestBytes = 0;
    this.#space.index.scan(key, rangeEnd === "" ? `${key}\0` : scanEnd(rangeEnd), (entry) => {
      const sizeBytes = isOfKeys ? entry.key.length : entry.sizeBytes;
      allBytes += sizeBytes;
      longestBytes = Math.max(longestBytes, sizeBytes);
      return --left > 0;
    });
    // As the first of a lock's queue is asked for: the keys behind it are not read.
    return isOfKeys && limit > 0 ? Math.min(allBytes, limit * longestBytes) : allBytes;
  }
}
