/**
 * Calls of the door's own methods from within: for a client that speaks another language than gRPC, and for services
 * that are made of others. They are the client's, with its rights, its turns and its part of the memory.
 */
import { GrpcCode, type GrpcStatus } from "../status.ts";
import { type CallContext, CallWork } from "./call-work.ts";
import { MessageAssembler, PREFIX_SIZE_BYTES } from "./message-assembler.ts";
import type {
  Call,
  Method,
  Origin,
  StreamCall,
  StreamHandler,
  StreamMethod,
  UnaryCall,
  UnaryMethod,
} from "./method.ts";
import { Patience } from "./patience.ts";

/** So much JSON is read in about a millisecond. */
const SHORT_TEXT_SIZE_BYTES = 32_768;

/** An answer: a message, perhaps in pieces, or why there is none. */
export type InnerAnswer = readonly Buffer[] | GrpcStatus;

/** Where the answers of a stream go. */
export interface InnerReader {
  message(message: Buffer): void;
  /** The call is over; without a status all went well. */
  over(status: GrpcStatus | undefined): void;
  /** Drops what it has not passed on, for want of memory. Left out where it keeps nothing. */
  abort?(): void;
  /** What it was given and has not passed on. */
  readonly queuedBytes: number;
  pause(): void;
  resume(): void;
}

/** Finds methods by their paths and calls them. */
export class InnerCalls {
  readonly #methods: ReadonlyMap<string, Method>;
  readonly #context: CallContext;

  constructor(methods: readonly Method[], context: CallContext) {
    this.#methods = new Map(methods.map((method) => [method.path, method]));
    this.#context = context;
  }

