/**
 * The simulated write-ahead log of one member: what is appended becomes durable only with a sync that takes
 * its time, a crash loses what was not synced, and the medium may damage what was.
 */

import { assert } from "../../src/base/assert.ts";
import { RECORD_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import type { Prng } from "../../src/base/prng.ts";
import { Slab } from "../../src/base/slab.ts";
import type { LogReader } from "../../src/consensus/past-bodies.ts";
import type { LogRecord, LogRecovery } from "../../src/replica/contract.ts";
import { logarithmic } from "./logarithmic.ts";
import type { Scheduler } from "./scheduler.ts";

export interface DiskOptions {
  readonly syncMinMs: number;
  /** Mean of what comes on top (exponential). */
  readonly syncMeanMs: number;
  /** Probability that a sync takes as long as `stallMs`. */
  readonly stallChance: number;
  readonly stallMs: number;
  /** Mean time between two flushes of the engine. */
  readonly flushMeanMs: number;
  /** What it takes to put a transferred state in place: those of simulations are small, and real ones take up to minutes. */
  readonly installMs?: number;
}

/** The disks of one seed. */
export function drawDisk(prng: Prng): DiskOptions {
  return {
    syncMinMs: logarithmic(prng, 0.05, 2),
    syncMeanMs: logarithmic(prng, 0.05, 10),
    stallChance: prng.chance(0.7) ? 0 : logarithmic(prng, 0.001, 0.05),
    stallMs: logarithmic(prng, 50, 2_000),
    flushMeanMs: logarithmic(prng, 20, 5_000),
    installMs: prng.chance(0.6) ? 0 : logarithmic(prng, 50, 3_000),
  };
}

/** For `MemoryEngine.lags`: whoever asks is kept waiting for so long, each time anew. */
export function lagging(scheduler: Scheduler, durationMs: number): () => boolean {
  let untilMs: number | undefined;
  return () => {
    untilMs ??= scheduler.nowMs + durationMs;
    if (scheduler.nowMs >= untilMs) untilMs = undefined;
    return untilMs !== undefined;
  };
}

/** Damage that is found when the log is opened next. */
export type DiskDamage =
  /** Bits flipped among the last records: they are cut, and may have been acknowledged as durable. */
  | "tail"
  /** Bits flipped before the last records: the log refuses to open, the member stays down. */
  | "middle"
  /** The log is gone. */
  | "wiped"
  /** An earlier copy of the disk was put back: nothing in it says so. */
  | "older";

/** As the real log refuses: cutting at the damage would forget promises that later records prove were made. */
export class LogDamagedError extends Error {
  override name = "LogDamagedError";
}

const slab = new Slab();

function copyOf(record: Uint8Array): Uint8Array {
  const copy = slab.allocate(record.length);
  copy.set(record);
  return copy;
}

export class SimulatedLog implements LogReader {
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #options: DiskOptions;
  readonly #onDurable: (sequence: number) => void;
  #records: LogRecord[] = [];
  #nextSequence = 1;
  #durableSequence = 0;
  #neededFrom = 0;
  /** Highest record that asks for a sync; the host is told once it is durable. */
  #wantedSequence = 0;
  #syncing = false;
  /** Grows with every crash: syncs begun before it end in nothing. */
  #generation = 0;
  #damage: DiskDamage | undefined;
  #saved: { readonly records: readonly LogRecord[]; readonly nextSequence: number } | undefined;
  /** No sync ends before this time. */
  #stalledUntilMs = 0;
  #stateHangsUntilMs = 0;
  /** Ends the sync that waits for that time. */
  #wake: (() => void) | undefined;
  #calm = false;
  /** What the log says of itself until a first record is on disk, however often it is opened before. */
  #mark: "fresh" | "uncertain" | "lost" | undefined = "fresh";

  constructor(scheduler: Scheduler, prng: Prng, options: DiskOptions, onDurable: (sequence: number) => void) {
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#options = options;
    this.#onDurable = onDurable;
  }

  get durableSequence(): number {
    return this.#durableSequence;
  }

  get firstSequence(): number {
    return this.#records[0]?.sequence ?? this.#nextSequence;
  }

  read(sequence: number): Uint8Array | undefined {
    assert(sequence <= this.#durableSequence, `record ${sequence} is read before it is on disk`);
    return this.#records[sequence - this.firstSequence]?.record;
  }

  get size(): number {
    return this.#records.length;
  }

  /** Bytes of all records that were not cut away yet. */
  get sizeBytes(): number {
    return this.#sizeBytesFrom(0);
  }

  /** Bytes that the member has not given up: the rest goes with the engine's next flush or, after a crash, the next cut. */
  get neededSizeBytes(): number {
    return this.#sizeBytesFrom(this.#neededFrom);
  }

  giveUp(before: number): void {
    this.#neededFrom = Math.max(this.#neededFrom, before);
  }

  #sizeBytesFrom(first: number): number {
    return this.#records.reduce(
      (sum, { sequence, record }) => sum + (sequence < first ? 0 : record.length),
      0,
    );
  }

  append(sequence: number, record: Uint8Array, sync: boolean): void {
    assert(sequence === this.#nextSequence, `record ${sequence} appended, ${this.#nextSequence} is next`);
    assert(
      record.length <= RECORD_SIZE_BYTES_MAX,
      `record of ${record.length} bytes fits no segment of a log`,
    );
    this.#records.push({ sequence, record: copyOf(record) });
    this.#nextSequence++;
    if (!sync) return;
    this.#wantedSequence = sequence;
    if (!this.#syncing) this.#sync();
  }

  /** One sync at a time, for all that was appended when it begins. */
  #sync(): void {
    this.#syncing = true;
    const upTo = this.#nextSequence - 1;
    const generation = this.#generation;
    let isDone = false;
    const done = () => {
      if (isDone || generation !== this.#generation) return;
      if (this.#scheduler.nowMs < this.#stalledUntilMs) {
        this.#scheduler.at(this.#stalledUntilMs, done);
        this.#wake = done;
        return;
      }
      isDone = true;
      this.#wake = undefined;
      this.#syncing = false;
      this.#durableSequence = Math.max(this.#durableSequence, upTo);
      this.#mark = undefined;
      // The next sync begins before the host learns of this one, as with a thread that only syncs.
      if (this.#wantedSequence > upTo) this.#sync();
      this.#onDurable(upTo);
    };
    const uniform = (this.#prng.u32() + 1) / 0x1_0000_0001;
    const delayMs = this.#options.syncMinMs - Math.log(uniform) * this.#options.syncMeanMs;
    const stalls = this.#prng.chance(this.#options.stallChance) && !this.#calm;
    if (stalls) this.#wake = done;
    if (stalls && upTo % 2 === 0) this.#stateHangsUntilMs = this.#scheduler.nowMs + 2 * this.#options.stallMs;
    this.#scheduler.after(stalls ? delayMs + this.#options.stallMs : delayMs, done);
  }

  /** Every other stall fills the engine on the same disk, and for twice as long. */
  get holdsUpState(): boolean {
    return !this.#calm && this.#scheduler.nowMs < this.#stateHangsUntilMs;
  }

  /** The disk hangs until then, or until the process dies. */
  stall(untilMs: number): void {
    this.#stalledUntilMs = untilMs;
  }

  /** No more stalls, and a disk that hangs goes on. */
  calm(): void {
    this.#calm = true;
    this.#stalledUntilMs = 0;
    if (this.#wake !== undefined) this.#scheduler.after(0, this.#wake);
  }

  /** Drops records below `before`. The caller has flushed the engine. */
  truncate(before: number): void {
    let keep = 0;
    while (keep < this.#records.length && this.#records[keep]!.sequence < before) keep++;
    if (keep > 0) this.#records = this.#records.slice(keep);
  }

  /** The process dies: of what was not synced, some first part may have reached the disk all the same. */
  crash(): void {
    this.#generation++;
    this.#syncing = false;
    this.#stalledUntilMs = 0;
    const unsynced = this.#nextSequence - 1 - this.#durableSequence;
    const survivors = this.#prng.chance(0.5) ? 0 : this.#prng.between(0, unsynced);
    this.#cutAfter(this.#durableSequence + survivors);
    // Whatever is found at the next start has been read from the disk, and opening it syncs it.
    this.#durableSequence = this.#nextSequence - 1;
    this.#wantedSequence = 0;
  }

  /** Keeps a copy of what is on the disk now. */
  save(): void {
    const records = this.#records.filter(({ sequence }) => sequence <= this.#durableSequence);
    this.#saved = { records, nextSequence: this.#durableSequence + 1 };
  }

  /** Plans damage to the log of a member that is down. */
  damage(damage: DiskDamage): void {
    this.#damage = damage;
    this.#neededFrom = 0;
  }

  /** @throws LogDamagedError when records before the last ones do not match their checksums. */
  open(): LogRecovery {
    const damage = this.#damage;
    this.#damage = undefined;
    if (damage === "middle" && this.#records.length > 0) {
      this.#damage = damage;
      throw new LogDamagedError("a record before the end of the log does not match its checksum");
    }
    if (damage === "wiped") {
      this.#records = [];
      this.#nextSequence = 1;
      this.#durableSequence = 0;
      this.#mark = "lost";
    } else if (damage === "older" && this.#saved !== undefined) {
      this.#records = [...this.#saved.records];
      this.#nextSequence = this.#saved.nextSequence;
      this.#durableSequence = this.#nextSequence - 1;
    } else if (damage === "tail" && this.#records.length > 0) {
      this.#cutAfter(this.#nextSequence - 1 - this.#prng.between(0, Math.min(8, this.#records.length - 1)));
      this.#durableSequence = this.#nextSequence - 1;
      if (this.#mark === undefined) this.#mark = "uncertain";
    }
    const records = this.#records.map(({ sequence, record }) => ({ sequence, record: copyOf(record) }));
    return { records, nextSequence: this.#nextSequence, state: this.#mark ?? "clean" };
  }

  #cutAfter(last: number): void {
    while (this.#records.length > 0 && this.#records[this.#records.length - 1]!.sequence > last) {
      this.#records.pop();
    }
    this.#nextSequence = last + 1;
  }
}
