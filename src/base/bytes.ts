/**
 * Bytes and byte strings.
 *
 * A "byte string" is a JavaScript string whose every character is one byte (0-255). Keys are byte strings
 * everywhere inside the store: V8 keeps them in one byte a character, `<` compares them in byte order, and
 * they are usable as Map keys.
 */

/**
 * V8 hashes longer strings by their length alone: in a Map or a Set each would be compared with all others of its length.
 * What clients can have thousands of is kept in order instead.
 */
export const HASHED_LENGTH_MAX = 16_383;

const CHUNK = 4096;
/**
 * Strings of these lengths leave a quarter to a half of V8's pages of 256 KiB empty. V8 packs the emptiest pages first: it would pack
 * those again and again, and run out of memory beside pages with holes. Longer ones get pages of their own.
 */
const BULKY_LENGTH = { min: 65_001, max: 2 ** 17 } as const;
/** Argument lists for short strings, one of each length: half the time of passing a typed array. */
const ARGUMENTS: readonly number[][] = Array.from({ length: 129 }, (_, length) => new Array(length).fill(0));

/** Byte string of the bytes from `start` to `end`. */
export function toByteString(bytes: Uint8Array, start = 0, end = bytes.length): string {
  const length = end - start;
  if (length <= 0) return "";
  if (length < ARGUMENTS.length && end <= bytes.length) {
    const characters = ARGUMENTS[length]!;
    for (let i = 0; i < length; i++) characters[i] = bytes[start + i]!;
    return String.fromCharCode.apply(null, characters);
  }
  if (length <= CHUNK)
    return String.fromCharCode.apply(null, bytes.subarray(start, end) as unknown as number[]);
  let text = "";
  for (let at = start; at < end; at += CHUNK) {
    text += String.fromCharCode.apply(
      null,
      bytes.subarray(at, Math.min(at + CHUNK, end)) as unknown as number[],
    );
  }
  // As a part of a longer one, which the quota pays for (store/size-book.ts).
  return length >= BULKY_LENGTH.min && length < BULKY_LENGTH.max
    ? text.padEnd(BULKY_LENGTH.max).slice(0, length)
    : text;
}

/** Bytes of a byte string. Characters above 255 are a caller's error and are cut to eight bits. */
export function fromByteString(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** Lower-case hexadecimal of the bytes. */
export function toHex(bytes: Uint8Array): string {
  return bytes.toHex();
}

/** Bytes of hexadecimal text, or undefined when the text is not hexadecimal of even length. */
export function fromHex(text: string): Uint8Array | undefined {
  return text.length % 2 === 0 && /^[0-9a-fA-F]*$/.test(text) ? Uint8Array.fromHex(text) : undefined;
}

/** From this length on it pays to make the views through which four bytes are compared at a time. */
const VIEWED_LENGTH_MIN = 256;

/** How many bytes at their beginning both have in common. */
export function sharedLength(a: Uint8Array, b: Uint8Array): number {
  const common = Math.min(a.length, b.length);
  const near = Math.min(common, VIEWED_LENGTH_MIN);
  let at = 0;
  while (at < near && a[at] === b[at]) at++;
  if (at < near || at === common) return at;
  const first = new DataView(a.buffer, a.byteOffset, common);
  const second = new DataView(b.buffer, b.byteOffset, common);
  while (at + 4 <= common && first.getInt32(at, true) === second.getInt32(at, true)) at += 4;
  while (at < common && a[at] === b[at]) at++;
  return at;
}

/** Whether both hold the same bytes. */
export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a === b || (a.length === b.length && sharedLength(a, b) === a.length);
}

/** Byte order of two arrays: negative, zero or positive. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return compareBehind(a, b, sharedLength(a, b));
}

/** The same for whoever knows their `sharedLength`. */
export function compareBehind(a: Uint8Array, b: Uint8Array, shared: number): number {
  return shared < a.length && shared < b.length ? a[shared]! - b[shared]! : a.length - b.length;
}

/** The big-endian unsigned integer in the four bytes at `at`, which the caller knows to be there. */
export function readU32(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

/** Puts the integer, modulo 2^32, big-endian into the four bytes at `at`. */
export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/**
 * The same for eight bytes; what is above 2^53-1 is not exact. Not by arithmetic where four bytes hold it: V8 would keep even a
 * small result as a floating-point number, and then each field that it gets into in a box of its own.
 */
export function readU53(bytes: Uint8Array, at: number): number {
  const high = readU32(bytes, at);
  const low = readU32(bytes, at + 4);
  return high === 0 ? low : high * 0x100000000 + low;
}

/** Puts a safe integer, a negative one in two's complement, big-endian into the eight bytes at `at`. */
export function writeU53(bytes: Uint8Array, at: number, value: number): void {
  writeU32(bytes, at, Math.floor(value / 0x100000000));
  writeU32(bytes, at + 4, value);
}

/** One array of all parts, in order. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let total = 0;
  for (const part of parts) total += part.length;
  const joined = new Uint8Array(total);
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/**
 * The end of the range of all byte strings with this prefix; "\0", which stands for all that follow, where there is none. It is a copy:
 * a part of a string would keep all of that.
 */
export function prefixEnd(prefix: string): string {
  const bytes = fromByteString(prefix);
  const last = bytes.findLastIndex((byte) => byte < 0xff);
  if (last < 0) return "\0";
  bytes[last]! += 1;
  return toByteString(bytes, 0, last + 1);
}
