/**
 * Where a state that arrives by transfer waits in the engine until it is complete, and the step that puts it
 * in place of the old one.
 *
 * Verified chunks are kept as rows of the meta table. One small unit then switches over: from there on the
 * staged chunks are the state. They are moved into place in bounded units, each of which can be done again
 * after a crash; whoever opens the store does that first of all. Whoever moves them lets the engine write between
 * the units, for what it has not written it holds in memory.
 *
 * Several states are fetched side by side, so each version of a chunk has a shelf of its own. Only the first shelf is put in place.
 */
import { MAX_MEMBERS } from "../base/limits.ts";
import { storedEntries } from "./chunk-reader.ts";
import { type Engine, Table } from "./engine.ts";
import { endOf, metaKey, metaNumbers, numberedMeta, numberedMetaKey } from "./meta-keys.ts";
import { keyOfRecord, spanOf } from "./record-chunks.ts";
import { isRowChunk, rowKey } from "./rows.ts";
import { CHUNK_ROWS, rowsOfChunk } from "./state-tree.ts";

const SWITCH_KEY: Uint8Array = metaKey("store/install");
/** Stands beside a state of which a staged chunk could not be read: nothing else would show that to the next start. */
const LACKING_KEY: Uint8Array = metaKey("store/lacking");
const SWITCHED = new Uint8Array(0);
/** Bytes of chunks moved in one unit, about. */
const UNIT_SIZE_BYTES = 4 * 1024 * 1024;
/** To put a row, or to remove it, takes as long as to move so many bytes. */
const ROW_COST_BYTES = 2048;
const REMOVED_AT_ONCE = 1024;
/** Each chunk counts for so many bytes more, be it empty: there may be some hundred thousand. */
const CHUNK_COST_BYTES = 4096;
/** To read is quicker than to move. */
const READ_AT_ONCE_BYTES = 8 * UNIT_SIZE_BYTES;
/** Chunks of a transfer that was given up, removed in one step: each may be large. */
const LEFTOVERS_AT_ONCE = 16;

function shelfName(shelf: number): string {
  return shelf === 0 ? "store/stage/" : `store/stage/${shelf}/`;
}

/** Keeps the bytes of a chunk; empty bytes mean that the chunk is to be without records. */
export function stageChunk(engine: Engine, chunk: number, bytes: Uint8Array, shelf = 0): void {
  engine.put(Table.meta, numberedMetaKey(shelfName(shelf), chunk), bytes);
}

export function stagedChunk(engine: Engine, chunk: number, shelf = 0): Uint8Array | undefined {
  return engine.get(Table.meta, numberedMetaKey(shelfName(shelf), chunk));
}

export function unstageChunk(engine: Engine, chunk: number, shelf: number): void {
  engine.delete(Table.meta, numberedMetaKey(shelfName(shelf), chunk));
}

/** Each as often as it has versions. */
export function* stagedNumbers(engine: Engine): Generator<number, void> {
  for (let shelf = 0; shelf < MAX_MEMBERS; shelf++) yield* metaNumbers(engine, shelfName(shelf));
}

/** The staged chunks, one at a time: each may be large. */
function stagedRows(engine: Engine, shelf = 0) {
  return numberedMeta(engine, shelfName(shelf), 1);
}

/**
 * The chunks of transfers that were given up. The next one goes on from them, so they stay until the member has come to a checkpoint
 * by itself. No quota counts them, and they hold values that clients have deleted since.
 */
