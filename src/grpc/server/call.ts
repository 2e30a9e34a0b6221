/** One gRPC call on an HTTP/2 stream. The hot path of the door: constant header blocks, no closures. */

import type { Http2Connection } from "../http2/connection.ts";
import { ErrorCode } from "../http2/constants.ts";
import { encodeHeaders } from "../http2/hpack.ts";
import type { Http2Stream, StreamEvents } from "../http2/stream.ts";
import { DEADLINE_EXCEEDED, GrpcCode, type GrpcStatus, TOOK_TRAILER } from "../status.ts";
import { type CallContext, CallWork, TOO_SLOW } from "./call-work.ts";
import type { Expiring } from "./deadline.ts";
import { MessageAssembler, PREFIX_SIZE_BYTES } from "./message-assembler.ts";
import type {
  Method,
  Origin,
  StreamCall,
  StreamHandler,
  StreamMethod,
  UnaryCall,
  UnaryMethod,
} from "./method.ts";
import { Patience } from "./patience.ts";
import { HEADERS, statusFields } from "./status-headers.ts";

/** Where a call runs. */
export interface CallPlace extends Origin {
  readonly seat: Http2Connection;
  readonly stream: Http2Stream;
  readonly context: CallContext;
  /** Compression that the client says it uses. */
  readonly encoding: string | undefined;
  readonly requestName: string | undefined;
}

const RESPONSE_HEADERS = encodeHeaders(HEADERS);
const OK_TRAILERS = encodeHeaders([["grpc-status", "0"]]);
/** What a client has to read of an answer in the time that it has to go on, if there is so much left. */
const READ_BYTES_MIN = 64 * 1024;
/** Pieces of a response of at most this size are joined: one write costs less then. */
const JOINED_RESPONSE_BYTES = 16_384;
/** gRPC's clients take no more. */
const RESPONSE_BYTES_MAX = 0x7fffffff;

/** grpc-go's words for requests that end too soon. */
const CUT_SHORT = "unexpected EOF";
const EMPTY_REQUEST: GrpcStatus = { code: GrpcCode.unknown, message: "EOF" };
const HALF_REQUEST: GrpcStatus = { code: GrpcCode.unknown, message: CUT_SHORT };
const HALF_MESSAGE: GrpcStatus = { code: GrpcCode.internal, message: CUT_SHORT };

abstract class Http2Call<M extends Method> extends CallWork<M> implements Expiring, StreamEvents {
  deadlineSlot = -1;
  protected readonly stream: Http2Stream;
  protected readonly connection: Http2Connection;
  protected readonly encoding: string | undefined;
  protected assembler: MessageAssembler | undefined;
  /** Its answer was long, so that others may wait for its end. */
  #isLong = false;
  /** While a message is not complete, or a long answer not read. */
  #patience: Patience | undefined;
  #messagesTaken = 0;
  #stopUnpacking: (() => void) | undefined;

  constructor(method: M, place: CallPlace) {
    super(method, place.context, place);
    this.stream = place.stream;
    this.connection = place.seat;
    this.encoding = place.encoding;
    place.stream.events = this;
  }

  abstract data(chunk: Buffer): void;
  abstract end(): void;
  abstract drained(): void;

  /** Runs out after so many milliseconds. */
  expireAfter(timeoutMs: number): void {
    if (!this.finished) this.context.deadlines.add(this, timeoutMs);
  }

  expire(): void {
    this.deadlineSlot = -1;
    this.fail(DEADLINE_EXCEEDED);
  }

  /** Ends the call with an error: in the headers when nothing was sent, else in the trailers. */
  fail(status: GrpcStatus): void {
    if (this.finished) return;
    this.settle(status.code);
    const fields = statusFields(status);
    this.stream.end(encodeHeaders(this.stream.headersSent ? fields : [...HEADERS, ...fields]));
  }

  closed(): void {
    this.#patience?.stop();
    if (this.#isLong || this.wantedBytes > 0) this.connection.memory.forget(this);
    if (!this.finished) this.settle(GrpcCode.canceled);
  }

  hold(sizeBytes: number): void {
    this.stream.count(sizeBytes - this.heldBytes);
    this.heldBytes = sizeBytes;
    this.#isLong = true;
  }

  /** From here on the client has to go on reading the answer. */
  protected expectReading(): void {
    const { stream, context } = this;
    this.#patience?.stop();
    this.#patience = new Patience(
      context.deadlines,
      context.progressTimeoutMs,
      () => -stream.queuedBytes,
      READ_BYTES_MIN,
      () => stream.reset(ErrorCode.cancel),
    );
  }

