/**
 * The embedded engine: three LMDB databases in one environment.
 *
 * Writes are behind: changes are visible at once from memory, and whole units go to LMDB in one transaction
 * every second or 4 MiB, on LMDB's writer thread. A process that is killed loses only units that were not
 * written yet, and so does a machine that loses power; both in order, never half a unit. The
 * replica's log covers what is lost, so it is cut only behind `flushed`.
 *
 * Each value carries a CRC-32 over its key and itself, checked whenever it is read. What does not fit its checksum is as if
 * it were not there, and counted, so that whoever reads can have it mended.
 */
import { join } from "node:path";
import { type Database, open, type RootDatabase } from "lmdb";
import { toByteString } from "../base/bytes.ts";
import { Slab } from "../base/slab.ts";
import { type Engine, EngineCorruptError, type EngineEntry, type Table } from "../store/engine.ts";
import { CheckedRows } from "./checked-rows.ts";
import { causeOf, named } from "./lmdb-errors.ts";
import { type BufferedRows, bufferedRows, enqueue, Generation, TABLE_NAMES } from "./lmdb-generation.ts";
import { checkAbsent, checkCount, orderedRows, UNREAD } from "./lmdb-order.ts";
import { sizeOf } from "./lmdb-size.ts";
import { makeDirectory, syncDirectory } from "./log-segment.ts";
import { MappedPages } from "./mapped-pages.ts";

/** Addresses, not memory. Each time that the file outgrows its map it gets another one, and pages stay in the old ones, too. */
const MAP_SIZE_BYTES = 4 * 2 ** 30;
const WRITE_INTERVAL_MS = 1000;
const WRITE_SIZE_BYTES = 4 * 1024 * 1024;
/** So much that was taken goes in one transaction, for its pages stay mapped until that ends. */
const TAKEN_SIZE_BYTES = 16 * 1024 * 1024;
/** A generation is handed over at WRITE_SIZE_BYTES, behind a unit that may have the largest value. Larger units are rare. */
const BUFFER_SIZE_BYTES = WRITE_SIZE_BYTES + 2 * 1024 * 1024;
/** So many buffers are kept for generations to come: the system takes longer to hand out new memory than we do to fill it. */
const SPARE_BUFFERS_MAX = 2;
/** Above this much in memory, each turn that commits waits a little for LMDB's writer thread to catch up. */
const THROTTLE_SIZE_BYTES = 32 * 1024 * 1024;
const THROTTLE_MS = 10;
/** That is no bound: a disk may hang. LMDB needs as much again when it writes all this at last. */
const FULL_SIZE_BYTES = 4 * THROTTLE_SIZE_BYTES;
/** Rows that are taken from memory at first beside those wanted, for deletions among them. */
const FIRST_ROWS_EXTRA = 16;

export interface LmdbEngineOptions {
  /** Directory of the environment; made when missing. */
  readonly path: string;
  readonly writeIntervalMs?: number;
  readonly writeSizeBytes?: number;
  /**
   * Called once when LMDB could not write (disk full, I/O error), or when more is damaged than some values
   * (EngineCorruptError, also thrown to whoever read): the process must stop.
   */
  readonly onError?: (error: unknown) => void;
}

/** Who gets the rows of a range, until `take` returns false. */
interface Taker {
  readonly hasValues: boolean;
  readonly take: (key: Uint8Array, value: Uint8Array) => boolean;
}

