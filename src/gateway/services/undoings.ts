/**
 * What a client's calls have to take back when they are over. No end of a connection stops that work or frees its memory, so it has
 * bounds of its own: on what waits, on what is under way, and on what is tried while nothing gets done.
 */
import type { ConnectionMemory } from "../../grpc/memory.ts";
import { GrpcCode } from "../../grpc/status.ts";
import { BACKEND_STATUS, StatusError } from "../errors.ts";

/** Beyond this its client gets no more places. All calls of one connection take less. */
const MANY_SIZE_BYTES = 32 * 2 ** 20;
/** No more are begun beside so much: 500 with short names. Their requests are let in whether there is room or not. */
const UNDER_WAY_SIZE_BYTES = 2 * 2 ** 20;
/** They are earned while none is under way, and so many can be saved up. */
const LOOKS = { perSecond: 1, max: 32 } as const;
const PAUSE_MS = 1_000;
const LIFE_MS = 3_600_000;

type Memory = Pick<ConnectionMemory, "addRequest">;

interface Undoing {
  readonly work: () => Promise<unknown>;
  readonly sizeBytes: number;
  readonly memory: Memory;
  readonly untilMs: number;
  /** Only the first call counts. */
  readonly tried: (result: Promise<unknown> | undefined) => void;
  next: Undoing | undefined;
}

export class Undoings {
  #first: Undoing | undefined;
  #last: Undoing | undefined;
  #sizeBytes = 0;
  #underWayBytes = 0;
  /** The last try has come to nothing: then one is made after each pause. */
  #isFailing = false;
  #pause: NodeJS.Timeout | undefined;
  #looksLeft: number = LOOKS.max;
  #looksCountedMs = 0;
  #isLooking = false;
  #lastLook: Promise<unknown> = Promise.resolve();

  get areMany(): boolean {
    return this.#sizeBytes >= MANY_SIZE_BYTES;
  }

  /** Gives what comes of the first try. Where this master gets nothing done it goes on trying for an hour: `work` must be good to do twice. */
  add(work: () => Promise<unknown>, sizeBytes: number, memory: Memory): Promise<unknown> {
    return new Promise((tried) => {
      this.#sizeBytes += sizeBytes;
      memory.addRequest(sizeBytes);
      this.#append({ work, sizeBytes, memory, untilMs: performance.now() + LIFE_MS, tried, next: undefined });
      this.#goOn();
    });
  }

  /** For a part of an undoing that may read a whole queue. These are done one at a time, and not at all where there have been many. */
  async look(work: () => Promise<void>): Promise<void> {
    const nowMs = performance.now();
    const earned = this.#isLooking ? 0 : ((nowMs - this.#looksCountedMs) / 1000) * LOOKS.perSecond;
    this.#looksLeft = Math.min(this.#looksLeft + earned, LOOKS.max);
    this.#looksCountedMs = nowMs;
    if (this.#looksLeft < 1) return;
    this.#looksLeft--;
    const ended = this.#lastLook.then(() => this.#look(work));
    this.#lastLook = ended.catch(() => {});
    return ended;
  }

  async #look(work: () => Promise<void>): Promise<void> {
    this.#isLooking = true;
    try {
      await work();
    } catch (error) {
      // It is tried again, after a pause.
      if (passes(error)) this.#looksLeft++;
      throw error;
    } finally {
      this.#isLooking = false;
      this.#looksCountedMs = performance.now();
    }
  }

  #append(undoing: Undoing): void {
    if (this.#first === undefined) this.#first = undoing;
    else this.#last!.next = undoing;
    this.#last = undoing;
  }

  #goOn(): void {
    while (this.#first !== undefined && this.#pause === undefined) {
      if (this.#underWayBytes >= (this.#isFailing ? 1 : UNDER_WAY_SIZE_BYTES)) return;
      const undoing = this.#first;
      this.#first = undoing.next;
      if (this.#first === undefined) this.#last = undefined;
      undoing.next = undefined;
      if (performance.now() < undoing.untilMs) void this.#try(undoing);
      else this.#end(undoing);
    }
  }

  async #try(undoing: Undoing): Promise<void> {
    this.#underWayBytes += undoing.sizeBytes;
    const result = undoing.work();
    undoing.tried(result);
    this.#isFailing = await result.then(() => false, passes);
    this.#underWayBytes -= undoing.sizeBytes;
    if (this.#isFailing) {
      // Last, or one that always fails would hold up all others.
      this.#append(undoing);
      this.#pause ??= setTimeout(this.#endPause, PAUSE_MS).unref();
    } else this.#end(undoing);
    this.#goOn();
  }

  readonly #endPause = (): void => {
    this.#pause = undefined;
    this.#goOn();
  };

  #end({ tried, sizeBytes, memory }: Undoing): void {
    tried(undefined);
    this.#sizeBytes -= sizeBytes;
    memory.addRequest(-sizeBytes);
  }
}

/** Tries that have timed out can fill the room for requests. */
function passes(error: unknown): boolean {
  if (!(error instanceof StatusError)) return false;
  const { code, message } = error.status;
  return code === GrpcCode.unavailable || message === BACKEND_STATUS.tooManyRequests.message;
}
