/**
 * What the store needs of the medium it lies on: three ordered tables of bytes with atomic units. Memory
 * (tests, simulation) and LMDB (storage/) implement it and pass one shared case suite.
 */
export const Table = { record: 0, row: 1, meta: 2 } as const;
export type Table = (typeof Table)[keyof typeof Table];

export interface EngineEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Data at rest that does not match its checksum: never served, the caller must stop or repair. */
export class EngineCorruptError extends Error {
  override name = "EngineCorruptError";
}

/** A value that is read may share its memory with others: who keeps a few of many takes them `unshared` (base/slab.ts). */
export interface Engine {
  /** The value as written last (also when not committed yet), or undefined. Callers do not modify it. */
  get(table: Table, key: Uint8Array): Uint8Array | undefined;
  /** Deletes a large value, and lends it until the next call: to go through many of those then takes no memory. */
  take(table: Table, key: Uint8Array): Uint8Array | undefined;
  /**
   * Entries with from <= key < to in ascending byte order, all read before it returns: at most `limit`, and none behind the one
   * with which their values have `sizeMaxBytes`.
   */
  range(table: Table, from: Uint8Array, to: Uint8Array, limit: number, sizeMaxBytes?: number): EngineEntry[];
  /** The keys of such a range. No value is read, so damaged ones are among them. */
  keys(table: Table, from: Uint8Array, to: Uint8Array, limit: number): Uint8Array[];
  /** Both arrays belong to the engine from here on: the caller must not change them. */
  put(table: Table, key: Uint8Array, value: Uint8Array): void;
  delete(table: Table, key: Uint8Array): void;
  /**
   * Ends an atomic unit: after a crash either all changes since the commit before are there or none, and a
   * later unit never without an earlier one. Durable only some time later (`flush`).
   */
  commit(): void;
  /** Brings what is committed to the disk. `done` may be called at once, or between two steps of the replica. */
  sync(done: () => void): void;
  /** Whether more waits for the disk than should: whoever can go on later does, or memory fills. */
  readonly isBehind: boolean;
  /** Whether so much waits that nothing more is to be decided or executed here. That ends by itself, once the disk has written. */
  readonly isFull: boolean;
  /** Removes everything, for a state that arrives by transfer. Atomic with what is put before `commit`. */
  clear(): void;
  /**
   * How many values were found, while they were read, that do not fit their checksums. They are as if they were not there:
   * whoever sees this grow knows that the state is not whole.
   */
  readonly damagedCount: number;
  /** Removes them, in the open unit. */
  dropDamaged(): void;
  /** Throws EngineCorruptError where a table has lost rows, which no checksum shows. Goes through all of its keys at once. */
  checkCount(table: Table): void;
  /** Bytes on disk, and bytes of it in use. */
  sizeBytes(): { readonly total: number; readonly inUse: number };
}
