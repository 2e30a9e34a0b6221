/**
 * What the state costs, for the quota: the bytes of its records, and what each key, version and lease takes of
 * memory, so that no number of small ones ends a process before the quota is reached. It is a function of the logical state alone, so that every
 * replica refuses the same writes: current records count, and those that a later change made history, until
 * compaction passes that change. What is on disk may lag behind.
 */
import { DecodeError, type Reader, type Writer } from "../base/codec.ts";
import type { KeyEntry } from "./key-index.ts";
import { LargeMap } from "./large-map.ts";
import { recordSizeBytes } from "./record.ts";

/** Changes with the way in which sizes are counted: what was kept of another one is counted anew. */
const RECKONING = 3;
/** What a key takes in the index beside its own bytes, also a deleted one until compaction passes it: 70 to 120 B. */
export const KEY_COST_BYTES = 128;
/** What an older version takes there: 20 to 90 B. */
export const VERSION_COST_BYTES = 96;
/** What a lease takes; with the set for its keys, a first key pays the rest (size-book.test.ts). */
export const LEASE_COST_BYTES = 448;

/** The first rules of execution by which the quota has `longKeysBytes`. */
export const LONG_KEYS_RULES = 24;
/** With keys up to this length a 64th of a page stays empty at most. */
const SHORT_KEY_SIZE_MAX_BYTES = 4 * 1024;

/**
 * What a key can take of the heap beside its bytes. V8's pages have 256 KiB and count for its limit as a whole. Long keys leave a part
 * of them empty, and from 64 KiB on one takes twice that for itself (base/bytes.ts).
 */
export function lostBytesOf(key: string): number {
  return key.length > SHORT_KEY_SIZE_MAX_BYTES ? key.length : 0;
}

type SizedVersion = Pick<KeyEntry, "key" | "sizeBytes" | "author">;

const NO_VALUE = new Uint8Array(0);

/**
 * What counts for the author of a key's newest version: also what a deletion will add, which is never refused. Else a party could
 * fill its share and then twice as much, by deleting all of it.
 */
export function shareOf({ key, sizeBytes }: Pick<SizedVersion, "key" | "sizeBytes">): number {
  return sizeBytes + KEY_COST_BYTES + VERSION_COST_BYTES + recordSizeBytes(key, NO_VALUE);
}

export class SizeBook {
  #liveBytes = 0;
  #historyBytes = 0;
  #longKeysBytes = 0;
  /** Bytes that became history at revision `#base + i`, at `#head + i` and before `#end`: for revisions above the last compaction. */
  #historyByRevision = new Float64Array(0);
  /** Whom those bytes count for; where a revision has changed several keys, others may have a part of them. */
  #payers = new Uint32Array(0);
  readonly #otherPayers = new LargeMap<number, Map<number, number>>();
  /** What counts for each author: the versions that it wrote, and their deletions. */
  #byAuthor: number[] = [];
  #head = 0;
  #end = 0;
  #base = 0;

  get totalBytes(): number {
    return this.#liveBytes + this.#historyBytes;
  }

  /** `lostBytesOf` all keys that exist. One that is deleted is in two records, and so counts twice without this. */
  get longKeysBytes(): number {
    return this.#longKeysBytes;
  }

  /** Bytes that count for the member with this number. */
  bytesOf(author: number): number {
    return this.#byAuthor[author] ?? 0;
  }

  #count(author: number, sizeBytes: number): void {
    while (this.#byAuthor.length <= author) this.#byAuthor.push(0);
    this.#byAuthor[author]! += sizeBytes;
  }

  /** Starts over, after a compaction at the given revision. */
  reset(compactRevision: number): void {
    this.#liveBytes = 0;
    this.#historyBytes = 0;
    this.#longKeysBytes = 0;
    this.#historyByRevision = new Float64Array(0);
    this.#payers = new Uint32Array(0);
    this.#otherPayers.clear();
    this.#byAuthor = [];
    this.#head = 0;
    this.#end = 0;
    this.#base = compactRevision + 1;
  }

  /** A record of this author became the newest of a key that exists. */
  addLive(version: SizedVersion): void {
    this.#liveBytes += version.sizeBytes + KEY_COST_BYTES;
    this.#longKeysBytes += lostBytesOf(version.key);
    this.#count(version.author, shareOf(version));
  }

  /**
   * The newest record of a key that exists became an older one at `revision`. It goes on counting for who wrote it: else a party could
   * use up the share of each one that writes over its large values.
   */
  supersede(before: SizedVersion, revision: number): void {
    const { sizeBytes } = before;
    this.#liveBytes -= sizeBytes + KEY_COST_BYTES;
    this.#longKeysBytes -= lostBytesOf(before.key);
    this.#count(before.author, -shareOf(before));
    this.#addHistory(revision, before.author, sizeBytes + VERSION_COST_BYTES);
  }

