/** The records of a chunk in bounded steps, from memory when they are recent, with what a compaction left over. */

import { compareBytes, readU32, readU53 } from "../base/bytes.ts";
import { Reader } from "../base/codec.ts";
import { CHUNK_READ_MAX_BYTES } from "../base/limits.ts";
import type { GarbageCollector } from "./compaction.ts";
import { type Engine, type EngineEntry, Table } from "./engine.ts";
import type { Keyspace } from "./keyspace.ts";
import { RECORD_KEY_SIZE_BYTES, recordKey } from "./record.ts";
import {
  contains,
  firstRevisionOf,
  groupOf,
  isPart,
  keyOfRecord,
  lastRevisionOf,
  partOf,
  type RecordSpan,
  spanOf,
} from "./record-chunks.ts";
import { rowKey } from "./rows.ts";
import { CHUNK_ROWS } from "./state-tree.ts";

const KEYS_END = new Uint8Array(13).fill(255);
/** Records read in one step; it ends sooner behind the one with which they have so many bytes. */
const STEP_COUNT = 256;
const STEP_SIZE_BYTES = 4 * 1024 * 1024;
/** The same for records that are hashed between votes: 4 MiB took 0.1 to 0.2 s where four masters share two processors. */
const HASHED_SIZE_BYTES = 512 * 1024;
/** Records that `all` reads at most, with what is garbage: the largest chunk has some thousand (record-chunks.ts). */
export const ALL_COUNT_MAX = 32_768;

/** A chunk of which the engine has something. */
export interface FoundChunk {
  readonly chunk: number;
  /** What was read to find it: all of its first record, or row. */
  readonly readBytes: number;
}

/**
 * All groups of records, or chunks of rows, of which the engine has any, from the first to the last one. Compactions
 * and restored states leave out revisions by the billion.
 */
export function* storedChunks(
  engine: Engine,
  table: typeof Table.record | typeof Table.row,
  first = 0,
  last: number = Number.POSITIVE_INFINITY,
): Generator<FoundChunk, void> {
  let from = rowKey(first * CHUNK_ROWS);
  for (;;) {
    const [entry] = engine.range(table, from, KEYS_END, 1);
    if (entry === undefined) return;
    // Both tables have the number in front.
    const chunk = Math.floor(new Reader(entry.key).u53() / CHUNK_ROWS);
    if (chunk > last) return;
    yield { chunk, readBytes: entry.value.length };
    from = rowKey((chunk + 1) * CHUNK_ROWS);
  }
}

/** Parts of groups in which the engine has records, damaged ones too, from a revision up to another. No value is read. */
export function* storedParts(
  engine: Engine,
  firstRevision: number,
  lastRevision: number,
): Generator<number, void> {
  if (firstRevision > lastRevision) return;
  let from = recordKey(firstRevision, 0);
  const to = recordKey(lastRevision + 1, 0);
  for (;;) {
    const [key] = engine.keys(Table.record, from, to, 1);
    if (key === undefined) return;
    const part = partOfKey(key);
    yield part;
    from = spanOf(part).to;
  }
}

/** The part whose span has this key, of whatever length. What a record says of its own place may be damaged. */
function partOfKey(key: Uint8Array): number {
  const whole = new Uint8Array(RECORD_KEY_SIZE_BYTES);
  whole.set(key.subarray(0, RECORD_KEY_SIZE_BYTES));
  const part = partOf(readU53(whole, 0), readU32(whole, 8));
  return contains(spanOf(part), key) ? part : part - 1;
}

/** What the engine has of the records from a key on and before another, in order, some at a time. */
export function storedRecords(
  engine: Engine,
  from: Uint8Array,
  end: Uint8Array,
  countMax: number = STEP_COUNT,
  stepSizeBytes: number = STEP_SIZE_BYTES,
): Generator<readonly EngineEntry[], void> {
  return storedEntries(engine, Table.record, from, end, countMax, stepSizeBytes);
}

/** The same of any table. What was given may be removed meanwhile. */
export function* storedEntries(
  engine: Engine,
  table: Table,
  from: Uint8Array,
  end: Uint8Array,
  countMax: number = STEP_COUNT,
  stepSizeBytes: number = STEP_SIZE_BYTES,
): Generator<readonly EngineEntry[], void> {
  let start = from;
  for (;;) {
    const entries = engine.range(table, start, end, countMax, stepSizeBytes);
    const sizeBytes = entries.reduce((sum, { value }) => sum + value.length, 0);
    yield entries;
    if (entries.length < countMax && sizeBytes < stepSizeBytes) return;
    start = keyBehind(entries.at(-1)!.key);
  }
}

function keyBehind(key: Uint8Array): Uint8Array {
  const behind = new Uint8Array(key.length + 1);
  behind.set(key);
  return behind;
}

/** The keys of a chunk from a revision up to another. */
function spanWithin(chunk: number, first: number, last: number): RecordSpan {
  const { from, to } = spanOf(chunk);
  const start = recordKey(first, 0);
  const behindLast = recordKey(last + 1, 0);
  return {
    from: compareBytes(from, start) < 0 ? start : from,
    to: compareBytes(to, behindLast) < 0 ? to : behindLast,
  };
}