export class Leftovers {
  readonly #engine: Engine;
  #isTransferring = false;
  /** Always on from the last one: an engine that keeps deletions in memory would go over all of them every time. */
  #removal: Generator<void, void> | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  get isDue(): boolean {
    return this.#removal !== undefined;
  }

  /** A transfer begins, and counts on all that is staged; or it has ended. */
  noteTransfer(isUnderWay: boolean): void {
    this.#isTransferring = isUnderWay;
    this.#removal = undefined;
  }

  noteOwnCheckpoint(): void {
    if (this.#isTransferring || this.isDue) return;
    if (stagedNumbers(this.#engine).next().done !== true) this.#removal = this.#remove();
  }

  /** Removes some that are due, in a unit of their own. */
  work(): void {
    if (this.#removal === undefined) return;
    if (this.#removal.next().done === true) this.#removal = undefined;
    this.#engine.commit();
  }

  *#remove(): Generator<void, void> {
    let count = 0;
    for (let shelf = 0; shelf < MAX_MEMBERS; shelf++) {
      for (const chunk of metaNumbers(this.#engine, shelfName(shelf))) {
        unstageChunk(this.#engine, chunk, shelf);
        if (++count % LEFTOVERS_AT_ONCE === 0) yield;
      }
    }
  }
}

/**
 * Leaves the chunks of one state, all on the first shelf, and drops those of others; some at each step.
 *
 * @param shelfOf where that state's version of a chunk lies; undefined where it needs none
 */
export function* sortStaged(
  engine: Engine,
  shelfOf: (chunk: number) => number | undefined,
): Generator<void, void> {
  let units = 0;
  for (let shelf = 0; shelf < MAX_MEMBERS; shelf++) {
    for (const { number, row } of stagedRows(engine, shelf)) {
      const isWanted = shelfOf(number) === shelf;
      const isMoved = isWanted && shelf > 0;
      if (isMoved) stageChunk(engine, number, row.value.slice());
      if (isMoved || !isWanted) engine.delete(Table.meta, row.key);
      units += (row.value.length + CHUNK_COST_BYTES) / (isMoved ? UNIT_SIZE_BYTES : READ_AT_ONCE_BYTES);
      if (units < 1) continue;
      engine.commit();
      units = 0;
      yield;
    }
  }
}

/**
 * Writes, into the open unit, that the staged chunks are the state from now on. Once the caller has committed,
 * `installStaged` must run to its end before anything else is read.
 */
export function switchOver(engine: Engine): void {
  engine.put(Table.meta, SWITCH_KEY, SWITCHED);
  engine.delete(Table.meta, LACKING_KEY);
}

/** Whether the state was put in place without a chunk, which was damaged. */
export function lacksChunk(engine: Engine): boolean {
  return engine.get(Table.meta, LACKING_KEY) !== undefined;
}

/**
 * Reads what lies around the shelves, some at each step, so that the engine counts a mark or a staged chunk whose key is damaged:
 * nobody else would look for it there.
 *
 * @param skipped a name before the shelves, whose values are many
 */
export function* readAroundShelves(engine: Engine, skipped: string): Generator<void, void> {
  let from: Uint8Array = new Uint8Array(0);
  for (const name of [skipped, ...Array.from({ length: MAX_MEMBERS + 1 }, (_, shelf) => shelfName(shelf))]) {
    const to = numberedMetaKey(name, 0);
    for (const entries of storedEntries(engine, Table.meta, from, to)) if (entries.length > 0) yield;
    from = endOf(name);
  }
}

/** Moves staged chunks into place when a switch was made, a unit at each step; does nothing else. */
export function* installStaged(engine: Engine): Generator<void, void> {
  if (engine.get(Table.meta, SWITCH_KEY) === undefined) return;
  let sizeBytes = 0;
  for (const { number, row } of stagedRows(engine)) {
    // What compactions have removed elsewhere can be millions of records here. A crash in between has all of the chunk
    // done again.
    for (const costBytes of clear(engine, number)) {
      sizeBytes += costBytes;
      if (sizeBytes < UNIT_SIZE_BYTES) continue;
      engine.commit();
      sizeBytes = 0;
      yield;
    }
    const rows = rowsOfChunk(row.value);
    if (isRowChunk(number)) putRows(engine, rows);
    else putRecords(engine, rows);
    engine.delete(Table.meta, row.key);
    sizeBytes += row.value.length + rows.length * ROW_COST_BYTES + CHUNK_COST_BYTES;
    if (sizeBytes < UNIT_SIZE_BYTES) continue;
    engine.commit();
    sizeBytes = 0;
    yield;
  }
  // What is left does not fit its checksum.
  if (metaNumbers(engine, shelfName(0)).next().done !== true) engine.put(Table.meta, LACKING_KEY, SWITCHED);
  engine.delete(Table.meta, SWITCH_KEY);
  engine.commit();
}

function putRecords(engine: Engine, records: readonly Uint8Array[]): void {
  for (const record of records) engine.put(Table.record, keyOfRecord(record).slice(), record);
}

function putRows(engine: Engine, rows: readonly Uint8Array[]): void {
  for (const row of rows) engine.put(Table.row, row.slice(0, 8), row.slice(8));
}

/** Removes what a chunk has now, some of it at each step, which gives what it cost, in bytes. */
function* clear(engine: Engine, chunk: number): Generator<number, void> {
  const isRows = isRowChunk(chunk);
  const table = isRows ? Table.row : Table.record;
  const span = isRows
    ? { from: rowKey(chunk * CHUNK_ROWS), to: rowKey((chunk + 1) * CHUNK_ROWS) }
    : spanOf(chunk);
  for (let { from } = span; ;) {
    // By keys, so that damaged rows go, too.
    const keys = engine.keys(table, from, span.to, REMOVED_AT_ONCE);
    for (const key of keys) engine.delete(table, key);
    yield keys.length * ROW_COST_BYTES;
    if (keys.length < REMOVED_AT_ONCE) return;
    from = keys.at(-1)!;
  }
}
