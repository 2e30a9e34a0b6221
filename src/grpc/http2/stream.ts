/** One HTTP/2 stream of the server side: a request as it comes in and the response to it. */
import { BUFFER_SIZE_BYTES, fitted, ownCopy } from "../held-bytes.ts";
import type { Http2Connection } from "./connection.ts";
import { ErrorCode } from "./constants.ts";

/** What the user of a stream is told. */
export interface StreamEvents {
  /** More of the request's body; a view that is only valid during the call unless it is kept whole. */
  data(chunk: Buffer): void;
  /** The client sends no more. */
  end(): void;
  /** All that had to wait went out. */
  drained(): void;
  /** The stream is over: ended on both sides, reset, or its connection is gone. Comes once, last. */
  closed(): void;
}

/** Received bytes of a stream are acknowledged in portions of this size. */
export const WINDOW_UPDATE_BYTES: number = 512 * 1024;

/** What an open stream takes, with the call on it. */
const STREAM_SIZE_BYTES = 2048;

/** So many pieces have gone on before the others move up. */
const PASSED_MIN = 64;

const NO_BLOCK: Buffer = Buffer.alloc(0);

export class Http2Stream {
  readonly id: number;
  readonly #connection: Http2Connection;
  #countedBytes = 0;
  events: StreamEvents | undefined;
  /** The client has ended its side. */
  remoteEnded = false;
  /** The response is complete, maybe not sent. */
  ended = false;
  /** Over; nothing is sent or received any more. */
  closed = false;
  headersSent = false;

  // Receiving
  /** What the client may still send. */
  receiveWindowBytes: number;
  /** Whether any of a request's body has come. */
  hasPayload = false;
  #unacknowledgedBytes = 0;
  #paused = false;
  /** What came while it was paused; those before `#heldHead` are given on. */
  #held: Buffer[] = [];
  #heldHead = 0;
  #isResuming = false;
  /** Its user is not done with the last chunk. Apart from `#paused`, which a service sets and clears. */
  #isBusy = false;
  #lastPart: (() => void) | undefined;

  // Sending
  /** What we may still send. */
  sendWindowBytes: number;
  /** Payload had to wait: the user wants to know when it went out. */
  waits = false;
  /** Payload that waits for windows or the socket. */
  #queue: Buffer[] = [];
  #queueHead = 0;
  #queuedBytes = 0;
  /** Something waited when `endIfUnread` looked last, and nothing has gone out since. */
  #isUnread = false;
  /** Of the first piece, which is kept, and counts, as a whole until its last byte is taken. */
  #takenBytes = 0;
  /** Header block that ends the stream, once all payload went out. */
  #trailers: Buffer | undefined;

  constructor(connection: Http2Connection, id: number, receiveWindowBytes: number, sendWindowBytes: number) {
    this.#connection = connection;
    this.id = id;
    this.receiveWindowBytes = receiveWindowBytes;
    this.sendWindowBytes = sendWindowBytes;
    this.count(STREAM_SIZE_BYTES);
  }

  /** Counts memory that is held for this stream, or (negative) given back. The rest is given back at its end. */
  count(sizeBytes: number): void {
    // Whoever is told of the end gives back what it had, and that must not count twice.
    if (this.closed) return;
    this.#countedBytes += sizeBytes;
    this.#connection.memory.add(sizeBytes);
  }

  // Receiving

  /** Takes payload off the wire; `sizeBytes` is what it counts for flow control (with padding). */
  receive(chunk: Buffer, sizeBytes: number, end: boolean): void {
    this.receiveWindowBytes -= sizeBytes;
    this.#unacknowledgedBytes += sizeBytes;
    if (chunk.length > 0) this.hasPayload = true;
    if (end) this.remoteEnded = true;
    if (this.#paused || this.#isBusy || this.#heldHead < this.#held.length) {
      // A copy: a view of a few bytes keeps all that came with them.
      this.#held.push(ownCopy(chunk));
      this.count(BUFFER_SIZE_BYTES + chunk.length);
    } else this.#deliver(chunk);
    if (end) this.#deliverEnd();
  }

  #deliver(chunk: Buffer): void {
    if (!this.ended && chunk.length > 0) this.events?.data(chunk);
    // What is still held has not been read.
    if (this.#heldHead < this.#held.length) return;
    if (this.#unacknowledgedBytes < WINDOW_UPDATE_BYTES || this.remoteEnded || this.closed) return;
    this.#connection.sender.windowUpdate(this.id, this.#unacknowledgedBytes);
    this.receiveWindowBytes += this.#unacknowledgedBytes;
    this.#unacknowledgedBytes = 0;
  }

  /** The client ended its side without payload. */
  receiveEnd(): void {
    this.remoteEnded = true;
    this.#deliverEnd();
  }

  #deliverEnd(): void {
    if (this.#isBusy) return;
    if (this.#heldHead === this.#held.length && !this.ended && !this.closed) this.events?.end();
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#readHeld();
  }

  /** The chunk that is being given takes longer: nothing follows it, not the end either, until `finishChunk`. */
  holdChunk(): void {
    this.#isBusy = true;
  }

  /** Does the rest of the work on that chunk, which holds so much, in the connection's turn. */
  finishChunk(sizeBytes: number, work: () => void): void {
    this.count(sizeBytes);
    // Not in the step: a stream that is over counts no more, and so must keep nothing.
    this.#lastPart = work;
    this.#connection.readLater(() => {
      const part = this.#lastPart;
      this.#lastPart = undefined;
      this.#isBusy = false;
      this.count(-sizeBytes);
      part?.();
      if (this.remoteEnded) this.#deliverEnd();
      this.#readHeld();
      return false;
    });
  }