  protected free(): void {
    if (this.deadlineSlot >= 0) this.context.deadlines.remove(this);
    this.assembler?.clear();
    this.#stopUnpacking?.();
    this.#stopUnpacking = undefined;
  }

  /** Puts chunks together. `take` does the same each time. */
  protected assemble(chunk: Buffer, take: (message: Buffer) => void): void {
    const { context, stream } = this;
    const counted = (message: Buffer): void => {
      this.#messagesTaken++;
      take(message);
    };
    this.assembler ??= new MessageAssembler(
      context.messageSizeBytesMax,
      (sizeBytes) => stream.count(sizeBytes),
      {
        bytes: (sizeBytes) => context.unpacked.charge(this.client.name, sizeBytes, performance.now()) === 0,
        time: (durationMs) =>
          context.unpackingTime.charge(this.client.name, durationMs, performance.now()) === 0,
        elsewhere: (packed) => this.#unpack(packed, counted),
        later: () => {
          stream.holdChunk();
          stream.finishChunk(0, () => this.assemble(Buffer.alloc(0), take));
        },
      },
    );
    this.#assembled(this.assembler.push(chunk, this.encoding, counted));
  }

  #unpack(packed: Buffer, take: (message: Buffer) => void): void {
    this.stream.holdChunk();
    this.#stopUnpacking = this.context.longMessages.add(packed, this.connection.memory, (result) => {
      this.#stopUnpacking = undefined;
      const sizeBytes = result instanceof Uint8Array ? result.buffer.byteLength : 0;
      this.stream.finishChunk(sizeBytes, () => this.#assembled(this.assembler!.goOn(result, take)));
    });
    if (this.#stopUnpacking === undefined) this.fail(this.context.noRoom);
  }

  #assembled(failure: GrpcStatus | undefined): void {
    const { context } = this;
    if (this.finished) this.assembler!.clear();
    else if (failure !== undefined) this.fail(failure);
    else if (this.assembler!.incomplete) {
      this.#patience ??= new Patience(
        context.deadlines,
        context.progressTimeoutMs,
        () => this.#messagesTaken,
        1,
        () => this.fail(TOO_SLOW),
      );
    } else {
      this.#patience?.stop();
      this.#patience = undefined;
    }
  }
}

/** A call with one request and one response. */
export class UnaryHttp2Call extends Http2Call<UnaryMethod> implements UnaryCall {
  readonly requestName: string | undefined;
  #dispatched = false;

  constructor(method: UnaryMethod, place: CallPlace) {
    super(method, place);
    this.requestName = place.requestName;
    this.expectRequest();
  }

