/**
 * Transactions of clients whose answers take this member long wait here first, and get a third of its time. It reads their ranges
 * while it executes, where no turns share its thread out. What they will find cannot be told before, for they may change that
 * themselves: so they pay afterwards.
 */
import { MAX_OPERATIONS_PER_BUNDLE } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import { Fading } from "../consensus/patience.ts";
import type { Store } from "../store/store.ts";
import { type OperationResult, StoreErrorCode } from "../store/types.ts";
import type { Timed } from "./spare-time.ts";
import { type WaitingBounds, type WaitingOperation, WaitingOperations } from "./waiting-operations.ts";

/** For each millisecond of reading so many pass before more is read, and so much may be had ahead. */
const TIMES = 3;
const AHEAD_MS = 200;
/** Well below the time that a request may wait. */
const DEBT_MAX_MS = 3_000;
/** A client's transactions wait here while so much of its reading is not forgotten: a sixtieth of all time, or one long answer. */
const DEAR_MS = 50;
const HALVES_MS = 2_000;
/** Beyond it the one that was answered longest ago is forgotten. */
const CLIENTS_MAX = 1024;
/** The clock has a transaction's writes in it, too, and other processes: no machine takes more times the store's measure to read. */
const SLOWEST = 4;

/** Executes a transaction, and tells how long its answer took to read. */
export function executeTimed(
  store: Store,
  bytes: Uint8Array,
  timed: Timed,
): { result: OperationResult; readMs: number } {
  let result!: OperationResult;
  const tookMs = timed(() => {
    result = store.executeBytes(bytes);
  });
  const isRead = result.type !== "error" || result.error === StoreErrorCode.answerTooLarge;
  return { result, readMs: isRead ? Math.min(tookMs, SLOWEST * store.answerMs) : 0 };
}

/** All times here are by the clock of timers. */
export class ReadingOperations {
  readonly waiting: WaitingOperations;
  /** Of each client, by the name that it keeps when it connects anew. */
  readonly #readMs = new TransientMap<string, Fading>();
  /** Let go, and not executed. */
  readonly #out = new Set<WaitingOperation>();
  /** One behind each debt, and one more for each answer without: all that are out are read before any is paid for. */
  #outMax = MAX_OPERATIONS_PER_BUNDLE;
  #usedUntilMs = 0;

  constructor(bounds: WaitingBounds) {
    this.waiting = new WaitingOperations(bounds);
  }

  /** Whether this client's transactions have to wait here. */
  isDear(client: string, nowMs: number): boolean {
    return (this.#readMs.get(client)?.at(nowMs) ?? 0) >= DEAR_MS;
  }

  answered(client: string, readMs: number, nowMs: number): void {
    const untilMs = Math.max(this.#usedUntilMs, nowMs) + TIMES * readMs;
    this.#usedUntilMs = Math.min(untilMs, nowMs + DEBT_MAX_MS);
    this.#outMax = this.#isInDebt(nowMs) ? 1 : Math.min(this.#outMax + 1, MAX_OPERATIONS_PER_BUNDLE);
    const ofClient = this.#readMs.get(client) ?? new Fading(HALVES_MS);
    ofClient.add(readMs, nowMs);
    this.#readMs.delete(client);
    this.#readMs.set(client, ofClient);
    if (this.#readMs.size > CLIENTS_MAX) this.#readMs.delete(this.#readMs.keys().next().value!);
  }

  #isInDebt(nowMs: number): boolean {
    return this.#usedUntilMs > nowMs + AHEAD_MS;
  }

  /** Those that may go on now. */
  take(nowMs: number): WaitingOperation[] {
    const room = this.#outMax - this.#out.size;
    if (room <= 0 || this.#isInDebt(nowMs)) return [];
    const taken = this.waiting.take(room, Number.POSITIVE_INFINITY);
    for (const operation of taken) this.#out.add(operation);
    return taken;
  }

  /** These operations, of any kind, are executed or given up. */
  done(operations: readonly WaitingOperation[]): void {
    if (this.#out.size > 0) for (const operation of operations) this.#out.delete(operation);
  }
}
