/**
 * Some hundred neighbouring keys of the index, each with what is current of it, packed into two arrays of bytes. As objects
 * a million keys took 230 MB, and V8 followed each of them whenever it looked for garbage.
 */
import { toByteString } from "../base/bytes.ts";
import { DecodeError, type Reader, type Writer } from "../base/codec.ts";
import type { KeyEntry, Versions } from "./key-index.ts";
import type { Block } from "./ordered-map.ts";
import { readSparse, writeSparse } from "./sparse-list.ts";

const KEYS_MAX = 256;
const SPARE_MIN = 8;
/**
 * Longer keys stay the strings that they are. A packed one is spelled out whenever a range passes it, which counts as the same
 * work whatever its length (work-budget.ts); and who keeps it, as a lease does, has a copy that the quota does not count.
 */
const PACKED_SIZE_MAX_BYTES = 128;
/** So much room for text may be unused beside half of what is used. */
const SPARE_TEXT_BYTES = 2 * SPARE_MIN * PACKED_SIZE_MAX_BYTES;

/** Bytes of an entry beside the text of its key: three numbers, a lease, and six short numbers. */
const ENTRY_SIZE_BYTES = 56;
/** Where these stand in an entry, counted in numbers of their size. */
const Long = { createRevision: 0, modRevision: 1, version: 2, lease: 3, count: 7 } as const;
const Short = {
  lease: 6,
  sub: 8,
  sizeBytes: 9,
  owner: 10,
  author: 11,
  start: 12,
  length: 13,
  count: 14,
} as const;

/** So many bytes at the end of a key tell it from its neighbours. */
const HASHED_SIZE_BYTES = 64;

/** What is written as one block ends behind so many bytes of long keys and older versions. */
const WRITTEN_APART_BYTES = 1 << 18;

/** The same number. V8 takes all from a Float64Array for fractions, and keeps those in a box of their own in each object. */
function asInteger(value: number): number {
  return value <= 0x7fffffff ? value | 0 : value;
}

function hashOf(key: string): number {
  let hash = key.length;
  for (let i = Math.max(0, key.length - HASHED_SIZE_BYTES); i < key.length; i++) {
    hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  }
  return (hash ^ (hash >>> 16)) & 0xffff;
}

/** The same of a key that is packed. */
function hashOfText(text: Uint8Array, start: number, end: number): number {
  let hash = end - start;
  for (let i = Math.max(start, end - HASHED_SIZE_BYTES); i < end; i++)
    hash = Math.imul(hash ^ text[i]!, 0x01000193);
  return (hash ^ (hash >>> 16)) & 0xffff;
}

export class KeyBlock implements Block<KeyEntry> {
  /** All keys of a block exist, or all are deleted. */
  readonly #areDeleted: boolean;
  #size = 0;
  // Three views of the same bytes.
  #long = new Float64Array(0);
  #leases = new BigInt64Array(0);
  #short = new Uint32Array(0);
  /** One number for each key: they lie side by side, so that a key is found without looking at the others. */
  #hashes = new Uint16Array(0);
  /** Keys in the order in which they came, with those removed since. */
  #text = new Uint8Array(0);
  #textEnd = 0;
  /** Of the text, what belongs to keys that are there. */
  #usedBytes = 0;
  /** Older versions of each key; undefined while no key has any. */
  #histories: (Versions | undefined)[] | undefined;
  /** Keys that are too long to have text, each at its place; undefined until there is one. */
  #unpacked: (string | undefined)[] | undefined;

  constructor(areDeleted: boolean) {
    this.#areDeleted = areDeleted;
  }

  get size(): number {
    return this.#size;
  }

  get isFull(): boolean {
    return this.#size >= KEYS_MAX;
  }

  /** Memory of its arrays. */
  get heldBytes(): number {
    return this.#long.byteLength + this.#hashes.byteLength + this.#text.byteLength;
  }

  /** The first key in [from, end) that has older versions, or `end`. A compaction passes a million others in one step. */
  nextWithHistory(from: number, end: number): number {
    const histories = this.#histories;
    if (histories === undefined) return end;
    let at = from;
    while (at < end && histories[at] === undefined) at++;
    return at;
  }

