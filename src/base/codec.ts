/**
 * The canonical codec: bytes that are hashed, signed, logged or sent between members have exactly one
 * encoding. Layouts are fixed, integers big-endian, lengths explicit; a reader refuses what is short, too
 * long, out of bounds or followed by anything.
 */
import { readU32, readU53, toByteString, writeU32 } from "./bytes.ts";
import { Slab } from "./slab.ts";

/** Bytes from outside that are not an encoding of what was expected. Counted and dropped, never fatal. */
export class DecodeError extends Error {
  override name = "DecodeError";
}

/** What `decode` reads; undefined where the bytes are of another kind. */
export function readIf<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T | undefined {
  try {
    return decode(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

const MAX_SAFE_HIGH = 0x1fffff;

/** A slab lives as long as the last array in it: what is kept for long has to be `unshared`. */
const shortLived = new Slab();

/** Appends fields to a growing buffer. `finish` gives the bytes and leaves the writer empty. */
export class Writer {
  // Integers are written byte by byte: a DataView would give each small array memory outside of V8's heap.
  #bytes: Uint8Array;
  #length = 0;

  constructor(initialSizeBytes = 256) {
    this.#bytes = new Uint8Array(initialSizeBytes);
  }

  get length(): number {
    return this.#length;
  }

  #reserve(size: number): number {
    const at = this.#length;
    const needed = at + size;
    if (needed > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(needed, this.#bytes.length * 2));
      grown.set(this.#bytes.subarray(0, at));
      this.#bytes = grown;
    }
    this.#length = needed;
    return at;
  }

  u8(value: number): this {
    const at = this.#reserve(1);
    this.#bytes[at] = value;
    return this;
  }

  u16(value: number): this {
    const at = this.#reserve(2);
    const bytes = this.#bytes;
    bytes[at] = value >>> 8;
    bytes[at + 1] = value;
    return this;
  }

  u32(value: number): this {
    const at = this.#reserve(4);
    writeU32(this.#bytes, at, value);
    return this;
  }

  /** A non-negative safe integer (0 to 2^53-1) in eight bytes. */
  u53(value: number): this {
    return this.#two(Math.floor(value / 0x100000000), value);
  }

  i64(value: bigint): this {
    const number = Number(value);
    // Nearly always, and arithmetic with BigInts is slow.
    if (Number.isSafeInteger(number)) return this.#two(Math.floor(number / 0x100000000), number);
    return this.#two(Number(BigInt.asUintN(32, value >> 32n)), Number(BigInt.asUintN(32, value)));
  }

  #two(high: number, low: number): this {
    const at = this.#reserve(8);
    writeU32(this.#bytes, at, high);
    writeU32(this.#bytes, at + 4, low);
    return this;
  }

  boolean(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  /** Bytes of a length that both sides know. */
  raw(bytes: Uint8Array): this {
    const at = this.#reserve(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  /** Bytes behind their length in four bytes. */
  bytes(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes);
  }

  /** A byte string behind its length in four bytes. */
  byteString(text: string): this {
    this.u32(text.length);
    const at = this.#reserve(text.length);
    const bytes = this.#bytes;
    for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
    return this;
  }

  /** A count followed by that many items. */
  list<T>(items: ArrayLike<T> & Iterable<T>, write: (item: T, writer: this) => void): this {
    this.u32(items.length);
    for (const item of items) write(item, this);
    return this;
  }

  /** The bytes written so far as a view, good until this writer is used again; leaves the writer empty. */
  view(): Uint8Array {
    const written = this.#bytes.subarray(0, this.#length);
    this.#length = 0;
    return written;
  }

  /**
   * The bytes written so far, for a short life (a message, a log record): they may share their array with
   * others, which lives as long as the last of them.
   */
  finishShared(): Uint8Array {
    return this.finishIn(shortLived);
  }

  /** The bytes written so far, in an array of this slab. */
  finishIn(slab: Slab): Uint8Array {
    const done = slab.allocate(this.#length);
    done.set(this.view());
    return done;
  }

  /** The bytes written so far, in an array of their own. */
  finish(): Uint8Array {
    const done = this.#bytes.slice(0, this.#length);
    this.#length = 0;
    return done;
  }
}

/** Takes fields from bytes in the order in which they were written; every method throws DecodeError. */
export class Reader {
  // Integers are read byte by byte: a DataView costs more to make than a message has integers.
  readonly #bytes: Uint8Array;
  #at: number;
  readonly #end: number;

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    // Never a subclass: Node's Buffer makes `slice` a view, which would keep whole network buffers alive.
    this.#bytes =
      bytes.constructor === Uint8Array ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#at = start;
    this.#end = end;
  }

  get position(): number {
    return this.#at;
  }

  get remaining(): number {
    return this.#end - this.#at;
  }

  #take(size: number): number {
    const at = this.#at;
    if (size > this.#end - at) throw new DecodeError(`${size} bytes wanted, ${this.#end - at} left`);
    this.#at = at + size;
    return at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)]!;
  }

  u16(): number {
    const at = this.#take(2);
    return (this.#bytes[at]! << 8) | this.#bytes[at + 1]!;
  }

  u32(): number {
    return readU32(this.#bytes, this.#take(4));
  }

  u53(): number {
    const at = this.#take(8);
    if (readU32(this.#bytes, at) > MAX_SAFE_HIGH) throw new DecodeError("integer above 2^53-1");
    return readU53(this.#bytes, at);
  }

  i64(): bigint {
    const at = this.#take(8);
    const high = readU32(this.#bytes, at);
    const low = readU32(this.#bytes, at + 4);
    // Most of them are the lease of a key that has none.
    return high === 0 ? BigInt(low) : BigInt.asIntN(64, (BigInt(high) << 32n) | BigInt(low));
  }

  boolean(): boolean {
    const value = this.u8();
    if (value > 1) throw new DecodeError(`boolean ${value}`);
    return value === 1;
  }

  /** A view (no copy) of the next `size` bytes. */
  raw(size: number): Uint8Array {
    const at = this.#take(size);
    return this.#bytes.subarray(at, at + size);
  }

  /** A copy of the next `size` bytes, for what outlives the message. In no slab: the sender would choose what that keeps. */
  copy(size: number): Uint8Array {
    const at = this.#take(size);
    return this.#bytes.slice(at, at + size);
  }

  /** `known` itself where the next bytes are the same, else a copy of them: for what comes often, and is never changed. */
  copyUnless(known: Uint8Array): Uint8Array {
    const { length } = known;
    const at = this.#take(length);
    const bytes = this.#bytes;
    for (let i = 0; i < length; i++) if (bytes[at + i] !== known[i]) return bytes.slice(at, at + length);
    return known;
  }

  #size(maxSizeBytes: number): number {
    const size = this.u32();
    if (size > maxSizeBytes) throw new DecodeError(`${size} bytes, at most ${maxSizeBytes} allowed`);
    return size;
  }

  /** A copy of length-prefixed bytes, of at most `maxSizeBytes`. */
  copiedBytes(maxSizeBytes = 0xffffffff): Uint8Array {
    return this.copy(this.#size(maxSizeBytes));
  }

  /** A view (no copy) of length-prefixed bytes, of at most `maxSizeBytes`. */
  bytes(maxSizeBytes = 0xffffffff): Uint8Array {
    return this.raw(this.#size(maxSizeBytes));
  }

  byteString(maxSizeBytes = 0xffffffff): string {
    const size = this.#size(maxSizeBytes);
    const at = this.#take(size);
    return toByteString(this.#bytes, at, at + size);
  }

  list<T>(maxCount: number, read: (reader: this) => T): T[] {
    const count = this.u32();
    if (count > maxCount) throw new DecodeError(`${count} items, at most ${maxCount} allowed`);
    const items: T[] = [];
    for (let i = 0; i < count; i++) items.push(read(this));
    return items;
  }

  /** Refuses trailing bytes. */
  end(): void {
    if (this.#at !== this.#end) throw new DecodeError(`${this.#end - this.#at} trailing bytes`);
  }
}