  get #hasMore(): boolean {
    return !this.#paused && !this.#isBusy && this.#heldHead < this.#held.length;
  }

  /** What was held comes in the connection's turns: one frame can let thousands of streams go on, each with a megabyte. */
  #readHeld(): void {
    if (this.#isResuming || !this.#hasMore) return;
    this.#isResuming = true;
    this.#connection.readLater(() => {
      if (this.#hasMore) this.#deliverHeld();
      this.#isResuming = this.#hasMore;
      return this.#isResuming;
    });
  }

  #deliverHeld(): void {
    const chunk = this.#held[this.#heldHead]!;
    this.#held[this.#heldHead] = NO_BLOCK;
    this.#heldHead++;
    // Not each time: whoever reads one message, and pauses again, would copy the rest for each.
    const isLast = this.#heldHead === this.#held.length;
    if (isLast || (this.#heldHead >= PASSED_MIN && this.#heldHead * 2 >= this.#held.length)) {
      this.#held = this.#held.slice(this.#heldHead);
      this.#heldHead = 0;
    }
    this.count(-BUFFER_SIZE_BYTES - chunk.length);
    this.#deliver(chunk);
    if (isLast && this.remoteEnded) this.#deliverEnd();
  }

  // Sending

  /** Payload that did not go out yet. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Sends the header block of the response. */
  sendHeaders(block: Buffer): void {
    if (this.ended || this.closed) return;
    this.headersSent = true;
    this.#connection.sender.headerBlock(this.id, block, false);
  }

  /** Sends payload; the buffer must not change any more. */
  write(payload: Buffer): void {
    if (this.ended || this.closed || payload.length === 0) return;
    this.#queue.push(payload);
    this.#queuedBytes += payload.length;
    this.count(BUFFER_SIZE_BYTES + payload.length);
    if (this.closed) return;
    this.#connection.sender.wantsToSend(this);
    // Short answers are made in a pool, and one that waits would keep all of it.
    const last = this.#queue.length - 1;
    if (last >= 0 && this.#queue[last] === payload) this.#queue[last] = fitted(payload);
  }

  /**
   * Ends the response with this header block (trailers, or headers when nothing was sent before); without one
   * just so.
   */
  end(block: Buffer = NO_BLOCK): void {
    if (this.ended || this.closed) return;
    this.ended = true;
    this.#trailers = block;
    if (this.#queuedBytes > 0) return;
    this.#sendTrailers();
  }

  /** The response went out as a whole by the quick way. */
  endedAtOnce(): void {
    this.ended = true;
    this.headersSent = true;
    this.#afterEnd();
  }

  /** Whether nothing waits, so that the quick way keeps the order. */
  get isIdle(): boolean {
    return this.#queuedBytes === 0 && !this.ended && !this.closed && !this.headersSent;
  }

  /** Whether it has payload and may send some. */
  get canSend(): boolean {
    return this.#queuedBytes > 0 && this.sendWindowBytes > 0 && !this.closed;
  }

  /** The next piece of payload, at most so long. */
  takePayload(sizeBytesMax: number): Buffer {
    const first = this.#queue[this.#queueHead]!;
    const start = this.#takenBytes;
    const size = Math.min(sizeBytesMax, first.length - start, this.sendWindowBytes);
    this.#queuedBytes -= size;
    this.#isUnread = false;
    this.sendWindowBytes -= size;
    if (start + size < first.length) {
      this.#takenBytes += size;
      return first.subarray(start, start + size);
    }
    this.count(-BUFFER_SIZE_BYTES - first.length);
    this.#leaveToSocket();
    this.#queue[this.#queueHead] = NO_BLOCK;
    this.#queueHead++;
    if (this.#queueHead === this.#queue.length) {
      this.#queue.length = 0;
      this.#queueHead = 0;
    } else if (this.#queueHead >= PASSED_MIN && this.#queueHead * 2 >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#queueHead);
      this.#queueHead = 0;
    }
    return start === 0 ? first : first.subarray(start);
  }

  /** Parts of the first piece may still wait in the socket, and keep all of it. */
  #leaveToSocket(): void {
    if (this.#takenBytes === 0) return;
    this.#takenBytes = 0;
    this.#connection.sender.countUntilWritten(this.#queue[this.#queueHead]!.length);
  }

  /** All payload went out: what ends the stream may follow. */
  payloadSent(): void {
    if (this.#trailers !== undefined) this.#sendTrailers();
  }

  #sendTrailers(): void {
    const block = this.#trailers!;
    this.#trailers = undefined;
    this.headersSent = true;
    if (block.length === 0) this.#connection.sender.endStream(this.id);
    else this.#connection.sender.headerBlock(this.id, block, true);
    this.#afterEnd();
  }

  #afterEnd(): void {
    // A client that still sends is told that nobody listens, as grpc-go does.
    if (!this.remoteEnded) this.#connection.sender.reset(this.id, ErrorCode.noError);
    this.#connection.forget(this);
  }

  /** Called now and then. The error is an internal one, for after that etcd's client takes a watch up again where it was. */
  endIfUnread(): void {
    if (this.#isUnread) this.reset(ErrorCode.internalError);
    else this.#isUnread = this.#queuedBytes > 0;
  }

  /** Resets the stream. */
  reset(code: ErrorCode): void {
    if (this.closed) return;
    this.#connection.sender.reset(this.id, code);
    this.#connection.forget(this);
  }

  /** Called by the connection when it forgets the stream. */
  close(): void {
    if (this.closed) return;
    this.count(-this.#countedBytes);
    this.closed = true;
    this.#leaveToSocket();
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#lastPart = undefined;
    this.#held = [];
    this.#heldHead = 0;
    this.#trailers = undefined;
    this.events?.closed();
  }
}