  /** The same of those that have a lease. */
  nextWithLease(from: number, end: number): number {
    let at = from;
    while (at < end && !this.#hasLease(at)) at++;
    return at;
  }

  #hasLease(at: number): boolean {
    const lease = at * Short.count + Short.lease;
    return (this.#short[lease]! | this.#short[lease + 1]!) !== 0;
  }

  keyAt(at: number): string {
    const unpacked = this.#unpacked?.[at];
    if (unpacked !== undefined) return unpacked;
    const start = this.#short[at * Short.count + Short.start]!;
    return toByteString(this.#text, start, start + this.#short[at * Short.count + Short.length]!);
  }

  valueAt(at: number, key: string = this.keyAt(at)): KeyEntry {
    const long = at * Long.count;
    const short = at * Short.count;
    return {
      key: this.#unpacked?.[at] ?? key,
      createRevision: asInteger(this.#long[long + Long.createRevision]!),
      modRevision: asInteger(this.#long[long + Long.modRevision]!),
      sub: this.#short[short + Short.sub]!,
      version: asInteger(this.#long[long + Long.version]!),
      lease: this.#hasLease(at) ? this.#leases[long + Long.lease]! : 0n,
      owner: this.#short[short + Short.owner]!,
      author: this.#short[short + Short.author]!,
      tombstone: this.#areDeleted,
      sizeBytes: this.#short[short + Short.sizeBytes]!,
      history: this.#histories?.[at],
    };
  }

  find(key: string): number {
    const hash = hashOf(key);
    const hashes = this.#hashes;
    let at = 0;
    while (at < this.#size && hashes[at] !== hash) at++;
    if (at === this.#size) return -1;
    if (this.#isAt(key, at)) return at;
    // Whoever chooses keys with one hash has them found by their order.
    at = this.lowerBound(key, at);
    return at < this.#size && this.#isAt(key, at) ? at : -1;
  }

  #isAt(key: string, at: number): boolean {
    const unpacked = this.#unpacked?.[at];
    if (unpacked !== undefined) return unpacked === key;
    if (this.#short[at * Short.count + Short.length] !== key.length) return false;
    const start = this.#short[at * Short.count + Short.start]!;
    for (let i = 0; i < key.length; i++) if (this.#text[start + i] !== key.charCodeAt(i)) return false;
    return true;
  }

  lowerBound(key: string, from = 0): number {
    let low = from;
    let high = this.#size;
    // Most new keys come behind all others.
    if (high > low && this.#compare(high - 1, key, 0) < 0) return high;
    // What lies between two keys begins as both do.
    let [lowShared, highShared] = [0, 0];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const order = this.#compare(middle, key, Math.min(lowShared, highShared));
      if (order < 0) {
        low = middle + 1;
        lowShared = ~order;
      } else {
        high = middle;
        highShared = order;
      }
    }
    return low;
  }

  /**
   * How many bytes the key and the one there have in common, which are so many at least; the complement of that where the one
   * there is below. Of an unpacked one no more are counted.
   */
  #compare(at: number, key: string, shared: number): number {
    const unpacked = this.#unpacked?.[at];
    if (unpacked !== undefined) return unpacked < key ? ~shared : shared;
    const text = this.#text;
    const start = this.#short[at * Short.count + Short.start]!;
    const length = this.#short[at * Short.count + Short.length]!;
    const common = Math.min(length, key.length);
    let i = shared;
    while (i < common && text[start + i] === key.charCodeAt(i)) i++;
    const isBelow = i < common ? text[start + i]! < key.charCodeAt(i) : length < key.length;
    return isBelow ? ~i : i;
  }

  insert(at: number, key: string, entry: KeyEntry): void {
    if ((this.#size + 1) * Short.count > this.#short.length) {
      this.#setCapacity(this.#size + this.#spareCount);
    }
    const isPacked = key.length <= PACKED_SIZE_MAX_BYTES;
    if (!isPacked) this.#unpacked ??= new Array<string | undefined>(this.#size).fill(undefined);
    this.#unpacked?.splice(at, 0, isPacked ? undefined : key);
    const length = isPacked ? key.length : 0;
    if (this.#textEnd + length > this.#text.length) this.#makeRoom(length);
    if (at < this.#size) {
      this.#long.copyWithin((at + 1) * Long.count, at * Long.count, this.#size * Long.count);
      this.#hashes.copyWithin(at + 1, at, this.#size);
      this.#histories?.splice(at, 0, undefined);
    }
    const start = this.#textEnd;
    for (let i = 0; i < length; i++) this.#text[start + i] = key.charCodeAt(i);
    this.#textEnd += length;
    this.#usedBytes += length;
    this.#short[at * Short.count + Short.start] = start;
    this.#short[at * Short.count + Short.length] = length;
    this.#size++;
    this.#hashes[at] = hashOf(key);
    this.replace(at, entry);
  }

  replace(at: number, entry: KeyEntry): void {
    const long = at * Long.count;
    const short = at * Short.count;
    this.#long[long + Long.createRevision] = entry.createRevision;
    this.#long[long + Long.modRevision] = entry.modRevision;
    this.#long[long + Long.version] = entry.version;
    this.#leases[long + Long.lease] = entry.lease;
    this.#short[short + Short.sub] = entry.sub;
    this.#short[short + Short.sizeBytes] = entry.sizeBytes;
    this.#short[short + Short.owner] = entry.owner;
    this.#short[short + Short.author] = entry.author;
    this.setHistory(at, entry.history);
  }

  setHistory(at: number, history: Versions | undefined): void {
    if (this.#histories !== undefined) this.#histories[at] = history;
    else if (history !== undefined) {
      this.#histories = new Array<Versions | undefined>(this.#size).fill(undefined);
      this.#histories[at] = history;
    }
  }

  remove(at: number): void {
    this.#usedBytes -= this.#short[at * Short.count + Short.length]!;
    this.#long.copyWithin(at * Long.count, (at + 1) * Long.count, this.#size * Long.count);
    this.#hashes.copyWithin(at, at + 1, this.#size);
    this.#histories?.splice(at, 1);
    this.#unpacked?.splice(at, 1);
    this.#size--;
    // What is left does not hold the memory of what is gone.
    if (this.#size >= SPARE_MIN && this.#size * 2 * Short.count <= this.#short.length) {
      this.#setCapacity(this.#size + this.#spareCount);
    }
    if (this.#text.length > 1.5 * this.#usedBytes + SPARE_TEXT_BYTES) this.#makeRoom(0);
  }

  split(): KeyBlock {
    const half = this.#size >>> 1;
    const right = new KeyBlock(this.#areDeleted);
    right.#long = this.#long.subarray(half * Long.count);
    right.#hashes = this.#hashes.subarray(half);
    right.#size = this.#size - half;
    right.#setCapacity(right.#size + right.#spareCount);
    right.#text = this.#text;
    right.#textEnd = this.#textEnd;
    right.#histories = this.#histories?.splice(half);
    right.#unpacked = this.#unpacked?.splice(half);
    this.#size = half;
    this.#setCapacity(half + this.#spareCount);
    for (const block of [this, right]) {
      block.#usedBytes = block.#countText();
      block.#makeRoom(0);
    }
    return right;
  }

  /** For how many more keys there is to be room. */
  get #spareCount(): number {
    return Math.min(KEYS_MAX - this.#size, Math.max(this.#size >>> 2, SPARE_MIN));
  }

  #setCapacity(count: number): void {
    // One buffer: to get one takes longer than to fill it.
    const bytes = new ArrayBuffer(count * (ENTRY_SIZE_BYTES + Uint16Array.BYTES_PER_ELEMENT));
    const long = new Float64Array(bytes, 0, count * Long.count);
    long.set(this.#long.subarray(0, this.#size * Long.count));
    this.#long = long;
    this.#leases = new BigInt64Array(bytes, 0, count * Long.count);
    this.#short = new Uint32Array(bytes, 0, count * Short.count);
    const hashes = new Uint16Array(bytes, count * ENTRY_SIZE_BYTES);
    hashes.set(this.#hashes.subarray(0, this.#size));
    this.#hashes = hashes;
  }

  #countText(): number {
    let sizeBytes = 0;
    for (let at = 0; at < this.#size; at++) sizeBytes += this.#short[at * Short.count + Short.length]!;
    return sizeBytes;
  }

  /** Makes room for so much more text, and for as many keys like those that are there as may come. */
  #makeRoom(moreBytes: number): void {
    const spareBytes = Math.ceil((this.#usedBytes / Math.max(1, this.#size)) * this.#spareCount);
    const text = new Uint8Array(this.#usedBytes + moreBytes + spareBytes);
    if (this.#usedBytes === this.#textEnd) text.set(this.#text.subarray(0, this.#textEnd));
    else this.#pack(text);
    this.#text = text;
    this.#textEnd = this.#usedBytes;
  }

  /** Copies the text of the keys that are there, one behind the other. */
  #pack(text: Uint8Array): void {
    let end = 0;
    for (let at = 0; at < this.#size; at++) {
      const short = at * Short.count;
      const start = this.#short[short + Short.start]!;
      const length = this.#short[short + Short.length]!;
      text.set(this.#text.subarray(start, start + length), end);
      this.#short[short + Short.start] = end;
      end += length;
    }
  }

  /** Writes entries from a place on as they lie, in this machine's byte order; gives the place of the first that is left. */
  write(writer: Writer, from: number): number {
    let to = from;
    for (let apartBytes = 0; to < this.#size && apartBytes < WRITTEN_APART_BYTES; to++) {
      apartBytes += (this.#unpacked?.[to]?.length ?? 0) + 8 * (this.#histories?.[to]?.length ?? 0);
    }
    const entries = this.#short.slice(from * Short.count, to * Short.count);
    for (let at = Short.start; at < entries.length; at += Short.count) entries[at] = 0;
    writer.bytes(new Uint8Array(entries.buffer));
    for (let at = from; at < to; at++) {
      const start = this.#short[at * Short.count + Short.start]!;
      writer.raw(this.#text.subarray(start, start + this.#short[at * Short.count + Short.length]!));
    }
    writeSparse(writer, this.#unpacked?.slice(from, to), (key) => writer.byteString(key));
    writeSparse(writer, this.#histories?.slice(from, to), (all) => writer.list(all, (n) => writer.u53(n)));
    return to;
  }

  /** Fills an empty block with what `write` wrote. Throws DecodeError, also for keys out of order or of a later revision. */
  read(reader: Reader, revisionMax: number): void {
    const entries = reader.bytes(KEYS_MAX * ENTRY_SIZE_BYTES);
    const size = entries.length / ENTRY_SIZE_BYTES;
    if (size === 0 || !Number.isInteger(size)) throw new DecodeError("a block without whole entries");
    this.#setCapacity(size);
    this.#size = size;
    new Uint8Array(this.#long.buffer).set(entries);
    this.#text = new Uint8Array(reader.raw(this.#countText()));
    this.#textEnd = this.#usedBytes = this.#text.length;
    this.#unpacked = readSparse(reader, size, () => reader.byteString());
    this.#histories = readSparse(reader, size, () => reader.list(reader.remaining, () => reader.u53()));
    for (let at = 0, start = 0; at < size; at++) {
      const end = start + this.#short[at * Short.count + Short.length]!;
      const unpacked = this.#unpacked?.[at];
      this.#short[at * Short.count + Short.start] = start;
      this.#hashes[at] = unpacked === undefined ? hashOfText(this.#text, start, end) : hashOf(unpacked);
      if (at > 0 && !this.#ascends(at, start, end)) throw new DecodeError("keys out of order");
      if (!this.#hasNumbers(at, revisionMax)) throw new DecodeError("an entry that no record has made");
      start = end;
    }
  }

  /** Whether the key is above the one before it, whose text ends where its own starts. */
  #ascends(at: number, start: number, end: number): boolean {
    if (this.#unpacked !== undefined) return this.keyAt(at - 1) < this.keyAt(at);
    const text = this.#text;
    let before = this.#short[(at - 1) * Short.count + Short.start]!;
    let own = start;
    for (; before < start && own < end && text[before] === text[own]; before++) own++;
    return own < end && (before === start || text[before]! < text[own]!);
  }

  #hasNumbers(at: number, revisionMax: number): boolean {
    for (let i = at * Long.count; i <= at * Long.count + Long.version; i++) {
      if (!Number.isSafeInteger(this.#long[i]) || this.#long[i]! < 0) return false;
    }
    if (this.#histories?.[at]?.some((number, i) => i % 2 === 0 && number > revisionMax)) return false;
    // The check of the state would take a later one for the work of an execution.
    return this.#long[at * Long.count + Long.modRevision]! <= revisionMax;
  }
}