/** A record, or the key of one that is known to be garbage. */
export type SiftedRecord = Uint8Array | { readonly garbage: Uint8Array };

/**
 * A step of these, and where the next one begins. Undefined where a listed row is not found: a damaged key
 * beyond the span can hide it from a look-up.
 */
function sift(
  engine: Engine,
  { from, to }: RecordSpan,
  collector: GarbageCollector,
): { readonly records: SiftedRecord[]; readonly next?: Uint8Array } | undefined {
  const keys = engine.keys(Table.record, from, to, STEP_COUNT);
  const records: SiftedRecord[] = [];
  let sizeBytes = 0;
  for (const key of keys) {
    const record = collector.hasDropped(key) ? { garbage: key } : engine.get(Table.record, key);
    if (record === undefined) return undefined;
    records.push(record);
    if (record instanceof Uint8Array) sizeBytes += record.length;
    if (sizeBytes >= HASHED_SIZE_BYTES || records.length === STEP_COUNT)
      return { records, next: keyBehind(key) };
  }
  return { records };
}

export class ChunkReader {
  readonly #space: Keyspace;
  readonly #engine: Engine;
  /**
   * Compaction up to which garbage was collected; below -1 when that is not known. Memory may still hold
   * records of these revisions that the engine has no more.
   */
  collectedRevision = -2;

  constructor(space: Keyspace, engine: Engine) {
    this.#space = space;
    this.#engine = engine;
  }

  /** Whether there may be garbage in this group: it has a revision at or below the compaction. */
  mayHaveGarbage(group: number): boolean {
    return group * CHUNK_ROWS <= this.collectedRevision;
  }

  /** The records of a chunk in order, up to a revision, garbage among them. */
  *steps(chunk: number, revisionMax: number): Generator<readonly Uint8Array[], void> {
    const last = Math.min(revisionMax, this.#space.revision);
    let next = Math.max(firstRevisionOf(chunk), 2);
    if (last < next) return;
    if (!this.mayHaveGarbage(groupOf(chunk))) next = yield* this.#recent(chunk, next, last);
    if (next <= Math.min(last, lastRevisionOf(chunk))) yield* this.stored(chunk, last, next);
  }

  /** The same of several chunks, one after the other; what `collector` has dropped is not read. */
  *stepsOf(
    chunks: readonly number[],
    revisionMax: number,
    collector: GarbageCollector,
  ): Generator<readonly SiftedRecord[], void> {
    for (const chunk of chunks) {
      if (collector.groups.has(groupOf(chunk))) yield* this.#sifted(chunk, revisionMax, collector);
      else yield* this.steps(chunk, revisionMax);
    }
  }

  *#sifted(chunk: number, revisionMax: number, collector: GarbageCollector): Generator<SiftedRecord[], void> {
    const span = spanWithin(chunk, 2, revisionMax);
    for (let from: Uint8Array | undefined = span.from; from !== undefined;) {
      const step = sift(this.#engine, { from, to: span.to }, collector);
      if (step === undefined) {
        yield* this.#values({ from, to: span.to });
        return;
      }
      yield step.records;
      from = step.next;
    }
  }

  /** As `steps`, of what lies in the engine alone, from a revision on. */
  *stored(
    chunk: number,
    revisionMax: number,
    revisionMin: number = firstRevisionOf(chunk),
  ): Generator<readonly Uint8Array[], void> {
    yield* this.#values(spanWithin(chunk, revisionMin, revisionMax));
  }

  *#values({ from, to }: RecordSpan): Generator<Uint8Array[], void> {
    for (const entries of storedRecords(this.#engine, from, to, STEP_COUNT, HASHED_SIZE_BYTES))
      yield entries.map(({ value }) => value);
  }

  /** What memory has of a chunk from a revision on; gives the first revision that it has not (any more). */
  *#recent(chunk: number, first: number, last: number): Generator<readonly Uint8Array[], number> {
    const { recent } = this.#space;
    const span = isPart(chunk) ? spanOf(chunk) : undefined;
    const end = Math.min(last, lastRevisionOf(chunk));
    let records: Uint8Array[] = [];
    let sizeBytes = 0;
    for (let revision = first; revision <= end; revision++) {
      if (records.length >= STEP_COUNT || sizeBytes >= HASHED_SIZE_BYTES) {
        yield records;
        records = [];
        sizeBytes = 0;
      }
      if (revision < recent.firstRevision) return revision;
      for (const bytes of recent.recordsOf(revision)!) {
        if (span !== undefined && !contains(span, keyOfRecord(bytes))) continue;
        records.push(bytes);
        sizeBytes += bytes.length;
      }
    }
    yield records;
    return end + 1;
  }

  /** All records of a chunk, garbage among them, as the engine has them now; undefined where that is more than a chunk has. */
  all(chunk: number, steps = this.stored(chunk, Number.MAX_SAFE_INTEGER - 1)): Uint8Array[] | undefined {
    const records: Uint8Array[] = [];
    let sizeBytes = 0;
    for (const step of steps) {
      for (const record of step) {
        records.push(record);
        sizeBytes += record.length;
      }
      if (sizeBytes > CHUNK_READ_MAX_BYTES || records.length > ALL_COUNT_MAX) return undefined;
    }
    return records;
  }
}
