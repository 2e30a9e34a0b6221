/** The pieces of an answer, however small a liar makes them, in memory and time that go with its size. */
export class HeldBytes {
  #room: Buffer = Buffer.alloc(0);
  #sizeBytes = 0;

  /** Nothing that comes later changes them. */
  get bytes(): Buffer {
    return this.#room.subarray(0, this.#sizeBytes);
  }

  /** All but the first are copied at once: a piece of one byte is an object, and keeps all that was read with it. */
  add(piece: Buffer): void {
    const sizeBytes = this.#sizeBytes + piece.length;
    if (this.#sizeBytes === 0) this.#room = piece;
    else {
      if (sizeBytes > this.#room.length)
        this.#room = Buffer.concat([this.bytes], Math.max(sizeBytes, 2 * this.#sizeBytes));
      piece.copy(this.#room, this.#sizeBytes);
    }
    this.#sizeBytes = sizeBytes;
  }

  /** Lets go of the first so many. */
  drop(sizeBytes: number): void {
    this.#room = this.#room.subarray(sizeBytes);
    this.#sizeBytes -= sizeBytes;
  }
}
