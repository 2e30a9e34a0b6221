/**
 * The checksums behind all values in LMDB, and which rows do not fit theirs. The other masters have what is damaged here: it
 * is as if it were not there, and counted.
 */
import { crc32 } from "node:zlib";
import { readU32, toByteString, writeU32 } from "../base/bytes.ts";
import { HEAP_ARRAY_MAX_BYTES } from "../base/slab.ts";
import { type Engine, EngineCorruptError, type Table } from "../store/engine.ts";

export const CRC_SIZE_BYTES = 4;
/** With more damaged rows than these the file is given up as a whole. */
const DAMAGED_MAX = 10_000;

/** Puts the checksum behind a key and its value that lie side by side from `start` to `end`. */
export function putChecksum(bytes: Uint8Array, start: number, end: number): void {
  writeU32(bytes, end, crc32(bytes.subarray(start, end)));
}

/** V8 keeps a short array in its heap, and moves it out for good when Node is given it: that takes longer than to check a row. */
const shortKey = new Uint8Array(new ArrayBuffer(HEAP_ARRAY_MAX_BYTES));

function checksumOfKey(key: Uint8Array): number {
  if (key.length > shortKey.length) return crc32(key);
  shortKey.set(key);
  return crc32(shortKey.subarray(0, key.length));
}

function nameOf(table: Table, key: Uint8Array): string {
  return `${table} ${toByteString(key)}`;
}

export class CheckedRows {
  /** Those that were found damaged, by table and key. */
  readonly #damaged = new Map<string, { readonly table: Table; readonly key: Uint8Array }>();
  /** How many ever were. */
  damagedCount = 0;

  /** The value without its checksum; undefined when that does not fit. Throws EngineCorruptError when nothing mends it. */
  value(table: Table, key: Uint8Array, stored: Uint8Array): Uint8Array | undefined {
    const end = stored.length - CRC_SIZE_BYTES;
    if (end >= 0) {
      const value = new Uint8Array(stored.buffer, stored.byteOffset, end);
      if (crc32(value, checksumOfKey(key)) === readU32(stored, end)) return value;
    }
    const name = nameOf(table, key);
    if (this.#damaged.has(name)) return undefined;
    if (this.#damaged.size === DAMAGED_MAX) {
      throw new EngineCorruptError(
        `${DAMAGED_MAX} values and more do not fit their checksums: ` +
          "the disk or a file under the data directory was damaged; the next start takes the state from the other masters",
      );
    }
    this.#damaged.set(name, { table, key: key.slice() });
    this.damagedCount++;
    return undefined;
  }

  /** A row is put anew: damage of that counts again. */
  renewed(table: Table, key: Uint8Array): void {
    if (this.#damaged.size > 0) this.#damaged.delete(nameOf(table, key));
  }

  /** Deletes them, in the open unit of their engine; not those that were put anew since. */
  drop(engine: Pick<Engine, "get" | "delete">): void {
    for (const { table, key } of this.#damaged.values()) {
      if (engine.get(table, key) === undefined) engine.delete(table, key);
    }
    this.#damaged.clear();
  }
}
