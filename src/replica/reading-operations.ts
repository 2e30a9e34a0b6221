/**
 * Transactions whose answers take this member long wait here first, and get a third of its time. It reads their ranges while it
 * executes, where no turns share its thread out. What they will find cannot be told before, for they may change that themselves:
 * so it goes by what their client's answers have taken lately.
 */
import { MAX_OPERATIONS_PER_BUNDLE } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import { Fading } from "../consensus/patience.ts";
import { type WaitingBounds, type WaitingOperation, WaitingOperations } from "./waiting-operations.ts";

/** For each millisecond of reading so many pass before more is read, and so much may be had ahead. */
const TIMES = 3;
const AHEAD_MS = 100;
const DEBT_MAX_MS = 1_000;
const LONGEST_HALVES_MS = 2_000;
/** Beyond it the one that was answered longest ago is forgotten. */
const CLIENTS_MAX = 1024;

export class ReadingOperations {
  readonly waiting: WaitingOperations;
  readonly #outLoadMax: number;
  /** The longest reading for each client, by the name that it keeps when it connects anew. */
  readonly #longestMs = new TransientMap<string, Fading>();
  /** Let go, and not executed. */
  readonly #out = new Set<WaitingOperation>();
  /** When those were let go; undefined once they are paid for. */
  #outSinceMs: number | undefined;
  /** What answers have read since then, by the store's measure. */
  #readMs = 0;
  #usedUntilMs = 0;

  /** @param outLoadMax load that is let go at a time */
  constructor(bounds: WaitingBounds, outLoadMax: number) {
    this.waiting = new WaitingOperations(bounds);
    this.#outLoadMax = outLoadMax;
  }

  /** Whether `take` has anything to do. */
  get isActive(): boolean {
    return this.waiting.count > 0 || this.#outSinceMs !== undefined;
  }

  /** How long the next answer to this client may be expected to take. All times here are by the clock of timers. */
  expectedMs(client: string, nowMs: number): number {
    return this.#longestMs.get(client)?.at(nowMs) ?? 0;
  }

  answered(client: string, readMs: number, nowMs: number): void {
    this.#readMs += readMs;
    const longestMs = this.#longestMs.get(client) ?? new Fading(LONGEST_HALVES_MS);
    longestMs.add(Math.max(readMs - longestMs.at(nowMs), 0), nowMs);
    this.#longestMs.delete(client);
    this.#longestMs.set(client, longestMs);
    if (this.#longestMs.size > CLIENTS_MAX) this.#longestMs.delete(this.#longestMs.keys().next().value!);
  }

  /** Those that may go on now. */
  take(nowMs: number): WaitingOperation[] {
    if (this.#out.size > 0) return [];
    if (this.#outSinceMs !== undefined) {
      // The clock has the way to the others in it, and the measure is too high for keys without values.
      const tookMs = Math.min(nowMs - this.#outSinceMs, this.#readMs);
      const untilMs = Math.max(this.#usedUntilMs, this.#outSinceMs) + TIMES * tookMs;
      this.#usedUntilMs = Math.min(untilMs, nowMs + DEBT_MAX_MS);
      this.#outSinceMs = undefined;
    }
    if (this.waiting.count === 0 || this.#usedUntilMs > nowMs + AHEAD_MS) return [];
    const taken = this.waiting.take(MAX_OPERATIONS_PER_BUNDLE, this.#outLoadMax);
    for (const operation of taken) this.#out.add(operation);
    this.#outSinceMs = nowMs;
    this.#readMs = 0;
    return taken;
  }

  /** These operations, of any kind, are executed or given up. */
  done(operations: readonly WaitingOperation[]): void {
    if (this.#out.size > 0) for (const operation of operations) this.#out.delete(operation);
  }
}
