/**
 * Changes that wait in memory until LMDB has them. They lie in one buffer, as LMDB is to get them, and are no objects: those
 * would live just long enough for V8 to copy each of them twice.
 */
import type { Database } from "lmdb";
import { readU32, toByteString, writeU32 } from "../base/bytes.ts";
import { Table } from "../store/engine.ts";
import { type OrderedMap, orderedMap } from "../store/ordered-map.ts";
import { CRC_SIZE_BYTES, putChecksum } from "./checked-rows.ts";

/** LMDB's databases, by table. */
export const TABLE_NAMES = ["record", "row", "meta"] as const;
/** What a row costs beside its bytes, roughly, more in time than in memory: 4 MiB are then some 10 ms. */
const ROW_OVERHEAD_BYTES = 512;
/** A row in the buffer: the lengths of key and value in four bytes each, then both, then room for their checksum. */
const HEADER_SIZE_BYTES = 8;
/** Stands for the length of a value that is deleted. */
const DELETED = 0xffffffff;

/** What is named by its key as a byte string; without a value when it is deleted. Views, good while their generation is. */
export interface Row {
  readonly name: string;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** Units that go to LMDB together. */
export class Generation {
  /** Where in the buffer the newest row of each name begins. */
  readonly #tables: readonly OrderedMap<number>[] = TABLE_NAMES.map(() => orderedMap<number>());
  #buffer: Uint8Array;
  #end = 0;
  /** Everything older is gone. */
  cleared = false;
  sizeBytes = 0;
  /** Of the values that were taken: to free the pages of one, LMDB maps them. */
  takenBytes = 0;

  /** Writes over what is in the buffer, and takes a larger one where it needs that. */
  constructor(buffer: Uint8Array) {
    this.#buffer = buffer;
  }

  /** Copies both. */
  set(table: Table, key: Uint8Array, value: Uint8Array | undefined): void {
    const sizeBytes = key.length + (value?.length ?? 0);
    const at = this.#reserve(HEADER_SIZE_BYTES + sizeBytes + CRC_SIZE_BYTES);
    const buffer = this.#buffer;
    writeU32(buffer, at, key.length);
    writeU32(buffer, at + 4, value?.length ?? DELETED);
    buffer.set(key, at + HEADER_SIZE_BYTES);
    if (value !== undefined) buffer.set(value, at + HEADER_SIZE_BYTES + key.length);
    this.#tables[table]!.set(toByteString(key), at);
    this.sizeBytes += sizeBytes + ROW_OVERHEAD_BYTES;
  }

  #reserve(sizeBytes: number): number {
    const at = this.#end;
    this.#end += sizeBytes;
    if (this.#end > this.#buffer.length) {
      const larger = new Uint8Array(Math.max(this.#end, 2 * this.#buffer.length));
      larger.set(this.#buffer.subarray(0, at));
      this.#buffer = larger;
    }
    return at;
  }

  get(table: Table, name: string): Row | undefined {
    const at = this.#tables[table]!.get(name);
    return at === undefined ? undefined : this.#rowAt(at, name);
  }

  /** Visits the rows with from <= name < to in order until `visit` returns false. */
  scan(table: Table, from: string, to: string, visit: (row: Row) => boolean): void {
    this.#tables[table]!.scan(from, to, (at) => visit(this.#rowAt(at)));
  }

  #keyAt(at: number): Uint8Array {
    return this.#buffer.subarray(at + HEADER_SIZE_BYTES, this.#keyEnd(at));
  }

  #keyEnd(at: number): number {
    return at + HEADER_SIZE_BYTES + readU32(this.#buffer, at);
  }

  /** With so many bytes behind it; undefined where it is deleted. */
  #valueAt(at: number, behindBytes: number): Uint8Array | undefined {
    const start = this.#keyEnd(at);
    const length = readU32(this.#buffer, at + 4);
    return length === DELETED ? undefined : this.#buffer.subarray(start, start + length + behindBytes);
  }

  #rowAt(at: number, name?: string): Row {
    const key = this.#keyAt(at);
    return { name: name ?? toByteString(key), key, value: this.#valueAt(at, 0) };
  }

  /** Hands on all rows of a table in order, each value with its checksum behind it. Nothing is set any more after that. */
  seal(table: Table, take: (key: Uint8Array, checkedValue: Uint8Array | undefined) => void): void {
    this.#tables[table]!.scan("", undefined, (at) => {
      const checked = this.#valueAt(at, CRC_SIZE_BYTES);
      if (checked !== undefined) {
        putChecksum(this.#buffer, at + HEADER_SIZE_BYTES, this.#keyEnd(at) + checked.length - CRC_SIZE_BYTES);
      }
      take(this.#keyAt(at), checked);
      return true;
    });
  }

  clear(): void {
    for (const table of this.#tables) table.clear();
    this.#end = 0;
    this.cleared = true;
  }

  get isEmpty(): boolean {
    return !this.cleared && this.#tables.every((table) => table.size === 0);
  }

  /** For another generation, once LMDB has all of this one. */
  get buffer(): Uint8Array {
    return this.#buffer;
  }
}

/** Rows of a range in memory, and where they end if that is not where the range ends. */
export interface BufferedRows {
  readonly rows: readonly Row[];
  readonly until: Uint8Array | undefined;
  readonly cleared: boolean;
}

/**
 * What memory holds of a range, the newest of each key, in order: all of it, or where a generation has more
 * than `rowsMax` rows, all up to `until`. Reading one entry must not cost as much as memory holds.
 */
export function bufferedRows(
  newestFirst: readonly Generation[],
  table: Table,
  from: string,
  to: string,
  rowsMax: number,
): BufferedRows {
  const newest = new Map<string, Row>();
  let end = to;
  let until: Uint8Array | undefined;
  let cleared = false;
  for (const generation of newestFirst) {
    let count = 0;
    generation.scan(table, from, end, (row) => {
      if (count++ < rowsMax) {
        if (!newest.has(row.name)) newest.set(row.name, row);
        return true;
      }
      end = row.name;
      until = row.key;
      return false;
    });
    cleared = generation.cleared;
    if (cleared) break;
  }
  const rows = [...newest.values()].filter(({ name }) => name < end);
  rows.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0));
  return { rows, until, cleared };
}

/** Puts all of a generation into the transaction that LMDB has open. Databases are by table. */
export function enqueue(generation: Generation, databases: readonly Database<Buffer, Uint8Array>[]): void {
  if (generation.cleared) for (const database of databases) void database.clearAsync();
  for (const table of Object.values(Table)) {
    const database = databases[table]!;
    generation.seal(table, (key, value) => {
      void (value === undefined ? database.remove(key) : database.put(key, value as Buffer));
    });
  }
}