  /**
   * `done` is called once, at once or later, unless `giveUp` is before.
   *
   * @param outer the call without which this one is not wanted any more
   */
  unary(
    origin: Origin,
    path: string,
    message: Buffer,
    done: (answer: InnerAnswer) => void,
    outer?: Call,
  ): InnerUnaryCall {
    const method = this.#methods.get(path) as UnaryMethod;
    return new InnerUnaryCall(method, this.#context, origin, message, done, outer);
  }

  stream(origin: Origin, path: string, reader: InnerReader): InnerStreamCall {
    return new InnerStreamCall(this.#methods.get(path) as StreamMethod, this.#context, origin, reader);
  }

  /**
   * Runs work for a client in parts, each in its turn, the first one now if there is time: `step` does one, returns
   * whether more is left, and never throws.
   *
   * @param textSizeBytes what the first part has to parse; where that is much, it waits for all short work
   */
  inTurns({ seat }: Origin, step: () => boolean, textSizeBytes = 0): void {
    if (textSizeBytes > SHORT_TEXT_SIZE_BYTES) this.#context.turns.addLong(seat.lane, step);
    else this.#context.turns.run(seat.lane, step);
  }

  /** The same for work before which nothing more is done for this client. */
  beforeAllElse({ seat }: Origin, step: () => boolean): void {
    this.#context.turns.addFirst(seat.memory.client, step);
  }

  /** Calls `end` as soon as `progress` grows by less than `growthMin` in the time that clients have to go on. */
  expect(progress: () => number, growthMin: number, end: () => void): Patience {
    const { deadlines, progressTimeoutMs } = this.#context;
    return new Patience(deadlines, progressTimeoutMs, progress, growthMin, end);
  }

  /** Calls `end` when so much time is over, unless it is stopped before. */
  after(timeoutMs: number, end: () => void): Patience {
    return new Patience(this.#context.deadlines, timeoutMs, () => 0, 1, end);
  }

  isStream(path: string): boolean {
    return this.#methods.get(path)?.kind === "stream";
  }
}

/** What comes from our own services is of any size. */
const ANY_SIZE = Number.POSITIVE_INFINITY;

export class InnerUnaryCall extends CallWork<UnaryMethod> implements UnaryCall {
  readonly requestName = undefined;
  /** Its answer is passed on: it stands in the line for room until its owner has the memory `forget` it, as one does that is unread. */
  isPassedOn = false;
  /** Until the call is over: it may keep what is made of the answer, and a call that is passed on is kept for longer. */
  #done: ((answer: InnerAnswer) => void) | undefined;
  readonly #outer: Call | undefined;

  constructor(
    method: UnaryMethod,
    context: CallContext,
    origin: Origin,
    message: Buffer,
    done: (answer: InnerAnswer) => void,
    outer: Call | undefined,
  ) {
    super(method, context, origin);
    this.#done = done;
    this.#outer = outer;
    const request = this.admit(message);
    if (request !== undefined) this.attempt(() => method.handle(request, this));
  }

  override get isGivenUp(): boolean {
    return this.finished || this.#outer?.finished === true;
  }

  /** Nobody waits for the answer any more. */
  giveUp(): void {
    if (!this.finished) this.settle(GrpcCode.canceled);
  }

  fail(status: GrpcStatus): void {
    if (this.finished) return;
    this.#end(status.code, status);
  }

  reply(frame: Buffer): void {
    this.replyInPieces([frame]);
  }

  replyInPieces(pieces: readonly Buffer[]): void {
    if (this.finished) return;
    const [first, ...others] = pieces;
    this.#end(GrpcCode.ok, [first!.subarray(PREFIX_SIZE_BYTES), ...others]);
  }

  #end(code: GrpcStatus["code"], answer: InnerAnswer): void {
    const done = this.#done!;
    this.#done = undefined;
    this.settle(code);
    done(answer);
  }

  waitLong(sizeBytes: number): void {
    this.letGo();
    this.hold(sizeBytes);
  }

  hold(sizeBytes: number): void {
    this.seat.memory.add(sizeBytes - this.heldBytes);
    this.heldBytes = sizeBytes;
  }

  protected free(): void {
    this.hold(0);
    if (!this.isPassedOn) this.seat.memory.forget(this);
  }
}

export class InnerStreamCall extends CallWork<StreamMethod> implements StreamCall {
  readonly #reader: InnerReader;
  readonly #assembler = new MessageAssembler(ANY_SIZE, (sizeBytes) => this.count(sizeBytes));
  readonly #handler: StreamHandler | undefined;
  #isClosed = false;

  constructor(method: StreamMethod, context: CallContext, origin: Origin, reader: InnerReader) {
    super(method, context, origin);
    this.#reader = reader;
    let handler: StreamHandler | undefined;
    this.attempt(() => {
      handler = method.open(this);
    });
    this.#handler = handler;
    // The service may have ended the call before there was a handler to tell.
    if (this.finished) this.#close();
  }

  /** The client's side: the next request, the end of them, and that what was written went out. */
  message(message: Buffer): void {
    if (!this.finished) this.attempt(() => this.#handler?.message(message));
  }

  halfClose(): void {
    if (!this.finished) this.attempt(() => this.#handler?.halfClose());
  }

  drained(): void {
    if (!this.finished) this.attempt(() => this.#handler?.drain());
  }

  /** Nobody reads the answers any more. */
  giveUp(): void {
    if (!this.finished) this.settle(GrpcCode.canceled);
  }

  get bufferedBytes(): number {
    return this.#reader.queuedBytes;
  }

  get crowded(): boolean {
    return this.seat.memory.isLarge;
  }

  count(sizeBytes: number): void {
    this.seat.memory.add(sizeBytes);
    this.heldBytes += sizeBytes;
  }

  write(frames: Buffer): void {
    if (!this.finished) this.#assembler.push(frames, undefined, this.#pass);
  }

  /** Who has found what it waited for hears no more. */
  readonly #pass = (message: Buffer): void => {
    if (!this.finished) this.#reader.message(message);
  };

  fail(status: GrpcStatus): void {
    this.finish(status);
  }

  finish(status?: GrpcStatus): void {
    if (this.finished) return;
    this.settle(status?.code ?? GrpcCode.ok);
    this.#reader.over(status);
  }

  abort(): void {
    this.#reader.abort?.();
    this.fail(this.context.noRoom);
  }

  pause(): void {
    this.#reader.pause();
  }

  resume(): void {
    this.#reader.resume();
  }

  protected free(): void {
    this.#assembler.clear();
    this.seat.memory.forget(this);
  }

  protected override settle(code: GrpcCode): void {
    super.settle(code);
    this.#close();
  }

  #close(): void {
    if (this.#isClosed || this.#handler === undefined) return;
    this.#isClosed = true;
    this.attempt(() => this.#handler!.close());
    this.attempt(() => this.count(-this.heldBytes));
  }
}
