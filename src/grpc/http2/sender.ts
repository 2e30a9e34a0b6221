/**
 * The sending half of an HTTP/2 connection: frames of many streams, flow control in both sizes, and one write
 * to the socket per turn.
 */
import type { Socket } from "node:net";
import type { ConnectionMemory } from "../memory.ts";
import {
  ErrorCode,
  Flag,
  FRAME_HEADER_SIZE_BYTES,
  FRAME_SIZE_DEFAULT_BYTES,
  FrameType,
  WINDOW_DEFAULT_BYTES,
  WINDOW_MAX_BYTES,
} from "./constants.ts";
import { EMPTY_TABLE_UPDATE } from "./hpack.ts";
import { Output } from "./output.ts";
import { ConnectionError } from "./protocol-error.ts";
import { Hold, type ReadGate } from "./read-gate.ts";
import type { Http2Stream } from "./stream.ts";

/** Above this the socket has enough to do: payload stays in the streams. */
const SOCKET_BUFFER_BYTES = 256 * 1024;
/** Above this a client makes us answer control frames that it does not read: it is read no more. */
const SOCKET_BUFFER_BYTES_MAX = 4 * 1024 * 1024;
/** Payload up to this size is copied next to its frame header; larger goes to the socket as it is. */
const COPIED_PAYLOAD_BYTES = 4095;
/** Larger frames would only keep other streams waiting. */
const FRAME_SIZE_BYTES_MAX = 4 * FRAME_SIZE_DEFAULT_BYTES;
/** What a client may send back for each frame of an answer: a ping that measures the link, window updates, a reset. */
const REPLIES_PER_FRAME = 4;
/** And one more for so many bytes: some make room in small steps. */
const BYTES_PER_REPLY = 1024;
const REPLIES_MAX = 65_536;
const EMPTY = Buffer.alloc(0);

export class FrameSender {
  readonly #socket: Socket;
  readonly #output = new Output();
  #windowBytes = WINDOW_DEFAULT_BYTES;
  #frameSizeBytesMax = FRAME_SIZE_DEFAULT_BYTES;
  /** Streams with payload that their own window allows to go. */
  readonly #ready = new Set<Http2Stream>();
  #drained: Http2Stream[] = [];
  #tableUpdateDue = false;
  #flushScheduled = false;
  #congested = false;
  #closed = false;
  #replies = 0;
  #hasAnswered = false;
  /** Counted for what the next flush, or one before it, hands to the socket. */
  #lentBytes = 0;
  /** Counted for what has piled up in the socket: answers to control frames belong to no stream. */
  #backlogBytes = 0;
  readonly #memory: ConnectionMemory;
  readonly #gate: ReadGate;
  readonly #onFault: (error: unknown) => void;

  /** `onFault` is told what was thrown while nobody waited for it: by the users of streams, above all. */
  constructor(socket: Socket, memory: ConnectionMemory, gate: ReadGate, onFault: (error: unknown) => void) {
    this.#socket = socket;
    this.#memory = memory;
    this.#gate = gate;
    this.#onFault = onFault;
    socket.on("drain", () => {
      try {
        this.#socketDrained();
      } catch (error) {
        onFault(error);
      }
    });
  }

  // Frames

