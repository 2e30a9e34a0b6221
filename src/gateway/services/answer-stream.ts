/** Calls that answer one request with many messages. */
import type { StreamCall, StreamHandler } from "../../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { ServiceContext } from "./context.ts";

/** grpc-go's words for a number of requests other than one. */
function violation(what: string): GrpcStatus {
  return {
    code: GrpcCode.internal,
    message: `cardinality violation: received ${what} non-client-streaming RPC`,
  };
}

export abstract class AnswerStream<Request> implements StreamHandler {
  protected readonly call: StreamCall;
  /** Its request, and what `countAsUnread` was given since. */
  protected countedBytes = 0;
  #request: { readonly content: Request } | undefined;

  constructor(call: StreamCall) {
    this.call = call;
    call.expectRequest();
  }

  protected abstract read(message: Buffer): Request;

  /** The request is there, and no other one. */
  protected abstract begin(request: Request): void;

  message(message: Buffer): void {
    if (this.#request !== undefined) {
      this.call.fail(violation("multiple request messages for"));
      return;
    }
    this.#request = { content: this.read(message) };
    // For the connection while the call is open, and as a request while a read waits, which may be longer.
    this.call.keep(message.length);
    this.countAsUnread(message.length);
  }

  /** Counts memory whose size a client can choose, also towards what unread answers may hold; or (negative) gives it back. */
  protected countAsUnread(sizeBytes: number): void {
    this.countedBytes += sizeBytes;
    this.call.count(sizeBytes);
  }

  halfClose(): void {
    this.call.noteRequest();
    if (this.#request === undefined) this.call.fail(violation("no request message from"));
    else this.begin(this.#request.content);
  }

  abstract drain(): void;
  abstract close(): void;
}

/** Frames of an answer; undefined where a part of the work made none. */
export type Frames = Generator<Buffer | undefined, void, void>;

/** An answer of any length that is made as fast as the client reads it, so that little of it is held at any time. */
export abstract class PacedAnswer<Request> extends AnswerStream<Request> {
  protected readonly context: ServiceContext;
  #frames: Frames | undefined;
  #isSerializable = false;
  #isFull = false;
  /** Written since all was sent last. */
  #heldBytes = 0;

  constructor(call: StreamCall, context: ServiceContext) {
    super(call);
    this.context = context;
  }

  /** Answers with these, as of now or, unless `isSerializable`, of all that was acknowledged before the call. */
  protected answer(isSerializable: boolean, begin: () => Frames): void {
    this.#isSerializable = isSerializable;
    this.context.whenReadable(this.call, isSerializable, () => {
      this.#frames = begin();
      this.call.inTurns(this.#step);
    });
  }

  readonly #step = (): boolean => {
    const { call, context } = this;
    if (context.refused(call, this.#isSerializable)) return false;
    if (call.bufferedBytes === 0) this.#heldBytes = 0;
    if (!context.unread.hasRoom(call)) return this.#wait();
    const next = this.#frames!.next();
    if (next.value !== undefined) {
      this.#heldBytes += next.value.length;
      call.write(next.value);
    }
    if (call.finished) return false;
    // Its end waits, too: what is unread of a call that is over could not be dropped.
    const isFull = next.done || call.crowded || this.#heldBytes >= context.limits.streamBufferSizeBytesMax;
    if (isFull && call.bufferedBytes > 0) return this.#wait();
    if (next.done) call.finish();
    return !next.done;
  };

  /** For its reader, or else for room. */
  #wait(): false {
    const { call, context } = this;
    this.#isFull = call.bufferedBytes > 0;
    if (this.#isFull) context.unread.add(call, this.#heldBytes + this.countedBytes);
    else context.unread.waitForRoom(call, () => call.inTurns(this.#step));
    return false;
  }

  drain(): void {
    if (!this.#isFull) return;
    this.#isFull = false;
    this.context.unread.forget(this.call);
    this.call.inTurns(this.#step);
  }

  close(): void {
    this.context.unread.forget(this.call);
  }
}
