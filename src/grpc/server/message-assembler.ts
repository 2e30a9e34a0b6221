/** Cuts the bytes of a gRPC request stream into messages. */
import { gunzipSync } from "node:zlib";
import { type CountBytes, HeldBytes } from "../held-bytes.ts";
import { GrpcCode, type GrpcStatus } from "../status.ts";

/** Compressed flag and length in front of every gRPC message. */
export const PREFIX_SIZE_BYTES = 5;
/** The flag in the prefix of a compressed message. */
const COMPRESSED = 1;
const GZIP = "gzip";
/** The compressions of messages that are taken, as `grpc-accept-encoding` says it. */
export const ACCEPTED_ENCODINGS: string = `identity,${GZIP}`;

/** Text packs by less. What is more lets a client have megabytes read for each few kilobytes that it sends. */
const FREE_PACKING_FACTOR = 32;
const PACKED_TOO_DENSELY: GrpcStatus = {
  code: GrpcCode.resourceExhausted,
  message: "grpc: too many densely compressed messages: send fewer, or without compression",
};

/** What zlib usually takes for the messages of one frame, and for each byte that they unpack to. Empty blocks take it long, and give none. */
const FREE_UNPACKING_MS = 0.1;
const FREE_UNPACKING_MS_PER_BYTE = 0.000005;
const PACKED_TOO_DEARLY: GrpcStatus = {
  code: GrpcCode.resourceExhausted,
  message: "grpc: too many messages that take long to decompress: send fewer, or without compression",
};

/** zlib takes 3 ms for so much at worst. */
const SHORT_PACKED_BYTES = 16 * 1024;

/** A frame can have thousands, and so many watches take a slow master some 2 ms. */
const MESSAGES_AT_ONCE_MAX = 64;
/** Fewer where they take longer, as watches do among ranges of a megabyte. */
const AT_ONCE_MS = 2;

/** Each counts what unpacking has come to beyond the usual, and says whether its client may go on. */
export interface Unpacking {
  bytes(sizeBytes: number): boolean;
  time(durationMs: number): boolean;
  /** Takes a long message away. No more may be pushed until `goOn` has got what came of it. */
  elsewhere?(packed: Buffer): void;
  /** Is told that whole messages are left for another turn. They come with the next push, which should be of no bytes. */
  later?(): void;
}

const UNCOUNTED: Unpacking = { bytes: () => true, time: () => true };

/** Linux adds to a thread's time only so often. */
const TICK_MS = 4;

/** Gives what tells how long this thread has worked since: by the clock, but not for long without a processor. */
function stopwatch(): () => number {
  const threadBegun = process.threadCpuUsage();
  const begunMs = performance.now();
  return () => {
    const { user, system } = process.threadCpuUsage(threadBegun);
    return Math.min(performance.now() - begunMs, (user + system) / 1000 + TICK_MS);
  };
}

export class MessageAssembler {
  readonly #unpacking: Unpacking;
  readonly #sizeBytesMax: number;
  /** The incomplete message. */
  readonly #held: HeldBytes;
  /** Of the message that is unpacked elsewhere. */
  #awaySizeBytes = 0;

  constructor(sizeBytesMax: number, countHeld: CountBytes, unpacking: Unpacking = UNCOUNTED) {
    this.#unpacking = unpacking;
    this.#sizeBytesMax = sizeBytesMax;
    this.#held = new HeldBytes(countHeld);
  }

