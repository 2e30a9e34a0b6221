/**
 * The index of keys in memory: what is current of each key, where its older versions lie, and which keys a
 * range holds. Values are not in it.
 */
import { DecodeError, type Reader, type Writer } from "../base/codec.ts";
import { KeyBlock } from "./key-block.ts";
import { type NextWanted, OrderedMap } from "./ordered-map.ts";

/** One key with its newest version, as it was when it was read; a deleted key stays until compaction passes it. */
export interface KeyEntry {
  readonly key: string;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Index of the change within its revision; with modRevision it names the record. */
  readonly sub: number;
  readonly version: number;
  readonly lease: bigint;
  /** Number of the member that created the key. */
  readonly owner: number;
  /** Number of the member that made the newest version. */
  readonly author: number;
  readonly tombstone: boolean;
  /** Size of the newest record. */
  readonly sizeBytes: number;
  /** Older versions, oldest first, two numbers each: revision, then 2 * sub + (1 for a tombstone). */
  readonly history: Versions | undefined;
}

/** Many are the start of a buffer outside the heap: V8's arrays end at 2^27 numbers, for which a quota of 10.4 GiB has room. */
export type Versions = number[] | Float64Array;
/** From so many numbers on. */
export const LONG_HISTORY: number = 1 << 16;

/** Names one record: main revision and index of the change in it. */
export interface RecordPosition {
  readonly revision: number;
  readonly sub: number;
}

type Visit = (entry: KeyEntry) => boolean;

/** To compare so many bytes takes no longer than the rest of what is done with a key. */
export const ORDINARY_SIZE_BYTES = 256;

/** As how many ordinary ones a key counts where it is passed or looked up: it is compared with others, which may begin alike. */
export function weightOf(key: string): number {
  return 1 + Math.floor(key.length / ORDINARY_SIZE_BYTES);
}

/**
 * Keys that exist and deleted ones are ordered apart: what a request costs must follow from the keys that exist, the
 * same everywhere, and not from how much of what was deleted this member has cleared away.
 */
export class KeyIndex {
  readonly #live = new OrderedMap<KeyEntry, KeyBlock>(() => new KeyBlock(false));
  readonly #deleted = new OrderedMap<KeyEntry, KeyBlock>(() => new KeyBlock(true));

  /** Keys that exist now. */
  get liveCount(): number {
    return this.#live.size;
  }

  /** The entry of a key that exists. */
  live(key: string): KeyEntry | undefined {
    return this.#live.get(key);
  }

  get(key: string): KeyEntry | undefined {
    return this.#live.get(key) ?? this.#deleted.get(key);
  }

  /** Puts an entry in the place of the one that the key has had, if any. */
  set(entry: KeyEntry, before: KeyEntry | undefined): void {
    if (before !== undefined && before.tombstone !== entry.tombstone) this.remove(before);
    this.#orderOf(entry).set(entry.key, entry);
  }

