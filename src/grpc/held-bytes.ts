/** Bytes that wait for more to come, gathered in one buffer that grows. */

const EMPTY: Buffer = Buffer.alloc(0);
const SIZE_BYTES_MIN = 256;

/** Counts memory that is taken, or (negative) given back. */
export type CountBytes = (sizeBytes: number) => void;

/** What a buffer with memory of its own takes beside its bytes. */
export const BUFFER_SIZE_BYTES = 256;

/** A copy with memory of its own: `Buffer.from` takes from a pool, and keeps all of that. */
export function ownCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** These bytes, or a copy where they would keep more than as many others. */
export function fitted(bytes: Buffer): Buffer {
  return bytes.buffer.byteLength > 2 * bytes.length ? ownCopy(bytes) : bytes;
}

/** Always a copy: a view of a few bytes keeps all that came with them, and a buffer for each piece takes a hundred times a byte. */
export class HeldBytes {
  readonly #count: CountBytes;
  #buffer = EMPTY;
  sizeBytes = 0;

  constructor(count: CountBytes) {
    this.#count = count;
  }

  /** A view, good until the next change. */
  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.sizeBytes);
  }

  add(piece: Uint8Array): void {
    const sizeBytes = this.sizeBytes + piece.length;
    if (sizeBytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(sizeBytes, 2 * this.#buffer.length, SIZE_BYTES_MIN));
      larger.set(this.bytes);
      this.#count(larger.length - this.#buffer.length);
      this.#buffer = larger;
    }
    this.#buffer.set(piece, this.sizeBytes);
    this.sizeBytes = sizeBytes;
  }

  /** Forgets so many of the first bytes. */
  drop(sizeBytes: number): void {
    if (sizeBytes === this.sizeBytes) this.clear();
    else {
      this.#buffer.copyWithin(0, sizeBytes, this.sizeBytes);
      this.sizeBytes -= sizeBytes;
    }
  }

  /** Gives the memory back; views of it stay good. */
  clear(): void {
    if (this.#buffer.length > 0) this.#count(-this.#buffer.length);
    this.sizeBytes = 0;
    this.#buffer = EMPTY;
  }
}
