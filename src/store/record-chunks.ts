/**
 * Which records a chunk of the state digest has. Those of 64 consecutive revisions are a *group*, and one chunk, unless they
 * are too large or too many for that: then each revision has a chunk of its own, or one for each 1,024 of its changes. So no
 * chunk grows with what clients put into a revision, and a compaction that removes one record of a chunk has few others read
 * again. Which ones there are follows from the records alone.
 */

import { compareBytes } from "../base/bytes.ts";
import { CHANGES_PER_REVISION_MAX, CHUNK_RECORDS_MAX } from "../base/limits.ts";
import { recordKey } from "./record.ts";
import { CHUNK_ROWS, NODE_CHILDREN } from "./state-tree.ts";

/** Further changes would all be in the last part. */
const PARTS_PER_REVISION = CHANGES_PER_REVISION_MAX / CHUNK_RECORDS_MAX;
/** Numbers of parts are above those of all other chunks. */
export const FIRST_PART: number = 2 ** 52;

/** Whether the records of a group are one chunk. `sizeMaxBytes` is GROUP_SIZE_MAX_BYTES, or less in tests. */
export function isOneChunk(sizeBytes: number, count: number, sizeMaxBytes: number): boolean {
  return sizeBytes <= sizeMaxBytes && count <= CHUNK_RECORDS_MAX;
}

/** Keys of the record table from `from` on and below `to`. */
export interface RecordSpan {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

export function isPart(chunk: number): boolean {
  return chunk >= FIRST_PART;
}

/** The part that a record belongs to where its group is not one chunk. */
export function partOf(revision: number, sub: number): number {
  const part = Math.min(Math.floor(sub / CHUNK_RECORDS_MAX), PARTS_PER_REVISION - 1);
  return FIRST_PART + revision * PARTS_PER_REVISION + part;
}

/** The group of a chunk of records, which has the number of the chunk that it is if it is one. */
export function groupOf(chunk: number): number {
  return isPart(chunk) ? Math.floor((chunk - FIRST_PART) / PARTS_PER_REVISION / CHUNK_ROWS) : chunk;
}

/** The first and the last revision of a group. */
export function revisionsOf(group: number): [first: number, last: number] {
  return [group * CHUNK_ROWS, (group + 1) * CHUNK_ROWS - 1];
}

/** The nodes above the parts that a group can have, which have no others: the first one, and that of the next group. */
export function nodesOfParts(group: number): [first: number, end: number] {
  const firstOf = (of: number) => partOf(of * CHUNK_ROWS, 0) / NODE_CHILDREN;
  return [firstOf(group), firstOf(group + 1)];
}

export function firstRevisionOf(chunk: number): number {
  return isPart(chunk) ? Math.floor((chunk - FIRST_PART) / PARTS_PER_REVISION) : chunk * CHUNK_ROWS;
}

export function lastRevisionOf(chunk: number): number {
  return isPart(chunk) ? firstRevisionOf(chunk) : revisionsOf(chunk)[1];
}

export function spanOf(chunk: number): RecordSpan {
  const first = firstRevisionOf(chunk);
  if (!isPart(chunk)) return { from: recordKey(first, 0), to: recordKey(first + CHUNK_ROWS, 0) };
  const part = (chunk - FIRST_PART) % PARTS_PER_REVISION;
  const isLast = part === PARTS_PER_REVISION - 1;
  return {
    from: recordKey(first, part * CHUNK_RECORDS_MAX),
    to: isLast ? recordKey(first + 1, 0) : recordKey(first, (part + 1) * CHUNK_RECORDS_MAX),
  };
}

export function contains({ from, to }: RecordSpan, key: Uint8Array): boolean {
  return compareBytes(key, from) >= 0 && compareBytes(key, to) < 0;
}

/** Key of a record, which tells its own place: revision and sub are its bytes 1 to 12. */
export function keyOfRecord(record: Uint8Array): Uint8Array {
  return record.subarray(1, 13);
}
