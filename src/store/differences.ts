/**
 * What was wrong in a state: records that lay there otherwise than in the certified one, by key and revision. Some values
 * are secrets: a difference is for operators, and goes into no log as it is.
 */
import { equalBytes, sharedLength, toByteString } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { isIndexed } from "./compaction.ts";
import { EngineCorruptError } from "./engine.ts";
import type { Keyspace } from "./keyspace.ts";
import { decodeRecord, type StoredRecord } from "./record.ts";
import { keyOfRecord } from "./record-chunks.ts";
import { rowsOfChunk, type StateMisc } from "./state-tree.ts";

/** Of each value so much is kept. */
export const EXCERPT_SIZE_BYTES = 256;
/** Of that, so much lies before the first byte that differs. */
const LEAD_SIZE_BYTES = 32;

export interface ValueMark {
  readonly sizeBytes: number;
  readonly hash: Uint8Array;
  /** All of a short value; of a long one the part in which it begins to differ from the other. */
  readonly excerpt: Uint8Array;
  /** Where that begins. */
  readonly offsetBytes: number;
}

export interface Difference {
  readonly key: string;
  readonly revision: number;
  /** What lay here; undefined where nothing did, or nothing that could be read. */
  readonly found: ValueMark | undefined;
  /** What the others have; undefined for nothing. */
  readonly right: ValueMark | undefined;
}

/** So many are named; the others are as wrong. */
const DIFFERENCES_MAX = 100;

export class Differences {
  readonly #space: Keyspace;
  readonly #hasher: Hasher;
  readonly list: Difference[] = [];

  constructor(space: Keyspace, hasher: Hasher) {
    this.#space = space;
    this.#hasher = hasher;
  }

  /** Compares the records of a chunk as it was here with those of the certified state that takes its place. */
  add(here: Uint8Array, certified: Uint8Array, { revision, compactRevision }: StateMisc): void {
    if (this.list.length >= DIFFERENCES_MAX) return;
    const before = new Map(rowsOfChunk(here).map((record) => [toByteString(keyOfRecord(record)), record]));
    for (const bytes of rowsOfChunk(certified)) {
      const name = toByteString(keyOfRecord(bytes));
      const found = before.get(name);
      before.delete(name);
      const right = this.#read(bytes);
      if (right === undefined || (found !== undefined && equalBytes(found, bytes))) continue;
      if (found !== undefined || this.#shouldHave(right)) this.#put(this.#read(found), right);
    }
    for (const bytes of before.values()) {
      const found = this.#read(bytes);
      // What is newer is not in that state yet, and what was compacted is not there any more.
      const isExpected =
        found !== undefined && (found.modRevision > revision || found.modRevision <= compactRevision);
      if (!isExpected) this.#put(found, undefined);
    }
  }

  /** Whether a record that is missing here was not just compacted, or never made. */
  #shouldHave(record: StoredRecord): boolean {
    const { revision, compactRevision } = this.#space;
    if (record.modRevision > revision) return false;
    return record.modRevision > compactRevision || isIndexed(this.#space, record);
  }

  #read(bytes: Uint8Array | undefined): StoredRecord | undefined {
    try {
      return bytes === undefined ? undefined : decodeRecord(bytes, this.#space);
    } catch (error) {
      if (error instanceof EngineCorruptError) return undefined;
      throw error;
    }
  }

  #put(found: StoredRecord | undefined, right: StoredRecord | undefined): void {
    const named = right ?? found;
    if (named === undefined || this.list.length >= DIFFERENCES_MAX) return;
    const { key, modRevision: revision } = named;
    // Several states that are fetched may each have its chunk in another version.
    if (this.list.some((known) => known.key === key && known.revision === revision)) return;
    this.list.push({ key, revision, ...marksOf(found?.value, right?.value, this.#hasher) });
  }
}

/** What is kept of two values that should have been one. */
export function marksOf(
  found: Uint8Array | undefined,
  right: Uint8Array | undefined,
  hasher: Hasher,
): Pick<Difference, "found" | "right"> {
  const offsetBytes = found === undefined || right === undefined ? 0 : excerptOffset(found, right);
  const mark = (value: Uint8Array | undefined) =>
    value && {
      sizeBytes: value.length,
      hash: hasher.hash(value),
      // A copy: a view would keep a whole chunk in memory.
      excerpt: new Uint8Array(value.subarray(offsetBytes, offsetBytes + EXCERPT_SIZE_BYTES)),
      offsetBytes,
    };
  return { found: mark(found), right: mark(right) };
}

function excerptOffset(one: Uint8Array, other: Uint8Array): number {
  if (Math.max(one.length, other.length) <= EXCERPT_SIZE_BYTES || equalBytes(one, other)) return 0;
  return Math.max(sharedLength(one, other) - LEAD_SIZE_BYTES, 0);
}