export class LmdbEngine implements Engine {
  readonly #root: RootDatabase<Buffer, Uint8Array>;
  readonly #databases: readonly Database<Buffer, Uint8Array>[];
  readonly #writeIntervalMs: number;
  readonly #writeSizeBytes: number;
  readonly #onError: (error: unknown) => void;
  /** Told how long each write to LMDB took. */
  onWritten: ((durationMs: number) => void) | undefined;
  /** Each write to LMDB waits for this, which is asked when its last unit has ended. */
  beforeWrite: (() => Promise<void>) | undefined;
  readonly #spareBuffers: Uint8Array[] = [];
  #open = this.#newGeneration();
  /** Handed to LMDB and not yet known to be committed; oldest first. */
  #writing: Generation[] = [];
  #isInTransaction = false;
  #uncommitted = false;
  /** A write was asked for while a unit was open: it starts when the unit ends. */
  #writeDue = false;
  #commitWaiters: (() => void)[] = [];
  /** This turn has waited for the disk. */
  #throttled = false;
  #timer: NodeJS.Timeout | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();
  readonly #read = new Slab();
  readonly #rows = new CheckedRows();
  readonly #pages: MappedPages;
  #failure: { readonly error: unknown } | undefined;
  #closed = false;

  /** Opens or makes the environment. Throws when the directory can not be used, EngineCorruptError when it is damaged. */
  constructor(options: LmdbEngineOptions) {
    this.#writeIntervalMs = options.writeIntervalMs ?? WRITE_INTERVAL_MS;
    this.#writeSizeBytes = options.writeSizeBytes ?? WRITE_SIZE_BYTES;
    this.#onError = options.onError ?? (() => {});
    makeDirectory(options.path);
    // As "binary" each value of a range would get a buffer of its own, which costs more than to read it.
    const encoder = {
      encode: (value: Uint8Array) => value,
      decode: (lent: Uint8Array) => this.#copyOfLent(lent),
    };
    const encodings = { encoder, keyEncoding: "binary" } as const;
    let root: RootDatabase<Buffer, Uint8Array> | undefined;
    try {
      root = open<Buffer, Uint8Array>({
        path: options.path,
        maxDbs: TABLE_NAMES.length,
        mapSize: MAP_SIZE_BYTES,
        // Else a transaction is committed before it is synced, and the next process takes it to be on the disk.
        overlappingSync: false,
        ...encodings,
      });
      root.readerCheck();
      this.#root = root;
      this.#databases = TABLE_NAMES.map((name) => root!.openDB<Buffer, Uint8Array>({ name, ...encodings }));
    } catch (error) {
      void root?.close();
      throw named(error);
    }
    syncDirectory(options.path);
    this.#pages = new MappedPages(join(options.path, "data.mdb"));
  }

  get(table: Table, key: Uint8Array, isLent = false): Uint8Array | undefined {
    try {
      return this.#get(table, key, isLent);
    } catch (error) {
      throw this.#found(error);
    }
  }

  take(table: Table, key: Uint8Array): Uint8Array | undefined {
    this.#releasePages();
    const value = this.get(table, key, true);
    this.delete(table, key);
    this.#open.takenBytes += value?.length ?? 0;
    this.#pages.passed(value?.length ?? 0);
    return value;
  }

  #get(table: Table, key: Uint8Array, isLent: boolean): Uint8Array | undefined {
    const name = toByteString(key);
    for (let i = this.#writing.length; i >= 0; i--) {
      const generation = i === this.#writing.length ? this.#open : this.#writing[i]!;
      const row = generation.get(table, name);
      if (row !== undefined) return row.value && this.#copyOf(row.value);
      if (generation.cleared) return undefined;
    }
    const stored = this.#databases[table]!.getBinaryFast(key);
    if (stored !== undefined) return this.#rows.value(table, key, isLent ? stored : this.#copyOfLent(stored));
    checkAbsent(this.#databases[table]!, key);
    return undefined;
  }

