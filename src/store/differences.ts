/**
 * What was wrong in a state: records that lay there otherwise than in the certified one, by key and revision. Values are
 * named by size and hash alone, for some are secrets.
 */
import { equalBytes, toByteString } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { isIndexed } from "./compaction.ts";
import { EngineCorruptError } from "./engine.ts";
import type { Keyspace } from "./keyspace.ts";
import { decodeRecord, type StoredRecord } from "./record.ts";
import { keyOfRecord } from "./record-chunks.ts";
import { rowsOfChunk, type StateMisc } from "./state-tree.ts";

/** A value without saying it. */
export interface ValueMark {
  readonly sizeBytes: number;
  readonly hash: Uint8Array;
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
    this.list.push({ key, revision, found: this.#mark(found), right: this.#mark(right) });
  }

  #mark(record: StoredRecord | undefined): ValueMark | undefined {
    return record && markOf(record, this.#hasher);
  }
}

export function markOf({ value }: StoredRecord, hasher: Hasher): ValueMark {
  return { sizeBytes: value.length, hash: hasher.hash(value) };
}
