/** A client that makes calls of frames of its own, and keeps nothing of the answers: for tests that measure memory. */
import { gzipSync } from "node:zlib";
import {
  ErrorCode,
  Flag,
  FRAME_SIZE_DEFAULT_BYTES,
  FrameType,
  PREFACE,
  Setting,
  WINDOW_DEFAULT_BYTES,
  WINDOW_MAX_BYTES,
} from "../../grpc/http2/constants.ts";
import { encodeHeaders } from "../../grpc/http2/hpack.ts";
import { frameBytes, RawClient, settingsFrame, u32 } from "../../grpc/testing/raw-client.ts";
import { until } from "./fixture.ts";

export type Fields = readonly (readonly [string, string])[];

/** A delimited field of a protobuf message. */
export function field(number: number, content: Buffer | string): Buffer {
  return Buffer.concat([Buffer.from([(number << 3) | 2]), varint(content.length), Buffer.from(content)]);
}

export function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 0x80; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80);
  return Buffer.from([...bytes, rest]);
}

/** For a door that is to take any number of `zipped` messages. */
export const ANY_PACKING = { unpackedBytesPerSecondMax: 2 ** 40 };

/** A gRPC message of these fields; compressed, so that a long one fits a frame. */
export function zipped(...fields: readonly Buffer[]): Buffer {
  const bytes = gzipSync(Buffer.concat(fields));
  return Buffer.concat([Buffer.from([1]), u32(bytes.length), bytes]);
}

export function plain(...fields: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat(fields);
  return Buffer.concat([Buffer.from([0]), u32(bytes.length), bytes]);
}

export function headOf(path: string, more: Fields = []): Buffer {
  const type = path.startsWith("/v3/") ? "application/json" : "application/grpc";
  return encodeHeaders([
    [":method", "POST"],
    [":scheme", "http"],
    [":path", path],
    ["content-type", type],
    ["grpc-encoding", "gzip"],
    ...more,
  ]);
}

export class FrameCaller {
  readonly raw: RawClient;
  /** Payload of all streams. */
  receivedBytes = 0;
  /** Streams that the server has ended, and those of them that it has refused as too many. */
  ended = 0;
  refused = 0;
  #pongs = 0;
  #streamId = -1;

  /** @param windowBytes what it takes of each answer */
  constructor(port: number, windowBytes: number = WINDOW_MAX_BYTES) {
    this.raw = new RawClient(port);
    this.raw.socket.setNoDelay(true);
    this.raw.socket.on("data", () => {
      for (const { type, flags, payload } of this.raw.frames.splice(0)) {
        if (type === FrameType.data) this.receivedBytes += payload.length;
        else if (type === FrameType.ping) this.#pongs++;
        else if (type === FrameType.headers && (flags & Flag.endStream) !== 0) {
          this.ended++;
          if (payload.includes("too many requests")) this.refused++;
        }
      }
    });
    const more = frameBytes(FrameType.windowUpdate, 0, 0, u32(WINDOW_MAX_BYTES - WINDOW_DEFAULT_BYTES));
    this.raw.send(PREFACE, settingsFrame([Setting.initialWindowSize, windowBytes]), more);
  }

  /** Opens a stream. */
  open(head: Buffer): number {
    this.#streamId += 2;
    for (let at = 0; at < head.length; at += FRAME_SIZE_DEFAULT_BYTES) {
      const part = head.subarray(at, at + FRAME_SIZE_DEFAULT_BYTES);
      const flags = at + part.length === head.length ? Flag.endHeaders : 0;
      this.raw.send(
        frameBytes(at === 0 ? FrameType.headers : FrameType.continuation, flags, this.#streamId, part),
      );
    }
    return this.#streamId;
  }

  data(streamId: number, bytes: Buffer, isLast = false): void {
    this.raw.send(frameBytes(FrameType.data, isLast ? Flag.endStream : 0, streamId, bytes));
  }

  call(path: string, message: Buffer, isLast = true): number {
    const streamId = this.open(headOf(path));
    this.data(streamId, message, isLast);
    return streamId;
  }

  reset(streamId: number): void {
    this.raw.send(frameBytes(FrameType.rstStream, 0, streamId, u32(ErrorCode.cancel)));
  }

  /** Resolves when the server has read all that was sent. */
  async read(): Promise<void> {
    const before = this.#pongs;
    this.raw.send(frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8)));
    await until(() => this.#pongs > before, 30_000);
  }
}