  /** LMDB reads into a buffer of its own that the next read overwrites; its `length` is made to be that of the value. */
  #copyOfLent({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
    return this.#copyOf(new Uint8Array(buffer, byteOffset, length));
  }

  #copyOf(bytes: Uint8Array): Uint8Array {
    const copy = this.#read.allocate(bytes.length);
    copy.set(bytes);
    return copy;
  }

  #newGeneration(): Generation {
    return new Generation(this.#spareBuffers.pop() ?? new Uint8Array(BUFFER_SIZE_BYTES));
  }

  get damagedCount(): number {
    return this.#rows.damagedCount;
  }

  dropDamaged(): void {
    this.#rows.drop(this);
  }

  checkCount(table: Table): void {
    try {
      checkCount(this.#databases[table]!, (sizeBytes) => {
        this.#pages.passed(sizeBytes);
        this.#releasePages();
      });
    } catch (error) {
      throw this.#found(error);
    }
  }

  range(
    table: Table,
    from: Uint8Array,
    to: Uint8Array,
    limit: number,
    sizeMaxBytes: number = Number.POSITIVE_INFINITY,
  ): EngineEntry[] {
    const entries: EngineEntry[] = [];
    let sizeBytes = 0;
    const take = (key: Uint8Array, value: Uint8Array): boolean => {
      entries.push({ key, value });
      sizeBytes += value.length;
      return entries.length < limit && sizeBytes < sizeMaxBytes;
    };
    this.#scan(table, from, to, limit, { hasValues: true, take });
    return entries;
  }

  keys(table: Table, from: Uint8Array, to: Uint8Array, limit: number): Uint8Array[] {
    const keys: Uint8Array[] = [];
    this.#scan(table, from, to, limit, { hasValues: false, take: (key) => keys.push(key) < limit });
    return keys;
  }

  #scan(table: Table, from: Uint8Array, to: Uint8Array, limit: number, taker: Taker): void {
    const end = toByteString(to);
    let start: Uint8Array | undefined = limit > 0 ? from : undefined;
    for (let rowsMax = limit + FIRST_ROWS_EXTRA; start !== undefined; rowsMax *= 2) {
      const newestFirst = [this.#open, ...this.#writing.toReversed()];
      const buffered = bufferedRows(newestFirst, table, toByteString(start), end, rowsMax);
      try {
        if (!this.#merge(table, start, buffered.until ?? to, buffered, taker)) break;
      } catch (error) {
        throw this.#found(error);
      }
      start = buffered.until;
    }
    this.#releasePages();
  }

  #releasePages(): void {
    if (!this.#isInTransaction && !this.#closed) this.#pages.release();
  }

  /** Hands on what lies in [from, to), of which memory holds the rows given; false as soon as `take` wants no more. */
  #merge(
    table: Table,
    from: Uint8Array,
    to: Uint8Array,
    { rows, cleared }: BufferedRows,
    { hasValues, take }: Taker,
  ): boolean {
    let at = 0;
    const takeBuffered = (): boolean => {
      const { key, value } = rows[at++]!;
      return value === undefined || take(key.slice(), hasValues ? this.#copyOf(value) : UNREAD);
    };
    // Drained here and now: a range that stays open holds a snapshot and lets the file grow.
    for (const { key, value } of cleared ? [] : orderedRows(this.#databases[table]!, from, to, hasValues)) {
      this.#pages.passed(key.length + value.length);
      const name = at < rows.length ? toByteString(key) : "";
      while (at < rows.length && rows[at]!.name < name) if (!takeBuffered()) return false;
      if (rows[at]?.name === name) {
        if (!takeBuffered()) return false;
        continue;
      }
      const sound = hasValues ? this.#rows.value(table, key, value) : value;
      if (sound !== undefined && !take(key, sound)) return false;
    }
    while (at < rows.length) if (!takeBuffered()) return false;
    return true;
  }

  put(table: Table, key: Uint8Array, value: Uint8Array): void {
    this.#uncommitted = true;
    this.#open.set(table, key, value);
    this.#rows.renewed(table, key);
  }

  delete(table: Table, key: Uint8Array): void {
    this.#uncommitted = true;
    this.#open.set(table, key, undefined);
  }

  clear(): void {
    this.#uncommitted = true;
    this.#open.clear();
  }

  commit(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    this.#uncommitted = false;
    const { sizeBytes, takenBytes } = this.#open;
    if (this.#writeDue || sizeBytes >= this.#writeSizeBytes || takenBytes >= TAKEN_SIZE_BYTES) this.#write();
    else if (this.#timer === undefined && !this.#open.isEmpty) {
      // Not beside a write: where each takes longer than the interval, small ones would queue up without end.
      this.#timer = setTimeout(() => void this.#lastWrite.then(() => this.#write()), this.#writeIntervalMs);
    }
    if (this.isBehind) this.#throttle();
    for (const waiter of this.#commitWaiters.splice(0)) waiter();
  }

  /**
   * Slows the turns down to the disk's pace. Memory is released between turns only: a second wait in one turn would
   * gain nothing, and a turn that writes very much has to ask `isBehind` and go on in another one.
   */
  #throttle(): void {
    if (this.#throttled) return;
    this.#throttled = true;
    setImmediate(() => {
      this.#throttled = false;
    });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, THROTTLE_MS);
  }

  get isBehind(): boolean {
    return this.bufferedSizeBytes > THROTTLE_SIZE_BYTES;
  }

  get isFull(): boolean {
    return this.#writing.length > 0 && this.bufferedSizeBytes > FULL_SIZE_BYTES;
  }

  /** Stands for the oldest write that is not done; undefined where there is none. */
  get awaitedWrite(): unknown {
    return this.#writing[0];
  }

  /** Bytes that are only in memory so far. */
  get bufferedSizeBytes(): number {
    let total = this.#open.sizeBytes;
    for (const generation of this.#writing) total += generation.sizeBytes;
    return total;
  }

  /** Hands what is committed to LMDB, in one transaction. */
  #write(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#uncommitted) {
      this.#writeDue = true;
      return;
    }
    this.#writeDue = false;
    const generation = this.#open;
    if (generation.isEmpty) return;
    this.#open = this.#newGeneration();
    this.#writing.push(generation);
    let startedMs = 0;
    // One at a time: behind a transaction that failed LMDB would commit the next one all the same.
    const written = Promise.all([this.#lastWrite, this.beforeWrite?.()]).then(() => {
      if (this.#failure !== undefined) throw this.#failure.error;
      startedMs = performance.now();
      this.#isInTransaction = true;
      return this.#root.batch(() => enqueue(generation, this.#databases));
    });
    this.#lastWrite = written.then(
      () => {
        // LMDB commits in order, so the oldest one is the one that is done.
        this.#root.resetReadTxn();
        this.#isInTransaction = false;
        const { buffer, sizeBytes, takenBytes } = this.#writing.shift()!;
        this.#pages.passed(sizeBytes + takenBytes);
        this.#releasePages();
        const isSpare = buffer.length === BUFFER_SIZE_BYTES && this.#spareBuffers.length < SPARE_BUFFERS_MAX;
        if (isSpare) this.#spareBuffers.push(buffer);
        this.onWritten?.(performance.now() - startedMs);
      },
      async (error: unknown) => this.#fail(await causeOf(error)),
    );
  }

  #fail(error: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure = { error };
    this.#onError(error);
  }

  /** Damage ends the process whoever meets it: what is damaged now is whole again behind the next start. */
  #found(error: unknown): unknown {
    const found = named(error);
    if (found instanceof EngineCorruptError) this.#fail(found);
    return found;
  }

  /** Resolves when everything committed before the call is on disk for good. Rejects when LMDB could not write. */
  async flushed(): Promise<void> {
    // Where a unit is open this writes with its commit: the next one may be open before the wait ends.
    this.#write();
    if (this.#uncommitted) await new Promise<void>((resolve) => this.#commitWaiters.push(resolve));
    await this.#lastWrite;
    if (this.#failure !== undefined) throw this.#failure.error;
    await this.#root.flushed;
  }

  sync(done: () => void): void {
    this.flushed().then(done, (error: unknown) => this.#fail(error));
  }

  sizeBytes(): { readonly total: number; readonly inUse: number } {
    return sizeOf(this.#root, this.#databases);
  }

  /** Writes what is committed, drops a unit that is not, and closes the environment. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    clearTimeout(this.#timer);
    if (!this.#uncommitted && this.#failure === undefined) await this.flushed();
    await this.#lastWrite;
    await this.#root.close();
  }
}
