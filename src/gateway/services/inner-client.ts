/** A client of this door's own services, for services that are made of others: all that it does is its caller's. */
import {
  decodeMessage,
  encodeMessage,
  type MessageOf,
  type MessageType,
} from "../../grpc/protobuf/message-type.ts";
import type {
  InnerAnswer,
  InnerCalls,
  InnerStreamCall,
  InnerUnaryCall,
} from "../../grpc/server/inner-call.ts";
import type { Call, Origin, UnaryCall } from "../../grpc/server/method.ts";
import type { Patience } from "../../grpc/server/patience.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import { Errand } from "../../grpc/turns.ts";
import { STORE_STATUS, StatusError } from "../errors.ts";
import { type Rpc, rpcs, type watchCreateRequest } from "../messages/etcd-api.ts";
import { HEAD_LENGTHS, MARKS } from "../watch/key-mark.ts";
import { Undoings } from "./undoings.ts";

type Range = MessageOf<typeof rpcs.range.request.specs>;
export type RangeResponse = MessageOf<typeof rpcs.range.response.specs>;
type WatchResponse = MessageOf<typeof rpcs.watch.response.specs>;
type Watched = MessageOf<typeof watchCreateRequest.specs> & { readonly mark?: string };
type AskTxn = (
  txn: MessageOf<typeof rpcs.txn.request.specs>,
) => Promise<MessageOf<typeof rpcs.txn.response.specs>>;
type Undoing = (ask: AskTxn) => Promise<unknown>;

/** A name is in the key, too. */
const KEPT_COPIES = 2;
/** The promises and closures of a call that waits for its turn. */
const QUEUED_SIZE_BYTES = 4096;
/** By client. */
const UNDOINGS = new WeakMap<object, Undoings>();
/** An answer that is passed on, and not read, keeps others waiting for so long at most. */
const IN_LINE_MS = 1_000;

export class InnerClient {
  readonly #calls: InnerCalls;
  readonly #call: Call;
  readonly #requestSizeBytes: number;
  readonly #queuedBytes: (() => number) | undefined;
  #watch: InnerStreamCall | undefined;
  #passedOn: InnerUnaryCall | undefined;
  #inLine: Patience | undefined;

  /**
   * @param requestSizeBytes of the caller's request
   * @param queuedBytes of a caller that is sent what is read and watched: what it has not read. Watches wait for that, and so do the reads
   * of its client's other calls, until `passedOn`
   */
  constructor(calls: InnerCalls, call: Call, requestSizeBytes: number, queuedBytes?: () => number) {
    this.#requestSizeBytes = requestSizeBytes;
    this.#calls = calls;
    this.#call = call;
    this.#queuedBytes = queuedBytes;
  }

  /** Whether nobody waits any more for what this is done for. */
  get isOver(): boolean {
    return this.#call.finished;
  }

  /** One call that writes. Rejects with StatusError. It ends with the caller's call, unless it has left for the other masters. */
  ask<Request, Response>(
    rpc: Rpc<MessageType<Request>, MessageType<Response>>,
    message: MessageOf<Request>,
  ): Promise<MessageOf<Response>> {
    return this.#inTurn(() => this.#ask(rpc, message, this.#call, this.#call), givenUp);
  }

  /**
   * Reads a range, and gives what `use` makes of it. Rejects with StatusError. It ends with the caller's call.
   *
   * @param use runs in the caller's turn, as nothing behind an `await` does: an answer may have megabytes
   * @param headLength has longer keys given `shortened` (key-mark.ts)
   */
  read<Made>(range: Range, use: (response: RangeResponse) => Made, headLength?: number): Promise<Made> {
    return this.#inTurn(() => this.#read(range, use, headLength), givenUp);
  }

  /** Those of the caller's client. */
  get undoings(): Undoings {
    const { memory } = this.#call.seat;
    const undoings = UNDOINGS.get(memory.client) ?? new Undoings();
    UNDOINGS.set(memory.client, undoings);
    return undoings;
  }

