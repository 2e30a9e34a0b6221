/** Frames of WebSockets (RFC 6455), as a server reads and writes them; no extensions. */

export const Opcode = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

/** Of a ping, a pong or a close. */
const CONTROL_SIZE_BYTES_MAX = 125;
const SIZE_IN_2_BYTES = 126;
const SIZE_IN_8_BYTES = 127;
const IS_LAST = 0x80;
const IS_MASKED = 0x80;

/** A client that does not speak the protocol. */
export class WebSocketError extends Error {
  override name = "WebSocketError";
}

export interface FrameEvents {
  /** A part of a message, as it comes. */
  data(part: Buffer): void;
  /** A whole frame that is no message. */
  control(opcode: number, payload: Buffer): void;
}

/** Holds nothing of a message, however long it is. */
export class FrameReader {
  readonly #events: FrameEvents;
  readonly #head = Buffer.alloc(14);
  #headSizeBytes = 0;
  #opcode = 0;
  /** Of the payload that is still to come; undefined in the head. */
  #leftBytes: number | undefined;
  #maskAt = 0;
  readonly #control = Buffer.alloc(CONTROL_SIZE_BYTES_MAX);
  /** A message has begun, and its last frame has not. */
  #inMessage = false;

  constructor(events: FrameEvents) {
    this.#events = events;
  }

  /** Takes what came and changes it. Throws WebSocketError. */
  push(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length) {
      if (this.#leftBytes === undefined) {
        this.#head[this.#headSizeBytes++] = chunk[at++]!;
        if (this.#headSizeBytes === this.#headSizeBytesMin) this.#begin();
      } else {
        const part = chunk.subarray(at, at + this.#leftBytes);
        at += part.length;
        this.#take(part);
      }
    }
  }

  /** As far as it is known. */
  get #headSizeBytesMin(): number {
    if (this.#headSizeBytes < 2) return 2;
    const size = this.#head[1]! & 0x7f;
    return 6 + (size === SIZE_IN_2_BYTES ? 2 : size === SIZE_IN_8_BYTES ? 8 : 0);
  }

  #begin(): void {
    const first = this.#head[0]!;
    const second = this.#head[1]!;
    const isLast = (first & IS_LAST) !== 0;
    const opcode = first & 0x0f;
    const isControl = opcode >= Opcode.close;
    if ((first & 0x70) !== 0 || (opcode > Opcode.binary && opcode < Opcode.close) || opcode > Opcode.pong)
      throw new WebSocketError("a frame that nobody has agreed on");
    if ((second & IS_MASKED) === 0) throw new WebSocketError("a frame without a mask");
    const size = second & 0x7f;
    if (isControl) {
      if (!isLast || size > CONTROL_SIZE_BYTES_MAX)
        throw new WebSocketError("a control frame that is too long");
    } else {
      if (this.#inMessage !== (opcode === Opcode.continuation))
        throw new WebSocketError("a message within another one");
      this.#inMessage = !isLast;
    }
    this.#opcode = opcode;
    this.#leftBytes = size;
    if (size === SIZE_IN_2_BYTES) this.#leftBytes = this.#head.readUInt16BE(2);
    if (size === SIZE_IN_8_BYTES) this.#leftBytes = Number(this.#head.readBigUInt64BE(2));
    this.#maskAt = 0;
    if (this.#leftBytes === 0) this.#take(Buffer.alloc(0));
  }

  #take(part: Buffer): void {
    const mask = this.#headSizeBytes - 4;
    for (let i = 0; i < part.length; i++) part[i]! ^= this.#head[mask + (this.#maskAt++ & 3)]!;
    this.#leftBytes! -= part.length;
    const isWhole = this.#leftBytes === 0;
    if (isWhole) {
      this.#leftBytes = undefined;
      this.#headSizeBytes = 0;
    }
    if (this.#opcode < Opcode.close) {
      if (part.length > 0) this.#events.data(part);
      return;
    }
    const sizeBytes = this.#maskAt;
    this.#control.set(part, sizeBytes - part.length);
    if (isWhole) this.#events.control(this.#opcode, Buffer.from(this.#control.subarray(0, sizeBytes)));
  }
}

/** The head of a server's frame. */
export function frameHead(opcode: number, isLast: boolean, sizeBytes: number): Buffer {
  const first = opcode | (isLast ? IS_LAST : 0);
  if (sizeBytes < SIZE_IN_2_BYTES) return Buffer.from([first, sizeBytes]);
  const head = Buffer.alloc(sizeBytes < 65_536 ? 4 : 10);
  head[0] = first;
  head[1] = sizeBytes < 65_536 ? SIZE_IN_2_BYTES : SIZE_IN_8_BYTES;
  if (sizeBytes < 65_536) head.writeUInt16BE(sizeBytes, 2);
  else head.writeBigUInt64BE(BigInt(sizeBytes), 2);
  return head;
}
