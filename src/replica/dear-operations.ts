/**
 * Operations of clients that have taken this member long with few bytes wait here first, and get a third of its time. It executes them
 * where no turns share its thread out. What they will find cannot be told before, for others may change that: so they pay afterwards.
 */
import { MAX_OPERATIONS_PER_BUNDLE } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import { Fading } from "../consensus/patience.ts";
import type { Store } from "../store/store.ts";
import type { NamedClient } from "./contract.ts";
import type { Timed } from "./spare-time.ts";
import { type WaitingBounds, type WaitingOperation, WaitingOperations } from "./waiting-operations.ts";

/** For each millisecond that they take so many pass before the next ones go, and so much may be had ahead. */
const TIMES = 3;
const AHEAD_MS = 200;
/** Well below the time that a request may wait. */
const DEBT_MAX_MS = 3_000;
/** A client's operations wait here while so much of their time is not forgotten: a sixtieth of all time, or one long operation. */
const DEAR_MS = 50;
const HALVES_MS = 2_000;
/** Beyond it the one that was answered longest ago is forgotten. */
const CLIENTS_MAX = 1024;
/** The clock has plain writes in it, too, and other processes: no machine takes more times the store's measure. */
const SLOWEST = 4;
/** To encode and send an answer of many short keys takes twice as long again as to read it, and is not timed. */
const ANSWER_TIMES = 3;
/** Long keys and values are read in no time, and then copied into new memory. */
const SENT_BYTES_PER_MS = 300_000;

/**
 * Executes an operation, and gives what its client is to pay for, in milliseconds. What all members do for it counts once for each that
 * has such clients: one client at all of them gets a third of the time, not a third at each.
 */
export function priceMs(
  store: Pick<Store, "workMs" | "answerMs" | "answersSizeBytes" | "spendingAuthors">,
  timed: Timed,
  execute: () => void,
): number {
  const beforeBytes = store.answersSizeBytes;
  const tookMs = timed(execute);
  const workMs = Math.min(tookMs, SLOWEST * store.workMs);
  const readMs = Math.min(tookMs - workMs, SLOWEST * store.answerMs);
  const answerMs = Math.max(
    ANSWER_TIMES * readMs,
    (store.answersSizeBytes - beforeBytes) / SENT_BYTES_PER_MS,
  );
  return answerMs + workMs * Math.max(1, store.spendingAuthors);
}

/** All times here are by the clock of timers. */
export class DearOperations {
  readonly waiting: WaitingOperations;
  /** Of each client, by the name that it keeps when it connects anew. */
  readonly #spentMs = new TransientMap<string, Fading>();
  /** Let go, and not executed. */
  readonly #out = new Set<WaitingOperation>();
  /** One behind each debt, and one more for each answer without: all that are out are executed before any is paid for. */
  #outMax = MAX_OPERATIONS_PER_BUNDLE;
  #usedUntilMs = 0;

  constructor(bounds: WaitingBounds) {
    this.waiting = new WaitingOperations(bounds);
  }

  /** Whether this client's operations have to wait here. */
  isDear({ name = "" }: Partial<NamedClient>, nowMs: number): boolean {
    return (this.#spentMs.get(name)?.at(nowMs) ?? 0) >= DEAR_MS;
  }

  /** Whether it is one of those, and has not been let go. */
  hasToWait(operation: WaitingOperation, nowMs: number): boolean {
    return operation.payer !== undefined && !this.#out.has(operation) && this.isDear(operation.payer, nowMs);
  }

  answered({ name = "" }: Partial<NamedClient>, spentMs: number, nowMs: number): void {
    const untilMs = Math.max(this.#usedUntilMs, nowMs) + TIMES * spentMs;
    this.#usedUntilMs = Math.min(untilMs, nowMs + DEBT_MAX_MS);
    this.#outMax = this.#isInDebt(nowMs) ? 1 : Math.min(this.#outMax + 1, MAX_OPERATIONS_PER_BUNDLE);
    const ofClient = this.#spentMs.get(name) ?? new Fading(HALVES_MS);
    ofClient.add(spentMs, nowMs);
    this.#spentMs.delete(name);
    this.#spentMs.set(name, ofClient);
    if (this.#spentMs.size > CLIENTS_MAX) this.#spentMs.delete(this.#spentMs.keys().next().value!);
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