  /**
   * Takes back what a write of this call has done, also when the call is over: see `Undoings.add`. It must write nothing that touches many
   * keys, or its tries would use up the share for that, and so have each other refused.
   */
  undo(work: Undoing): Promise<unknown> {
    // What outlasts its call is not counted by that any more.
    const sizeBytes = QUEUED_SIZE_BYTES + this.#call.headSizeBytes + KEPT_COPIES * this.#requestSizeBytes;
    return this.undoings.add(() => work(this.#askFirst), sizeBytes, this.#call.seat.memory);
  }

  /** No end of a connection frees it, so its client must not be able to put it off. */
  readonly #askFirst: AskTxn = (txn) =>
    new Promise((resolve) => {
      this.#calls.beforeAllElse(this.#call, () => {
        const { seat, token, headSizeBytes } = this.#call;
        // Undoings count as requests: where they fill the room for those, each would have the others refused.
        resolve(this.#ask(rpcs.txn, txn, { seat, token, headSizeBytes, needsNoRoom: true }));
        return false;
      });
    });

  /**
   * What follows an `await` is in nobody's turn, thousands of calls can go on at once, and each has its token checked.
   *
   * @param instead where the caller's call is over before
   */
  #inTurn<Result>(begin: () => Promise<Result>, instead: () => Promise<Result>): Promise<Result> {
    if (this.isOver) return instead();
    return new Promise((resolve) => {
      const goOn = (work: () => Promise<Result>): false => {
        errand.cancel();
        this.#call.whenOver = undefined;
        resolve(work());
        return false;
      };
      const errand = new Errand(() => goOn(begin));
      this.#call.whenOver = () => goOn(instead);
      this.#calls.inTurns(this.#call, errand.step);
    });
  }