  /** The record of a deletion at `revision`, and what it deleted where that is known. */
  addDeletion(sizeBytes: number, before: SizedVersion | undefined, revision: number): void {
    this.#addHistory(revision, before?.author ?? 0, sizeBytes + KEY_COST_BYTES);
  }

  /** Bytes that compaction at `revision` or later will free. */
  #addHistory(revision: number, payer: number, sizeBytes: number): void {
    if (revision < this.#base) return;
    if (this.#head + revision - this.#base >= this.#payers.length) this.#moveUp(revision - this.#base + 1);
    const index = this.#head + revision - this.#base;
    const list = this.#historyByRevision;
    this.#end = Math.max(this.#end, index + 1);
    if (list[index] === 0) this.#payers[index] = payer;
    else if (this.#payers[index] !== payer) this.#addOther(revision, payer, sizeBytes);
    list[index]! += sizeBytes;
    this.#historyBytes += sizeBytes;
    this.#count(payer, sizeBytes);
  }

  /** Moves what is in use to the start of new arrays, with room for so many revisions and half as many again. */
  #moveUp(count: number): void {
    const [sizes, payers] = [this.#historyByRevision, this.#payers];
    const capacity = count + (count >>> 1);
    this.#historyByRevision = new Float64Array(capacity);
    this.#historyByRevision.set(sizes.subarray(this.#head, this.#end));
    this.#payers = new Uint32Array(capacity);
    this.#payers.set(payers.subarray(this.#head, this.#end));
    this.#end -= this.#head;
    this.#head = 0;
  }

  /** All of this, for `read`. */
  write(writer: Writer): void {
    writer.u53(this.#liveBytes).u53(this.#historyBytes).u53(this.#base);
    const count = this.#end - this.#head;
    writer.u32(count);
    for (let i = this.#head; i < this.#head + count; i++) {
      writer.u53(this.#historyByRevision[i]!).u32(this.#payers[i]!);
    }
    writer.u32(this.#otherPayers.size);
    for (let revision = this.#base; revision < this.#base + count; revision++) {
      const others = this.#otherPayers.get(revision);
      if (others === undefined) continue;
      writer.u53(revision).list([...others], ([payer, sizeBytes], each) => each.u32(payer).u53(sizeBytes));
    }
    writer.list(this.#byAuthor, (sizeBytes, w) => w.i64(BigInt(sizeBytes)));
    writer.u53(this.#longKeysBytes).u8(RECKONING);
  }

  /** Throws DecodeError. */
  read(reader: Reader): void {
    const [liveBytes, historyBytes, base] = [reader.u53(), reader.u53(), reader.u53()];
    this.reset(base - 1);
    this.#liveBytes = liveBytes;
    this.#historyBytes = historyBytes;
    const count = reader.u32();
    if (count > reader.remaining) throw new DecodeError("more revisions than there are bytes");
    this.#moveUp(count);
    this.#end = count;
    for (let i = 0; i < count; i++) {
      this.#historyByRevision[i] = reader.u53();
      this.#payers[i] = reader.u32();
    }
    const anyCount = reader.remaining;
    reader.list(anyCount, (from) => {
      const revision = from.u53();
      const others = from.list(anyCount, (each): [number, number] => [each.u32(), each.u53()]);
      this.#otherPayers.add(revision, new Map(others));
    });
    this.#byAuthor = reader.list(anyCount, (from) => Number(from.i64()));
    this.#longKeysBytes = reader.u53();
    if (reader.u8() !== RECKONING) throw new DecodeError("sizes that another version has counted");
  }

  #addOther(revision: number, payer: number, sizeBytes: number): void {
    const others = this.#otherPayers.get(revision) ?? new Map<number, number>();
    if (others.size === 0) this.#otherPayers.add(revision, others);
    others.set(payer, (others.get(payer) ?? 0) + sizeBytes);
  }

  compact(revision: number): void {
    if (revision < this.#base) return;
    const list = this.#historyByRevision;
    const end = Math.min(this.#head + revision + 1 - this.#base, this.#end);
    for (let i = this.#head; i < end; i++) {
      this.#historyBytes -= list[i]!;
      this.#count(this.#payers[i]!, -list[i]!);
      if (this.#otherPayers.size > 0) this.#settleOthers(this.#base + i - this.#head, this.#payers[i]!);
    }
    this.#base = revision + 1;
    this.#head = end;
    // Not each time: one batch can hold thousands of compactions, each a revision further.
    if (this.#head * 2 >= this.#end) this.#moveUp(this.#end - this.#head);
  }

  /** Others have paid for a part of what was just taken from `payer`. */
  #settleOthers(revision: number, payer: number): void {
    for (const [other, sizeBytes] of this.#otherPayers.get(revision) ?? []) {
      this.#count(payer, sizeBytes);
      this.#count(other, -sizeBytes);
    }
    this.#otherPayers.delete(revision);
  }
}