  /** Room for a frame of this size; fills its header. Returns where its payload goes in the slab. */
  #frame(type: number, flags: number, streamId: number, sizeBytes: number, inSlab: boolean): number {
    const at = this.#output.reserve(FRAME_HEADER_SIZE_BYTES + (inSlab ? sizeBytes : 0));
    if (type === FrameType.data || type === FrameType.headers) {
      const earned = REPLIES_PER_FRAME + Math.floor(sizeBytes / BYTES_PER_REPLY);
      this.#replies = Math.min(REPLIES_MAX, this.#replies + earned);
      this.#hasAnswered = true;
    }
    const { slab } = this.#output;
    slab[at] = sizeBytes >>> 16;
    slab[at + 1] = sizeBytes >>> 8;
    slab[at + 2] = sizeBytes;
    slab[at + 3] = type;
    slab[at + 4] = flags;
    slab[at + 5] = streamId >>> 24;
    slab[at + 6] = streamId >>> 16;
    slab[at + 7] = streamId >>> 8;
    slab[at + 8] = streamId;
    return at + FRAME_HEADER_SIZE_BYTES;
  }

  /** Sends a frame that no flow control concerns. */
  frame(type: number, flags: number, streamId: number, payload: Buffer): void {
    if (this.#closed) return;
    const small = payload.length <= COPIED_PAYLOAD_BYTES;
    const at = this.#frame(type, flags, streamId, payload.length, small);
    if (small) this.#output.slab.set(payload, at);
    else this.#output.add(payload);
    this.#scheduleFlush();
  }

  #numberFrame(type: number, streamId: number, value: number): void {
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32BE(value, 0);
    this.frame(type, 0, streamId, payload);
  }

  /** Lets the client send so much more, on a stream or (0) on the connection. */
  windowUpdate(streamId: number, increment: number): void {
    this.#numberFrame(FrameType.windowUpdate, streamId, increment);
  }

  reset(streamId: number, code: ErrorCode): void {
    this.#numberFrame(FrameType.rstStream, streamId, code);
  }

  goAway(lastStreamId: number, code: ErrorCode, words: Buffer = EMPTY): void {
    const payload = Buffer.concat([Buffer.alloc(8), words]);
    payload.writeUInt32BE(lastStreamId, 0);
    payload.writeUInt32BE(code, 4);
    this.frame(FrameType.goAway, 0, 0, payload);
  }

  /** Ends a stream without trailers. */
  endStream(streamId: number): void {
    this.frame(FrameType.data, Flag.endStream, streamId, EMPTY);
  }

  /** Sends a header block; one that is too long for a frame is split. */
  headerBlock(streamId: number, block: Buffer, endStream: boolean): void {
    const whole = this.#tableUpdateDue ? Buffer.concat([Buffer.from([EMPTY_TABLE_UPDATE]), block]) : block;
    this.#tableUpdateDue = false;
    const end = endStream ? Flag.endStream : 0;
    let at = 0;
    do {
      const part = whole.subarray(at, at + FRAME_SIZE_DEFAULT_BYTES);
      const last = at + part.length >= whole.length ? Flag.endHeaders : 0;
      if (at === 0) this.frame(FrameType.headers, end | last, streamId, part);
      else this.frame(FrameType.continuation, last, streamId, part);
      at += part.length;
    } while (at < whole.length);
  }

  /**
   * Sends a whole response at once if nothing stands in its way: headers, one data frame, trailers. Returns
   * false when it has to take the long way.
   */
  responseAtOnce(stream: Http2Stream, headers: Buffer, payload: Buffer, trailers: Buffer): boolean {
    const { length } = payload;
    if (
      length > COPIED_PAYLOAD_BYTES ||
      length > stream.sendWindowBytes ||
      length > this.#windowBytes ||
      this.#tableUpdateDue ||
      this.#closed ||
      !stream.isIdle ||
      this.#isCongested()
    ) {
      return false;
    }
    stream.sendWindowBytes -= length;
    this.#windowBytes -= length;
    const { id } = stream;
    let at = this.#frame(FrameType.headers, Flag.endHeaders, id, headers.length, true);
    this.#output.slab.set(headers, at);
    at = this.#frame(FrameType.data, 0, id, length, true);
    this.#output.slab.set(payload, at);
    at = this.#frame(FrameType.headers, Flag.endHeaders | Flag.endStream, id, trailers.length, true);
    this.#output.slab.set(trailers, at);
    this.#scheduleFlush();
    stream.endedAtOnce();
    return true;
  }

  // What the client told us

  /** Whether the answers that were sent account for one more small frame of the client. */
  takeReply(): boolean {
    if (this.#replies === 0) return false;
    this.#replies--;
    return true;
  }

  /** Whether headers or data were sent since this was last asked. */
  takeAnswered(): boolean {
    const hasAnswered = this.#hasAnswered;
    this.#hasAnswered = false;
    return hasAnswered;
  }

  /** The client's header table may be smaller now. We use none, but have to say so. */
  headerTableResized(): void {
    this.#tableUpdateDue = true;
  }

  /** The client takes frames of this size. */
  set frameSizeBytesMax(value: number) {
    this.#frameSizeBytesMax = Math.min(value, FRAME_SIZE_BYTES_MAX);
  }

  /** The client takes so much more on the connection. Throws ConnectionError. */
  openWindow(increment: number): void {
    this.#windowBytes += increment;
    if (this.#windowBytes > WINDOW_MAX_BYTES) {
      throw new ConnectionError(ErrorCode.flowControlError, "window too large");
    }
    this.pump();
  }

  // Payload

  /** The stream has payload to send, or a larger window for it. */
  wantsToSend(stream: Http2Stream): void {
    if (stream.canSend) {
      this.#ready.add(stream);
      this.pump();
    }
    if (stream.queuedBytes > 0) stream.waits = true;
  }

  /** The stream is over. */
  forget(stream: Http2Stream): void {
    this.#ready.delete(stream);
  }

  /** The socket, with what is on its way to it, has enough to do. */
  #isCongested(): boolean {
    return this.#congested || this.#output.sizeBytes + this.#socket.writableLength > SOCKET_BUFFER_BYTES;
  }

  /** Sends payload, a frame of each stream in turn, as far as windows and the socket allow. */
  pump(): void {
    while (this.#ready.size > 0 && this.#windowBytes > 0 && !this.#isCongested()) {
      for (const stream of this.#ready) {
        if (this.#windowBytes <= 0 || this.#isCongested()) break;
        this.#sendPiece(stream);
      }
    }
    if (this.#drained.length === 0) return;
    const drained = this.#drained;
    this.#drained = [];
    for (const stream of drained) if (!stream.closed && stream.queuedBytes === 0) stream.events?.drained();
  }

  #sendPiece(stream: Http2Stream): void {
    if (stream.canSend) {
      const piece = stream.takePayload(Math.min(this.#windowBytes, this.#frameSizeBytesMax));
      this.#windowBytes -= piece.length;
      this.frame(FrameType.data, 0, stream.id, piece);
      // To the end of the row, so that the next round begins with another stream.
      this.#ready.delete(stream);
    }
    if (stream.canSend) {
      this.#ready.add(stream);
      return;
    }
    this.#ready.delete(stream);
    if (stream.queuedBytes > 0 || stream.closed) return;
    if (stream.waits) this.#drained.push(stream);
    stream.waits = false;
    stream.payloadSent();
  }

  // The socket

  /** Counts so much until the socket has written all that was sent so far. */
  countUntilWritten(sizeBytes: number): void {
    if (this.#closed) return;
    this.#lentBytes += sizeBytes;
    this.#scheduleFlush();
    this.#memory.add(sizeBytes);
  }

  #giveBackWhenWritten(): void {
    const sizeBytes = this.#lentBytes;
    this.#lentBytes = 0;
    if (this.#socket.writableLength === 0) this.#memory.add(-sizeBytes);
    else this.#socket.write(EMPTY, () => this.#memory.add(-sizeBytes));
  }

  #scheduleFlush(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    process.nextTick(flushLater, this);
  }

  /** The flush at the end of a turn, for which nobody waits. */
  flushAlone(): void {
    try {
      this.flush();
    } catch (error) {
      this.#onFault(error);
    }
  }

  /** Hands to the socket what this turn has produced. */
  flush(): void {
    this.#flushScheduled = false;
    if (this.#socket.destroyed) return;
    this.#output.flush(this.#socket);
    if (this.#lentBytes > 0) this.#giveBackWhenWritten();
    const waiting = this.#socket.writableLength;
    if (waiting > SOCKET_BUFFER_BYTES) this.#congested = true;
    else if (this.#ready.size > 0) this.pump();
    if (waiting > SOCKET_BUFFER_BYTES_MAX) this.#gate.hold(Hold.unreadAnswers);
    // Of less the socket would not say when it is gone.
    if (this.#socket.writableNeedDrain) this.#countBacklog(waiting);
  }

  #countBacklog(sizeBytes: number): void {
    const moreBytes = sizeBytes - this.#backlogBytes;
    this.#backlogBytes = sizeBytes;
    this.#memory.add(moreBytes);
  }

  #socketDrained(): void {
    this.#congested = false;
    this.#countBacklog(0);
    this.#gate.release(Hold.unreadAnswers);
    this.pump();
  }

  /** Sends what there is, and nothing after it. */
  close(): void {
    this.flush();
    this.#closed = true;
  }
}

function flushLater(sender: FrameSender): void {
  sender.flushAlone();
}