  data(chunk: Buffer): void {
    this.context.traffic.receivedBytes += chunk.length;
    if (this.finished || this.#dispatched) return;
    const sizeBytes = chunk.length - PREFIX_SIZE_BYTES;
    // Nearly every request arrives in one piece, and not compressed.
    if (
      this.assembler === undefined &&
      sizeBytes >= 0 &&
      sizeBytes <= this.context.messageSizeBytesMax &&
      chunk[0] === 0 &&
      chunk.readUInt32BE(1) === sizeBytes
    ) {
      this.#dispatch(chunk.subarray(PREFIX_SIZE_BYTES));
      return;
    }
    this.assemble(chunk, (message) => this.#dispatch(message));
  }

  #dispatch(message: Buffer): void {
    if (this.#dispatched || this.finished) return;
    this.#dispatched = true;
    this.noteRequest();
    const request = this.admit(message);
    if (request === undefined) return;
    if (this.connection.backlog.lasts) this.#handleLater(request);
    else this.#handle(request);
  }

  #handleLater(request: Buffer): void {
    this.connection.backlog.add(this.stepOf(() => this.#handle(request)));
  }

  #handle(request: Buffer): void {
    try {
      this.method.handle(request, this);
    } catch (error) {
      this.fail(this.context.statusOfThrown(error, this.method));
    }
  }

  end(): void {
    if (!this.#dispatched) this.fail(this.assembler?.begun === true ? HALF_REQUEST : EMPTY_REQUEST);
  }

  drained(): void {}

  waitLong(sizeBytes: number): void {
    this.letGo();
    this.hold(sizeBytes);
  }

  reply(frame: Buffer): void {
    if (this.finished) return;
    this.settle(GrpcCode.ok);
    this.context.traffic.sentBytes += frame.length;
    const { stream } = this;
    const trailers = this.requestName === undefined ? OK_TRAILERS : this.#timedTrailers();
    if (this.connection.sender.responseAtOnce(stream, RESPONSE_HEADERS, frame, trailers) || stream.closed)
      return;
    this.#send([frame], trailers);
  }

  /** Who asks several servers hears from each how long it took there. */
  #timedTrailers(): Buffer {
    return encodeHeaders([
      ["grpc-status", "0"],
      [TOOK_TRAILER, this.tookMs.toFixed(3)],
    ]);
  }

  replyInPieces(pieces: readonly Buffer[]): void {
    let sizeBytes = 0;
    for (const piece of pieces) sizeBytes += piece.length;
    if (sizeBytes <= JOINED_RESPONSE_BYTES) {
      this.reply(Buffer.concat(pieces, sizeBytes));
      return;
    }
    if (this.finished) return;
    if (sizeBytes > RESPONSE_BYTES_MAX) {
      const message = `trying to send message larger than max (${sizeBytes} vs. ${RESPONSE_BYTES_MAX})`;
      this.fail({ code: GrpcCode.resourceExhausted, message });
      return;
    }
    this.settle(GrpcCode.ok);
    this.context.traffic.sentBytes += sizeBytes;
    this.#send(pieces, OK_TRAILERS);
  }

  #send(pieces: readonly Buffer[], trailers: Buffer): void {
    const { stream } = this;
    // From here on the stream counts what is not sent.
    this.hold(0);
    stream.sendHeaders(RESPONSE_HEADERS);
    for (const piece of pieces) stream.write(piece);
    stream.end(trailers);
    if (!stream.closed) this.expectReading();
  }
}

/** A call with any number of requests and responses. */
export class StreamHttp2Call extends Http2Call<StreamMethod> implements StreamCall {
  #handler: StreamHandler | undefined;
  #over = false;
  #whenClosed: (() => void) | undefined;

  /** Hands the call to its service; `whenClosed` is called when it is over. */
  start(whenClosed: (() => void) | undefined): void {
    this.#whenClosed = whenClosed;
    try {
      this.#handler = this.method.open(this);
    } catch (error) {
      this.fail(this.context.statusOfThrown(error, this.method));
    }
    // The service may have ended the call before there was a handler to tell.
    if (this.finished) this.#close();
  }

  get bufferedBytes(): number {
    return this.stream.queuedBytes;
  }

  get crowded(): boolean {
    return this.connection.memory.isLarge;
  }

  count(sizeBytes: number): void {
    this.stream.count(sizeBytes);
  }

  data(chunk: Buffer): void {
    this.context.traffic.receivedBytes += chunk.length;
    if (this.finished) return;
    this.assemble(chunk, (message) => {
      if (this.finished) return;
      try {
        this.#handler?.message(message);
      } catch (error) {
        this.fail(this.context.statusOfThrown(error, this.method));
      }
    });
  }

  end(): void {
    if (this.assembler?.begun === true) this.fail(HALF_MESSAGE);
    if (!this.finished) this.attempt(() => this.#handler?.halfClose());
  }

  drained(): void {
    if (!this.finished) this.attempt(() => this.#handler?.drain());
  }

  write(frames: Buffer): void {
    if (this.finished) return;
    this.context.traffic.sentBytes += frames.length;
    if (!this.stream.headersSent) this.stream.sendHeaders(RESPONSE_HEADERS);
    this.stream.write(frames);
  }

  finish(status?: GrpcStatus): void {
    if (this.finished) return;
    if (status !== undefined) {
      this.fail(status);
      return;
    }
    this.settle(GrpcCode.ok);
    if (!this.stream.headersSent) this.stream.sendHeaders(RESPONSE_HEADERS);
    this.stream.end(OK_TRAILERS);
  }

  abort(): void {
    // gRPC's clients take this code for `ResourceExhausted`.
    this.stream.reset(ErrorCode.enhanceYourCalm);
  }

  pause(): void {
    this.stream.pause();
  }

  resume(): void {
    this.stream.resume();
  }

  protected override settle(code: GrpcCode): void {
    super.settle(code);
    this.#close();
  }

  #close(): void {
    if (this.#whenClosed !== undefined) this.attempt(this.#whenClosed);
    if (this.#over || this.#handler === undefined) return;
    this.#over = true;
    try {
      this.#handler.close();
    } catch (error) {
      // The call is over already: this is for the log.
      this.context.statusOfThrown(error, this.method);
    }
  }
}