  #ask<Request, Response>(
    { path, request, response }: Rpc<MessageType<Request>, MessageType<Response>>,
    message: MessageOf<Request>,
    origin: Origin,
    outer?: Call,
  ): Promise<MessageOf<Response>> {
    // Whoever waits for a write keeps the caller's request, also when that call is over and counts no more.
    const { memory } = this.#call.seat;
    const keptBytes = KEPT_COPIES * this.#requestSizeBytes;
    return new Promise((resolve, reject) => {
      const encoded = encodeMessage(request, message);
      memory.addRequest(keptBytes);
      const done = (answer: InnerAnswer): void => {
        memory.addRequest(-keptBytes);
        if ("code" in answer) reject(new StatusError(answer));
        else resolve(decodeMessage(response, joined(answer)));
      };
      this.#calls.unary(origin, path, encoded, done, outer);
    });
  }

  #read<Made>(range: Range, use: (response: RangeResponse) => Made, headLength?: number): Promise<Made> {
    const { path, request, response } = rpcs.range;
    return new Promise((resolve, reject) => {
      const done = (answer: InnerAnswer): void => {
        // Or the caller's call would keep this promise, and what is in it.
        this.#call.whenOver = undefined;
        try {
          if ("code" in answer) reject(new StatusError(answer));
          else resolve(use(decodeMessage(response, joined(answer))));
        } catch (error) {
          reject(error);
        }
      };
      const inner = this.#calls.unary(this.#call, path, encodeMessage(request, range), done, this.#call);
      if (inner.finished) return;
      // In time: a range of keys is read in a later turn.
      if (headLength !== undefined) HEAD_LENGTHS.set(inner, headLength);
      if (this.#queuedBytes !== undefined) {
        this.#leaveLine();
        this.#passedOn = inner;
        inner.isPassedOn = true;
      }
      this.#call.whenOver = () => {
        inner.giveUp();
        reject(new StatusError(GIVEN_UP));
      };
    });
  }

  /**
   * Watches until `see` finds in a response what is waited for, and gives that; or undefined when the caller's call is
   * over before. Rejects with StatusError when the watch ends by itself.
   */
  watch<Found>(
    range: Watched,
    see: (response: WatchResponse) => Found | undefined,
  ): Promise<Found | undefined> {
    return this.#inTurn(
      () => this.#watchNow(range, see),
      () => Promise.resolve(undefined),
    );
  }

  #watchNow<Found>(
    { mark, ...range }: Watched,
    see: (response: WatchResponse) => Found | undefined,
  ): Promise<Found | undefined> {
    const queuedBytes = this.#queuedBytes;
    const { request, response: type, path } = rpcs.watch;
    const watched = new Promise<Found | undefined>((resolve, reject) => {
      const stream = this.#calls.stream(this.#call, path, {
        message: (bytes) => {
          const response = decodeMessage(type, bytes);
          const found = response.canceled ? undefined : see(response);
          if (response.canceled) reject(new StatusError(canceled(response)));
          else if (found === undefined) return;
          resolve(found);
          stream.giveUp();
        },
        over: (status) => reject(new StatusError(status ?? CLOSED)),
        get queuedBytes() {
          return queuedBytes?.() ?? 0;
        },
        pause: () => {},
        resume: () => {},
      });
      if (mark !== undefined) MARKS.set(stream, mark);
      this.#watch = stream;
      this.#call.whenOver = () => {
        stream.giveUp();
        resolve(undefined);
      };
      // Whoever waits here keeps the range, beside the watcher's copy.
      if (!stream.finished) stream.count((range.key?.length ?? 0) + (range.range_end?.length ?? 0));
      stream.message(encodeMessage(request, { create_request: range }));
    });
    // However it ends: both have the range, which does not count any more.
    return watched.finally(() => {
      this.#watch = undefined;
      this.#call.whenOver = undefined;
    });
  }

  /** What was read last is sent, or not wanted any more. */
  passedOn(): void {
    if (this.isOver) this.#leaveLine();
    else if (this.#passedOn?.finished !== true) return;
    else if (this.#queuedBytes!() === 0) this.#leaveLine();
    else this.#inLine ??= this.#calls.after(IN_LINE_MS, () => this.#leaveLine());
  }

  #leaveLine(): void {
    this.#inLine?.stop();
    this.#inLine = undefined;
    if (this.#passedOn !== undefined) this.#call.seat.memory.forget(this.#passedOn);
    this.#passedOn = undefined;
  }

  /** The caller has read all that it was sent. */
  drained(): void {
    this.passedOn();
    this.#watch?.drained();
  }
}

const GIVEN_UP: GrpcStatus = { code: GrpcCode.canceled, message: "context canceled" };
const CLOSED: GrpcStatus = { code: GrpcCode.unknown, message: "lost watcher waiting for delete" };

function givenUp(): Promise<never> {
  return Promise.reject(new StatusError(GIVEN_UP));
}

function joined(pieces: readonly Buffer[]): Buffer {
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
}

function canceled({ cancel_reason, compact_revision }: WatchResponse): GrpcStatus {
  if (compact_revision !== undefined) return STORE_STATUS.compacted;
  return { code: GrpcCode.unknown, message: cancel_reason ?? CLOSED.message };
}

/**
 * Answers a call with what `work` promises. An error has the code Unknown, whatever it is: etcd's own services of this kind
 * pass the text on and lose the code.
 */
export function answerWith(call: UnaryCall, work: Promise<Buffer>): void {
  // A client of which nothing is counted is forgotten with its last connection, and its undoings would then be nobody's.
  const { memory } = call.seat;
  memory.addRequest(1);
  work
    .finally(() => memory.addRequest(-1))
    .then(
      (frame) => call.attempt(() => call.reply(frame)),
      (error: unknown) => call.attempt(() => raise(error)),
    );
}

export function raise(error: unknown): never {
  if (!(error instanceof StatusError)) throw error;
  throw new StatusError({ code: GrpcCode.unknown, message: error.status.message });
}

/** An error that only these services have. */
export function complaint(message: string): StatusError {
  return new StatusError({ code: GrpcCode.unknown, message });
}
