/**
 * Requests that wait for an answer, by id. Bounded; every one is answered exactly once: by its result, by a
 * time-out, or because the process stops.
 */

import { assert } from "../base/assert.ts";
import { TransientMap } from "../base/transient-map.ts";
import type { Caller } from "../gateway/backend.ts";

interface Waiting<Answer> {
  readonly done: (answer: Answer) => void;
  readonly deadlineMs: number;
  readonly caller: Caller | undefined;
}

/** All requests of one kind have the same time-out, so they end in the order in which they were added. */
export class Pending<Answer> {
  readonly #waiting = new TransientMap<number, Waiting<Answer>>();
  readonly #timeoutMs: number;
  readonly #limit: number;
  #nextId = 1;
  #longestMs = 0;

  constructor(options: { readonly timeoutMs: number; readonly limit: number }) {
    this.#timeoutMs = options.timeoutMs;
    this.#limit = options.limit;
  }

  get size(): number {
    return this.#waiting.size;
  }

  get full(): boolean {
    return this.#waiting.size >= this.#limit;
  }

  /** The id under which `done` is answered. The caller has checked `full`. */
  add(done: (answer: Answer) => void, nowMs: number, caller?: Caller): number {
    assert(!this.full, "more requests are pending than the limit allows");
    const id = this.#nextId++;
    this.#waiting.set(id, { done, deadlineMs: nowMs + this.#timeoutMs, caller });
    return id;
  }

  /** Whether it has no answer yet, and its caller still wants one. */
  readonly isAwaited = (id: number): boolean => {
    const waiting = this.#waiting.get(id);
    return waiting !== undefined && waiting.caller?.isGivenUp !== true;
  };

  /** Answers one request; false when it was answered before (it timed out, and its result came after all). */
  answer(id: number, answer: Answer, nowMs: number): boolean {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return false;
    this.#waiting.delete(id);
    this.#longestMs = Math.max(this.#longestMs, this.#waitedMs(waiting, nowMs));
    waiting.done(answer);
    return true;
  }

  #waitedMs({ deadlineMs }: Waiting<Answer>, nowMs: number): number {
    return nowMs - (deadlineMs - this.#timeoutMs);
  }

  /** The longest wait of all that were answered since this was asked last, or wait now. */
  takeLongestWaitMs(nowMs: number): number {
    const [oldest] = this.#waiting.values();
    const longestMs = Math.max(this.#longestMs, oldest === undefined ? 0 : this.#waitedMs(oldest, nowMs));
    this.#longestMs = 0;
    return longestMs;
  }

  /** Answers all that have waited too long; the number of them. */
  expire(nowMs: number, answer: Answer): number {
    let expired = 0;
    for (const [id, waiting] of this.#waiting) {
      if (waiting.deadlineMs > nowMs) break;
      this.answer(id, answer, nowMs);
      expired++;
    }
    return expired;
  }

  /** Answers all. */
  end(answer: Answer, nowMs: number): void {
    for (const id of [...this.#waiting.keys()]) this.answer(id, answer, nowMs);
  }
}
