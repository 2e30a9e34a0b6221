/**
 * Takes records that no kept checkpoint contains out of the engine, in bounded units, oldest first, so that a
 * crash in between never brings a deleted key back.
 */

import { compareBytes, toByteString } from "../base/bytes.ts";
import { type Engine, Table } from "./engine.ts";
import { bytesOf, type LeanBytes } from "./lean-bytes.ts";
import { RECORD_KEY_SIZE_BYTES } from "./record.ts";
import { groupOf, spanOf } from "./record-chunks.ts";

/** Deletions that go to the engine in one unit. */
const REMOVALS_PER_UNIT = 256;
/** Of the quota: half of what the heap has beside it (node/heap-limit.ts). */
const HELD_INDEX_PART = 1 / 8;

/** Garbage of one group of records, or some of it. */
export interface ChunkGarbage {
  readonly group: number;
  /** Keys of the records, one behind the other, for there can be millions. Ascending: neighbours lie on one page. */
  readonly keys: LeanBytes;
}

function countOf(keys: Uint8Array): number {
  return keys.length / RECORD_KEY_SIZE_BYTES;
}

function keyAt(keys: Uint8Array, index: number): Uint8Array {
  return keys.subarray(index * RECORD_KEY_SIZE_BYTES, (index + 1) * RECORD_KEY_SIZE_BYTES);
}

/** Keeps everything in the engine, until it is released or too much waits for that. */
export interface Hold {
  isBroken(): boolean;
  release(): void;
}

export class GarbageRemoval {
  readonly #engine: Engine;
  #queue: ChunkGarbage[] = [];
  #head = 0;
  /** Keys of the first chunk that are removed already. */
  #removed = 0;
  readonly #holds = new Set<Hold>();
  /** What compactions have taken out of the quota since the queue was last worked off. */
  #waitingBytes = 0;
  /** What the queue would take in the index after a start. */
  #indexBytes = 0;
  #isTooMuch = false;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Whether there is something to remove, and nobody for whom it has to stay. */
  get isDue(): boolean {
    return !this.isHeld && !this.isEmpty;
  }

  get isHeld(): boolean {
    return this.#holds.size > 0;
  }

  hold(): Hold {
    const hold: Hold = { isBroken: () => !this.#holds.has(hold), release: () => this.#holds.delete(hold) };
    if (!this.#isTooMuch) this.#holds.add(hold);
    return hold;
  }

  /** A compaction has made so much garbage. Beyond the bound nobody holds it up: no quota counts it, and it fills the disk. */
  expect(sizeBytes: number, waitingMaxBytes: number): void {
    this.#waitingBytes += sizeBytes;
    if (this.#waitingBytes > waitingMaxBytes) this.breakHolds();
  }

  /** Nobody holds up the removal until all that waits is gone. */
  breakHolds(): void {
    if (this.isEmpty) return;
    this.#isTooMuch = true;
    this.#holds.clear();
  }

  get isEmpty(): boolean {
    return this.#head === this.#queue.length;
  }

  /** Garbage of a later checkpoint goes behind that of the one before. */
  add(garbage: readonly ChunkGarbage[], indexBytes: number): void {
    for (const each of garbage) this.#queue.push(each);
    if (garbage.length > 0) this.#indexBytes += indexBytes;
  }

  /** A start takes garbage into the index beside all that is stored: nobody holds up more than the heap has room for. */
  keepStartable(quotaBytes: number, usedBytes: number): void {
    const roomBytes = Math.max(0, quotaBytes - usedBytes) + quotaBytes * HELD_INDEX_PART;
    if (this.#indexBytes > roomBytes) this.breakHolds();
  }

  /** Keys of a chunk that are still to be removed, as byte strings. */
  keysOf(chunk: number): ReadonlySet<string> {
    const group = groupOf(chunk);
    const span = spanOf(chunk);
    const found = new Set<string>();
    for (let i = this.#head; i < this.#queue.length; i++) {
      if (this.#queue[i]!.group !== group) continue;
      const keys = bytesOf(this.#queue[i]!.keys);
      // A large group has much garbage, of which a part has little.
      if (compareBytes(keyAt(keys, countOf(keys) - 1), span.from) < 0) continue;
      if (compareBytes(keyAt(keys, 0), span.to) >= 0) continue;
      for (let k = 0; k < countOf(keys); k++) found.add(toByteString(keyAt(keys, k)));
    }
    return found;
  }

  /** Deletes some records in the open unit, which the caller ends; gives their number. */
  removeSome(): number {
    let count = 0;
    while (count < REMOVALS_PER_UNIT && !this.isEmpty) {
      const keys = bytesOf(this.#queue[this.#head]!.keys);
      const end = Math.min(countOf(keys), this.#removed + REMOVALS_PER_UNIT - count);
      // The engine keeps each until it is written: a view would keep all.
      for (let i = this.#removed; i < end; i++) this.#engine.delete(Table.record, keyAt(keys, i).slice());
      count += end - this.#removed;
      this.#removed = end;
      if (end < countOf(keys)) break;
      this.#removed = 0;
      this.#head++;
    }
    if (this.isEmpty) this.clear();
    return count;
  }

  clear(): void {
    this.#queue = [];
    this.#head = 0;
    this.#removed = 0;
    this.#waitingBytes = 0;
    this.#indexBytes = 0;
    this.#isTooMuch = false;
  }
}
