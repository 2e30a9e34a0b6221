/**
 * The member's log as the core sees it: what it has appended, what of that is on disk, and what waits for it. The rules of
 * what must be on disk before what leaves stand where the records are appended.
 */
import { UNDURABLE_SIZE_BYTES_MAX } from "../base/limits.ts";
import type { EffectSink } from "./effects.ts";
import { encodeLogEntry, type LogEntry } from "./log-records.ts";

export class Disk {
  readonly #effects: () => EffectSink;
  readonly #isStateUnwritten: () => boolean;
  nextSequence = 1;
  /** All records up to this one are on disk. */
  durableSequence = 0;
  /** Bytes of each record that is not on disk yet, oldest first, and of all of them. */
  readonly #undurableSizes: number[] = [];
  #undurableSizeBytes = 0;
  readonly #waiting: { readonly sequence: number; readonly action: () => void }[] = [];
  /** First log record of each instance above the last stable checkpoint but one. */
  readonly #firstRecords = new Map<number, number>();

  /** @param effects of the step in progress */
  constructor(effects: () => EffectSink, isStateUnwritten: () => boolean) {
    this.#effects = effects;
    this.#isStateUnwritten = isStateUnwritten;
  }

  /** Appends to the log; with `sync` the host makes it durable soon. Returns the record's sequence. */
  append(entry: LogEntry, sync: boolean): number {
    const sequence = this.nextSequence++;
    const record = encodeLogEntry(entry);
    this.#effects().push({ type: "append", sequence, record, sync });
    this.#undurableSizes.push(record.length);
    this.#undurableSizeBytes += record.length;
    return sequence;
  }

  /**
   * Whether this member takes over no further decision before the disk has caught up: the others go on at their own
   * pace, and what they decide must not pile up here, neither for the log nor for the state.
   */
  get isBehind(): boolean {
    return this.#undurableSizeBytes > UNDURABLE_SIZE_BYTES_MAX || this.#isStateUnwritten();
  }

  /** Runs the action once the record is on disk. */
  whenDurable(sequence: number, action: () => void): void {
    if (sequence <= this.durableSequence) action();
    else this.#waiting.push({ sequence, action });
  }

  /** The host says that all records up to `sequence` are on disk. */
  durable(sequence: number): void {
    if (sequence <= this.durableSequence) return;
    while (this.durableSequence < sequence) {
      this.durableSequence += 1;
      this.#undurableSizeBytes -= this.#undurableSizes.shift() ?? 0;
    }
    while (this.#waiting.length > 0 && this.#waiting[0]!.sequence <= sequence)
      this.#waiting.shift()!.action();
  }

  /** Notes that the record with this sequence concerns the instance. */
  noteRecord(cid: number, sequence: number): void {
    if (!this.#firstRecords.has(cid)) this.#firstRecords.set(cid, sequence);
  }

  /** Forgets the records of instances up to `cid`; returns the first sequence that is still needed. */
  forgetRecords(cid: number): number {
    let needed = this.nextSequence;
    for (const [known, sequence] of this.#firstRecords) {
      if (known <= cid) this.#firstRecords.delete(known);
      else needed = Math.min(needed, sequence);
    }
    return needed;
  }
}
