/** Puts header blocks together that come in several frames. */
import { type CountBytes, HeldBytes } from "../held-bytes.ts";
import { ErrorCode, Flag } from "./constants.ts";
import { unpadded } from "./frame-reader.ts";
import { ConnectionError } from "./protocol-error.ts";

const CONTINUATIONS_MAX = 16;

export interface HeaderBlock {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly bytes: Buffer;
}

export class HeaderBlocks {
  readonly #sizeBytesMax: number;
  readonly #held: HeldBytes;
  #frames = 0;
  #streamId = 0;
  #endStream = false;

  constructor(sizeBytesMax: number, count: CountBytes) {
    this.#held = new HeldBytes(count);
    this.#sizeBytesMax = sizeBytesMax;
  }

  /** A block was begun: nothing but its continuation may come. */
  get pending(): boolean {
    return this.#frames > 0;
  }

  /** Lets go of a block that will never be complete. */
  clear(): void {
    this.#held.clear();
  }

  /** Takes a HEADERS frame. Returns the block if it is complete. Throws ConnectionError. */
  begin(flags: number, streamId: number, payload: Buffer): HeaderBlock | undefined {
    if (streamId % 2 === 0) throw new ConnectionError(ErrorCode.protocolError, "clients use odd streams");
    let bytes = unpadded(flags, payload);
    if ((flags & Flag.priority) !== 0) {
      if (bytes.length < 5) throw new ConnectionError(ErrorCode.frameSizeError, "priority cut short");
      bytes = bytes.subarray(5);
    }
    const endStream = (flags & Flag.endStream) !== 0;
    if ((flags & Flag.endHeaders) !== 0) return { streamId, endStream, bytes };
    this.#held.add(bytes);
    this.#frames = 1;
    this.#streamId = streamId;
    this.#endStream = endStream;
    return undefined;
  }

  /** Takes a CONTINUATION frame. Returns the block if it is complete. Throws ConnectionError. */
  continue(flags: number, streamId: number, payload: Buffer): HeaderBlock | undefined {
    if (!this.pending || this.#streamId !== streamId) {
      throw new ConnectionError(ErrorCode.protocolError, "a continuation of nothing");
    }
    if (++this.#frames > CONTINUATIONS_MAX || this.#held.sizeBytes + payload.length > this.#sizeBytesMax) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, "headers too long");
    }
    this.#held.add(payload);
    if ((flags & Flag.endHeaders) === 0) return undefined;
    const { bytes } = this.#held;
    this.#held.clear();
    this.#frames = 0;
    return { streamId, endStream: this.#endStream, bytes };
  }
}
