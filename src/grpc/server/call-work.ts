/** What all calls have in common, wherever they come from: whose they are, their turns, their end. */

import { fitted } from "../held-bytes.ts";
import type { Waste } from "../http2/waste.ts";
import { type ClientShare, TINY_ANSWER_BYTES } from "../memory.ts";
import { GrpcCode, type GrpcStatus } from "../status.ts";
import { Errand, type Step, type Turns } from "../turns.ts";
import type { DeadlineQueue } from "./deadline.ts";
import type { LongMessages } from "./long-messages.ts";
import type { Call, CallSeat, Method, Origin } from "./method.ts";
import { Patience } from "./patience.ts";

export const TOO_SLOW: GrpcStatus = { code: GrpcCode.canceled, message: "the request did not come in time" };
const NO_PROGRESS = () => 0;

/** What all calls of a server share. */
export interface CallContext {
  readonly messageSizeBytesMax: number;
  /** A message that was begun has so long to be complete, and an answer to be read on. */
  readonly progressTimeoutMs: number;
  readonly deadlines: DeadlineQueue;
  /** Bytes of gRPC messages, with their prefixes. */
  readonly traffic: Traffic;
  readonly turns: Turns;
  /** Bytes that each client's messages have unpacked to, beyond the usual. */
  readonly unpacked: Waste;
  /** And the milliseconds that it has taken. */
  readonly unpackingTime: Waste;
  readonly longMessages: LongMessages;
  /** What a request is refused with while others take too much memory. */
  readonly noRoom: GrpcStatus;
  /** Turns what a handler threw into a status; errors of our own go to the log and end as Unknown. */
  readonly statusOfThrown: (error: unknown, method: Method) => GrpcStatus;
}

/** Counts what clients sent and got. */
export interface Traffic {
  receivedBytes: number;
  sentBytes: number;
}

export abstract class CallWork<M extends Method> implements Call {
  finished = false;
  whenOver: (() => void) | undefined;
  readonly seat: CallSeat;
  readonly token: string | undefined;
  readonly headSizeBytes: number;
  protected readonly method: M;
  protected readonly context: CallContext;
  /** What the answer takes so far. */
  protected heldBytes = 0;
  /** What it would take at first (`mayBegin`); 0 where that is tiny. */
  protected wantedBytes = 0;
  #isWhole = false;
  readonly #startedMs: number;
  readonly #needsNoRoom: boolean;
  #requestSizeBytes: number;
  /** The request counts while there are any. */
  #retainers = 0;
  /** The call itself is one of them. */
  #isRetained = false;
  /** Until its one request is there. */
  #asking: Patience | undefined;
  /** A call that is over is counted no more, so that none of these may hold it until its turn. */
  #errands: Errand[] | undefined;

  constructor(method: M, context: CallContext, { seat, token, headSizeBytes, needsNoRoom = false }: Origin) {
    this.#needsNoRoom = needsNoRoom;
    this.method = method;
    this.context = context;
    this.seat = seat;
    this.token = token;
    this.headSizeBytes = headSizeBytes;
    this.#requestSizeBytes = headSizeBytes;
    this.#startedMs = performance.now();
    method.stats.started++;
  }

  get isGivenUp(): boolean {
    return this.finished;
  }

  get client(): ClientShare {
    return this.seat.memory.client;
  }

  protected get tookMs(): number {
    return performance.now() - this.#startedMs;
  }

  abstract fail(status: GrpcStatus): void;

  expectRequest(): void {
    const { deadlines, progressTimeoutMs } = this.context;
    if (this.finished) return;
    this.#asking = new Patience(deadlines, progressTimeoutMs, NO_PROGRESS, 1, () => this.fail(TOO_SLOW));
  }

  noteRequest(): void {
    this.#asking?.stop();
    this.#asking = undefined;
  }

