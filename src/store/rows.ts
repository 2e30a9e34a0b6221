/**
 * Replicated state that changes in place, as rows of the engine: leases, and whatever else is no key. Each row has a
 * number of its own in the span of its table, given out once and never again, so that the rows of a chunk of the state
 * digest are bounded whatever clients name them.
 *
 * A checkpoint fixes the rows while later batches go on to change them: a chunk that is still to be hashed is read
 * before its next change.
 */
import { assert } from "../base/assert.ts";
import { concatBytes } from "../base/bytes.ts";
import { Reader, Writer } from "../base/codec.ts";
import type { ChangeDigest } from "./change-digest.ts";
import { type Engine, type EngineEntry, Table } from "./engine.ts";
import { LargeMap } from "./large-map.ts";
import { FIRST_PART } from "./record-chunks.ts";
import { CHUNK_ROWS, chunkBytes } from "./state-tree.ts";

/** Numbers of one table. Those of table 0 are the revisions, whose records are the keys' (record.ts). */
const SPAN = 2 ** 48;
const FIRST_CHUNK: number = SPAN / CHUNK_ROWS;
/** Tables of rows. A further kind of replicated state takes the next number. */
export const RowTable = {
  lease: 1,
  author: 2,
  evidence: 3,
  view: 4,
  auth: 5,
  witness: 6,
  broadcast: 7,
  origins: 8,
  settings: 9,
} as const;
export type RowTable = (typeof RowTable)[keyof typeof RowTable];

/** Whether a chunk of the state digest holds rows of this kind, and not records. */
export function isRowChunk(chunk: number): boolean {
  return chunk >= FIRST_CHUNK && chunk < FIRST_PART;
}

/** The number of the row in a table that has but one. */
export function onlyRowOf(table: RowTable): number {
  return table * SPAN;
}

/** Key of a row in the engine. */
export function rowKey(number: number): Uint8Array {
  return new Writer(8).u53(number).finish();
}

/** All rows of a table, of a state that is not opened as a store. */
export function storedRows(engine: Engine, table: RowTable): Uint8Array[] {
  const [from, to] = [rowKey(table * SPAN), rowKey((table + 1) * SPAN)];
  return engine.range(Table.row, from, to, Number.POSITIVE_INFINITY).map(({ value }) => value);
}

/** Rows as they stand in a chunk, each behind its number. */
function rowsBytes(entries: readonly EngineEntry[]): Uint8Array {
  return chunkBytes(entries.map(({ key, value }) => concatBytes([key, value])));
}

/** Chunks that changed between two checkpoints, with their bytes as of the second where those changed since. */
export type FixedRows = LargeMap<number, Uint8Array | null>;

export class Rows {
  readonly #engine: Engine;
  readonly #changes: ChangeDigest;
  /** Chunks that changed since the last checkpoint was fixed, none with bytes. Each lease may have one of its own. */
  #changed: FixedRows = new LargeMap();
  /** What checkpoints on their way have to hash. */
  readonly #fixed = new Set<FixedRows>();
  /** How many rows there ever were. Part of the state. */
  count = 0;

  constructor(engine: Engine, changes: ChangeDigest) {
    this.#engine = engine;
    this.#changes = changes;
  }

  /** A number for a new row. */
  nextNumber(table: RowTable): number {
    this.count++;
    assert(this.count < SPAN, "the numbers of rows do not run out");
    return table * SPAN + this.count;
  }

  put(number: number, value: Uint8Array): void {
    this.#touch(number);
    this.#engine.put(Table.row, rowKey(number), value);
    this.#changes.addRow(number, value);
  }

  delete(number: number): void {
    this.#touch(number);
    this.#engine.delete(Table.row, rowKey(number));
    this.#changes.addRow(number, undefined);
  }

  #touch(number: number): void {
    const chunk = Math.floor(number / CHUNK_ROWS);
    for (const fixed of this.#fixed) {
      if (fixed.get(chunk) === null) fixed.set(chunk, this.read(chunk));
    }
    if (!this.#changed.has(chunk)) this.#changed.add(chunk, null);
  }

  /** At most `limit` rows of a table from a number on, ascending. */
  entries(
    table: RowTable,
    from: number,
    limit: number,
  ): { readonly number: number; readonly value: Uint8Array }[] {
    const start = rowKey(Math.max(from, table * SPAN));
    const entries = this.#engine.range(Table.row, start, rowKey((table + 1) * SPAN), limit);
    return entries.map(({ key, value }) => ({ number: new Reader(key).u53(), value }));
  }

  /** The rows of a chunk, if it is one of this table. */
  entriesOf(table: RowTable, chunk: number): { readonly number: number; readonly value: Uint8Array }[] {
    const first = chunk * CHUNK_ROWS;
    if (first < table * SPAN || first >= (table + 1) * SPAN) return [];
    const entries = this.#engine.range(Table.row, rowKey(first), rowKey(first + CHUNK_ROWS), CHUNK_ROWS);
    return entries.map(({ key, value }) => ({ number: new Reader(key).u53(), value }));
  }

  // For the state digest

  /** Whether rows of this chunk have changed since the last checkpoint that was hashed. */
  hasChanged(chunk: number): boolean {
    return this.#changed.has(chunk) || [...this.#fixed].some((fixed) => fixed.has(chunk));
  }

  /** Bytes of a chunk as it is now; none when it has no rows. */
  read(chunk: number): Uint8Array {
    const [from, to] = [rowKey(chunk * CHUNK_ROWS), rowKey((chunk + 1) * CHUNK_ROWS)];
    return rowsBytes(this.#engine.range(Table.row, from, to, CHUNK_ROWS));
  }

  /** Fixes all rows as they are, and gives those that changed since the last time; `take` them all, or `release` them. */
  fix(): FixedRows {
    const fixed = this.#changed;
    if (fixed.size > 0) this.#fixed.add(fixed);
    this.#changed = new LargeMap();
    return fixed;
  }

  /** Bytes of a chunk as it was when these were fixed. */
  take(fixed: FixedRows, chunk: number): Uint8Array {
    const bytes = fixed.get(chunk) ?? this.read(chunk);
    fixed.deleteForGood(chunk);
    if (fixed.size === 0) this.#fixed.delete(fixed);
    return bytes;
  }

  /** No checkpoint is made of these: they count as changed still. */
  release(fixed: FixedRows): void {
    for (const chunk of fixed.keys()) this.#changed.set(chunk, null);
    this.#fixed.delete(fixed);
  }

  /** Starts over with what is in the engine. Any of these chunks may have changed since the last checkpoint. */
  reset(chunks: FixedRows): void {
    this.#fixed.clear();
    this.#changed = chunks;
  }
}