  /**
   * Takes the next bytes and gives every message that is complete now, without its prefix, to `take`. Messages
   * that came in one chunk, and not compressed, are views of it. Returns why the call has to fail, if it has to.
   */
  push(chunk: Buffer, encoding: string | undefined, take: (message: Buffer) => void): GrpcStatus | undefined {
    let bytes = chunk;
    const held = this.#held;
    if (held.sizeBytes > 0) {
      // What the prefix says is not believed before it is there.
      held.add(chunk);
      if (held.sizeBytes < PREFIX_SIZE_BYTES || held.sizeBytes < this.#wantedSizeBytes()) return undefined;
      bytes = held.bytes;
      held.clear();
    }
    let at = 0;
    let freeMs = FREE_UNPACKING_MS;
    const untilMs = performance.now() + AT_ONCE_MS;
    for (let taken = 0; bytes.length - at >= PREFIX_SIZE_BYTES; taken++) {
      const size = bytes.readUInt32BE(at + 1);
      const flag = bytes[at]!;
      const failure = checkPrefix(flag, size, this.#sizeBytesMax, encoding);
      if (failure !== undefined) return failure;
      if (bytes.length - at - PREFIX_SIZE_BYTES < size) break;
      const isEnough = taken === MESSAGES_AT_ONCE_MAX || (taken > 0 && performance.now() >= untilMs);
      if (isEnough && this.#unpacking.later !== undefined) {
        this.#unpacking.later();
        break;
      }
      at += PREFIX_SIZE_BYTES + size;
      let message: Buffer | GrpcStatus = bytes.subarray(at - size, at);
      if (flag === COMPRESSED) {
        // Before, or a client would have each refused message unpacked all the same.
        if (!this.#unpacking.time(0)) return PACKED_TOO_DEARLY;
        if (size > SHORT_PACKED_BYTES && this.#unpacking.elsewhere !== undefined) {
          this.#awaySizeBytes = size;
          this.#unpacking.elsewhere(message);
          break;
        }
        const workedMs = stopwatch();
        message = decompressed(message, this.#sizeBytesMax);
        if (message instanceof Uint8Array) freeMs += FREE_UNPACKING_MS_PER_BYTE * message.length;
        this.#unpacking.time(Math.max(workedMs() - freeMs, 0));
        freeMs = 0;
      }
      if (!(message instanceof Uint8Array)) return message;
      if (this.#isTooDense(message, size)) return PACKED_TOO_DENSELY;
      take(message);
    }
    if (at < bytes.length) held.add(at === 0 ? bytes : bytes.subarray(at));
    return undefined;
  }

  /** As `push`, for the message that was unpacked elsewhere and what came behind it. */
  goOn(result: Buffer | Error, take: (message: Buffer) => void): GrpcStatus | undefined {
    if (!(result instanceof Uint8Array)) return failureOf(result, this.#sizeBytesMax);
    if (this.#isTooDense(result, this.#awaySizeBytes)) return PACKED_TOO_DENSELY;
    take(result);
    const rest = this.#held.bytes;
    this.#held.clear();
    return this.push(rest, GZIP, take);
  }

  #isTooDense(message: Buffer, packedSizeBytes: number): boolean {
    const beyondBytes = message.length - FREE_PACKING_FACTOR * packedSizeBytes;
    return beyondBytes > 0 && !this.#unpacking.bytes(beyondBytes);
  }

  /** Whether part of a message is here. */
  get incomplete(): boolean {
    return this.#held.sizeBytes > 0;
  }

  /** Whether part of a message behind its prefix is missing; grpc-go sees no less than that. */
  get begun(): boolean {
    return this.#held.sizeBytes >= PREFIX_SIZE_BYTES;
  }

  /** Forgets what is incomplete; to be called when the call ends. */
  clear(): void {
    this.#held.clear();
  }

  /** Size of the incomplete message with its prefix. */
  #wantedSizeBytes(): number {
    // A length above the limit is found as soon as the prefix is looked at.
    return PREFIX_SIZE_BYTES + Math.min(this.#held.bytes.readUInt32BE(1), this.#sizeBytesMax);
  }
}

/** Whether messages may come compressed in this way, or not at all. */
export function isKnownEncoding(encoding: string): boolean {
  return encoding === GZIP || !isCompression(encoding);
}

function isCompression(encoding: string | undefined): boolean {
  return encoding !== undefined && encoding !== "" && encoding !== "identity";
}

/**
 * What is wrong with a message by its prefix alone, in grpc-go's words. A call whose encoding is not known was
 * refused before.
 */
function checkPrefix(
  flag: number,
  sizeBytes: number,
  sizeBytesMax: number,
  encoding: string | undefined,
): GrpcStatus | undefined {
  if (flag === COMPRESSED && !isCompression(encoding)) {
    return {
      code: GrpcCode.internal,
      message: "grpc: compressed flag set with identity or empty encoding",
    };
  }
  if (flag !== 0 && flag !== COMPRESSED) {
    return { code: GrpcCode.internal, message: `grpc: received unexpected payload format ${flag}` };
  }
  if (sizeBytes > sizeBytesMax) {
    return {
      code: GrpcCode.resourceExhausted,
      message: `grpc: received message larger than max (${sizeBytes} vs. ${sizeBytesMax})`,
    };
  }
  return undefined;
}

/** The message, or why there is none; never more than the limit is put into memory. */
function decompressed(message: Buffer, sizeBytesMax: number): Buffer | GrpcStatus {
  try {
    return gunzipSync(message, { maxOutputLength: sizeBytesMax });
  } catch (error) {
    return failureOf(error as Error, sizeBytesMax);
  }
}

function failureOf({ code, message: reason }: NodeJS.ErrnoException, sizeBytesMax: number): GrpcStatus {
  if (code === "ERR_BUFFER_TOO_LARGE") {
    return {
      code: GrpcCode.resourceExhausted,
      message: `grpc: received message after decompression larger than max ${sizeBytesMax}`,
    };
  }
  return { code: GrpcCode.internal, message: `grpc: failed to decompress the message: ${reason}` };
}