  #orderOf({ tombstone }: Pick<KeyEntry, "tombstone">): OrderedMap<KeyEntry, KeyBlock> {
    return tombstone ? this.#deleted : this.#live;
  }

  /** Forgets the key with all its versions. */
  remove(entry: KeyEntry): void {
    this.#orderOf(entry).delete(entry.key);
  }

  clear(): void {
    this.#live.clear();
    this.#deleted.clear();
  }

  /** Writes a block of keys at each step. Nothing may change meanwhile. */
  *writeBlocks(writer: Writer): Generator<void, void> {
    for (const order of [this.#live, this.#deleted]) {
      for (const block of order.blocks) {
        for (let at = 0; at < block.size;) {
          at = block.write(writer.boolean(order === this.#deleted), at);
          yield;
        }
      }
    }
  }

  /** Takes the next one of those, of a state at this revision. Throws DecodeError. */
  readBlock(reader: Reader, revision: number): void {
    const tombstone = reader.boolean();
    const block = new KeyBlock(tombstone);
    block.read(reader, revision);
    if (!this.#orderOf({ tombstone }).append(block)) throw new DecodeError("blocks out of order");
  }

  /** Visits the keys that exist with from <= key < to in order until `visit` returns false. */
  scan(from: string, to: string | undefined, visit: Visit): void {
    this.#live.scan(from, to, visit);
  }

  /** The same from a key on, of those that have a lease. */
  scanLeased(from: string, visit: Visit): void {
    this.#live.cursor(from).visitUntil(undefined, visit, (block, at, end) => block.nextWithLease(at, end));
  }

  /** As `scan`, with deleted keys among them. */
  scanAll(from: string, to: string | undefined, visit: Visit): void {
    this.#merge(from, to, visit);
  }

  /** Visits, as `scanAll`, deleted keys and those that have older versions. */
  scanChanged(from: string, visit: Visit): void {
    this.#merge(from, undefined, visit, (block, at, end) => block.nextWithHistory(at, end));
  }

  #merge(from: string, to: string | undefined, visit: Visit, nextWanted?: NextWanted<KeyBlock>): void {
    const live = this.#live.cursor(from);
    for (const at = this.#deleted.cursor(from); ; at.next()) {
      const deleted = at.value;
      const isInside = deleted !== undefined && (to === undefined || deleted.key < to);
      if (!live.visitUntil(isInside ? deleted.key : to, visit, nextWanted) || !isInside || !visit(deleted))
        return;
    }
  }

  /** Number of keys that exist now with from <= key < to. */
  countLive(from: string, to: string | undefined): number {
    return this.#live.countBetween(from, to);
  }

  /** The same with deleted keys among them. */
  countAll(from: string, to: string | undefined): number {
    return this.countLive(from, to) + this.#deleted.countBetween(from, to);
  }
}

/** The older versions of a key whose newest one is no longer that of `entry`. */
export function withOlder({ history, modRevision, sub, tombstone }: KeyEntry): Versions {
  const place = sub * 2 + (tombstone ? 1 : 0);
  if (history === undefined) return [modRevision, place];
  const { length } = history;
  if (length < LONG_HISTORY && Array.isArray(history)) {
    history.push(modRevision, place);
    return history;
  }
  const longer = new Float64Array(withRoom(history), 0, length + 2);
  longer[length] = modRevision;
  longer[length + 1] = place;
  return longer;
}

/** A buffer that begins with these, and has room for one more version. */
function withRoom(history: Versions): ArrayBufferLike {
  if (!Array.isArray(history) && history.buffer.byteLength > history.byteLength) return history.buffer;
  const larger = new Float64Array(2 * Math.ceil(0.75 * history.length));
  larger.set(history);
  return larger.buffer;
}

/** The record that holds the key's value as of `revision`, or undefined when the key did not exist then. */
export function positionAt(entry: KeyEntry, revision: number): RecordPosition | undefined {
  if (entry.modRevision <= revision) {
    return entry.tombstone ? undefined : { revision: entry.modRevision, sub: entry.sub };
  }
  const history = entry.history;
  if (history === undefined) return undefined;
  const index = lastVersionAt(history, revision);
  if (index < 0) return undefined;
  const place = history[index + 1]!;
  return place % 2 === 1 ? undefined : { revision: history[index]!, sub: (place - (place % 2)) / 2 };
}

/** Whether the key existed at `revision`. */
export function existedAt(entry: KeyEntry, revision: number): boolean {
  if (entry.modRevision <= revision) return !entry.tombstone;
  const { history } = entry;
  if (history === undefined) return false;
  const index = lastVersionAt(history, revision);
  return index >= 0 && history[index + 1]! % 2 === 0;
}

/** Index in `history` of the newest version whose revision is not above the given one, or -1. */
export function lastVersionAt(history: Versions, revision: number): number {
  let low = 0;
  let high = history.length / 2;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (history[middle * 2]! <= revision) low = middle + 1;
    else high = middle;
  }
  return low * 2 - 2;
}
