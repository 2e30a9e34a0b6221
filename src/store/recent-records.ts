/**
 * The newest records, kept in memory up to a number of bytes: watchers and reads of what was just written
 * are served from here without touching the engine. Whole revisions come and go.
 *
 * Only where each lies is kept, and no object until a watcher asks: V8 copies every young object that lives for a second twice,
 * and for these that took longer than to execute their puts.
 */
import { decodeRecord, type PreviousSource, type StoredRecord } from "./record.ts";

const GONE = new ArrayBuffer(0);
/** So many records have gone before the others move up. */
const PASSED_MIN = 1024;
/** Watchers that keep up ask for a revision within so many of each other. As events it takes several times its bytes. */
const DECODED_MAX = 256;

interface Decoded {
  readonly revision: number;
  readonly events: readonly StoredRecord[];
}

export class RecentRecords {
  readonly #sizeMaxBytes: number;
  /** Of each record, in order. */
  #buffers: ArrayBufferLike[] = [];
  #offsets: number[] = [];
  #lengths: number[] = [];
  /** Where among them revision `#first + i` begins, at `#head + i`; behind the last one, where the next will. */
  #starts: number[] = [0];
  /** Revisions that were asked for lately, each at its number modulo the length. */
  readonly #decoded = new Array<Decoded | undefined>(DECODED_MAX).fill(undefined);
  #head = 0;
  #first = 0;
  #sizeBytes = 0;

  /** Keeps at most `sizeMaxBytes` of record bytes. */
  constructor(sizeMaxBytes: number) {
    this.#sizeMaxBytes = sizeMaxBytes;
  }

  get #count(): number {
    return this.#starts.length - 1 - this.#head;
  }

  /** The oldest revision that is here; every later one is here too. Infinity when none is. */
  get firstRevision(): number {
    return this.#count > 0 ? this.#first : Number.POSITIVE_INFINITY;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Adds the records of the revision that follows the newest one here. Their bytes must not change any more. */
  append(revision: number, records: readonly Uint8Array[]): void {
    if (this.#count === 0) this.#first = revision;
    for (const { buffer, byteOffset, length } of records) {
      this.#buffers.push(buffer);
      this.#offsets.push(byteOffset);
      this.#lengths.push(length);
      this.#sizeBytes += length;
    }
    this.#starts.push(this.#buffers.length);
    while (this.#sizeBytes > this.#sizeMaxBytes) this.#dropOldest();
  }

  #dropOldest(): void {
    const end = this.#starts[this.#head + 1]!;
    for (let at = this.#starts[this.#head]!; at < end; at++) {
      this.#sizeBytes -= this.#lengths[at]!;
      this.#buffers[at] = GONE;
    }
    const slot = this.#first % DECODED_MAX;
    if (this.#decoded[slot]?.revision === this.#first) this.#decoded[slot] = undefined;
    this.#head++;
    this.#first++;
    if (end < PASSED_MIN || end * 2 < this.#buffers.length) return;
    this.#buffers = this.#buffers.slice(end);
    this.#offsets = this.#offsets.slice(end);
    this.#lengths = this.#lengths.slice(end);
    // Not by `map`: on a long array V8 throws the compiled code of `append` away for it, every time.
    const starts = (this.#starts = this.#starts.slice(this.#head));
    for (let i = 0; i < starts.length; i++) starts[i]! -= end;
    this.#head = 0;
  }

  /** Its place in `#starts`, or -1. */
  #placeOf(revision: number): number {
    const index = revision - this.#first;
    return index >= 0 && index < this.#count ? this.#head + index : -1;
  }

  #view(at: number): Uint8Array {
    return new Uint8Array(this.#buffers[at]!, this.#offsets[at], this.#lengths[at]);
  }

  /** Views of all records of one revision in order, or undefined when it is not here. */
  recordsOf(revision: number): Uint8Array[] | undefined {
    const place = this.#placeOf(revision);
    if (place < 0) return undefined;
    const records: Uint8Array[] = [];
    for (let at = this.#starts[place]!; at < this.#starts[place + 1]!; at++) records.push(this.#view(at));
    return records;
  }

  /** The same as events. Decoded once for all who ask: that takes as long as the keys are, and any number of clients may watch. */
  eventsOf(revision: number, source: PreviousSource): readonly StoredRecord[] | undefined {
    const slot = revision % DECODED_MAX;
    const known = this.#decoded[slot];
    if (known?.revision === revision) return known.events;
    const events = this.recordsOf(revision)?.map((bytes) => decodeRecord(bytes, source));
    if (events !== undefined) this.#decoded[slot] = { revision, events };
    return events;
  }

  /** A view of one record, or undefined when it is not here. */
  get(revision: number, sub: number): Uint8Array | undefined {
    const place = this.#placeOf(revision);
    if (place < 0) return undefined;
    const at = this.#starts[place]! + sub;
    return at < this.#starts[place + 1]! ? this.#view(at) : undefined;
  }

  clear(): void {
    this.#buffers = [];
    this.#offsets = [];
    this.#lengths = [];
    this.#starts = [0];
    this.#decoded.fill(undefined);
    this.#head = 0;
    this.#sizeBytes = 0;
  }
}