  /** Counts the one request of a call until its end, and gives what is to be read; undefined when the call has failed. */
  protected admit(message: Buffer): Buffer | undefined {
    const kept = this.seat.memory.hasManyRequests ? fitted(message) : message;
    // What is read of it is copies, and views that keep all that came with it.
    this.#requestSizeBytes += kept.length + kept.buffer.byteLength;
    this.#isRetained = this.retain();
    if (!this.finished) return kept;
    this.letGo();
    return undefined;
  }

  /** Undoes `admit`. */
  protected letGo(): void {
    if (!this.#isRetained) return;
    this.#isRetained = false;
    this.release();
  }

  keep(sizeBytes: number): boolean {
    const isCounted = this.#retainers > 0;
    if (isCounted && !this.#hasRoomFor(this.#requestSizeBytes + sizeBytes)) return false;
    this.#requestSizeBytes += sizeBytes;
    if (isCounted) this.seat.memory.addRequest(sizeBytes);
    return true;
  }

  retain(): boolean {
    if (this.#retainers === 0 && !this.#hasRoomFor(this.#requestSizeBytes)) return false;
    if (this.#retainers++ === 0) this.seat.memory.addRequest(this.#requestSizeBytes);
    return true;
  }

  release(): void {
    if (--this.#retainers === 0) this.seat.memory.addRequest(-this.#requestSizeBytes);
  }

  #hasRoomFor(sizeBytes: number): boolean {
    if (this.#needsNoRoom || this.seat.memory.hasRoomForRequest(sizeBytes)) return true;
    this.fail(this.context.noRoom);
    return false;
  }

  inTurn(work: () => void): void {
    this.context.turns.run(this.seat.lane, this.stepOf(work));
  }

  /** A step that does the work once, unless the call is over by then. */
  protected stepOf(work: () => void): Step {
    const once = this.#untilOver(() => {
      this.attempt(work);
      this.#forget(once);
      return false;
    });
    return once;
  }

  #untilOver(step: Step): Step {
    const errand = new Errand(step);
    if (this.finished) errand.cancel();
    else (this.#errands ??= []).push(errand);
    return errand.step;
  }

  /** A stream begins anew behind each wait for its reader, a million times if that likes. */
  #forget(done: Step): void {
    if (!this.finished) this.#errands = this.#errands?.filter(({ step }) => step !== done);
  }

  mayBegin(sizeBytes: number, isWhole = true): boolean {
    if (sizeBytes < TINY_ANSWER_BYTES) return true;
    this.wantedBytes = sizeBytes;
    this.#isWhole = isWhole;
    const { memory } = this.seat;
    if (memory.mayGrow(this, sizeBytes, () => {}, isWhole)) return true;
    if (memory.isInTooLongLine(this)) this.fail(this.context.noRoom);
    return false;
  }

  inTurns(step: () => boolean): void {
    const { seat, context } = this;
    const part = this.#untilOver(() => {
      if (!seat.memory.mayGrow(this, this.heldBytes || this.wantedBytes, goOn, this.#isWhole)) return false;
      let more = false;
      this.attempt(() => {
        more = step();
      });
      if (!more) this.#forget(part);
      return more && !this.finished;
    });
    const goOn = (): void => context.turns.add(seat.lane, part);
    goOn();
  }

  attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.fail(this.context.statusOfThrown(error, this.method));
    }
  }

  /** Gives back what this kind of call holds, at its end. */
  protected abstract free(): void;

  /** Books the end of the call, once. Never throws: nobody could tell the client any more that the call is over. */
  protected settle(code: GrpcCode): void {
    this.finished = true;
    try {
      for (const errand of this.#errands ?? []) errand.cancel();
      this.noteRequest();
      // First: what else it holds goes with its connection at the latest.
      this.letGo();
      this.free();
      this.method.stats.end(code, this.tookMs);
    } catch (error) {
      // For the log.
      this.context.statusOfThrown(error, this.method);
    }
    if (this.whenOver !== undefined) this.attempt(this.whenOver);
  }
}
