/**
 * Operations that take all masters long wait here before they wait for a bundle, so that light ones pass them. Where this member had to
 * pause for asking far more than the others (consensus/pace.ts), they get a quarter of the time, however slow the machines are: the
 * pause would hit all of its clients.
 */
import { BUNDLE_SIZE_BYTES, MAX_OPERATIONS_PER_BUNDLE } from "../base/limits.ts";
import { Fading } from "../consensus/patience.ts";
import { type WaitingBounds, type WaitingOperation, WaitingOperations } from "./waiting-operations.ts";

/** A pause is their doing where so much of them was executed lately. */
const CAUSING_LOAD_BYTES = 1 << 20;
const DONE_HALVES_MS = 100;
/** For so long after such a pause they go one bundle at a time. */
const SPARING_MS = 10_000;
/** After each the next ones rest for so many times what it took, but a leader change in between is not its doing. */
const REST_TIMES = 3;
const REST_MAX_MS = 1_000;

export class HeavyOperations {
  readonly waiting: WaitingOperations;
  readonly #outLoadMax: number;
  /** Let go, and not executed. */
  readonly #out = new Set<WaitingOperation>();
  #outLoad = 0;
  readonly #doneLoad = new Fading(DONE_HALVES_MS);
  /** When those were let go that the next ones rest for; undefined once the rest is reckoned. */
  #outSinceMs: number | undefined;
  #restsUntilMs = 0;
  #sparesUntilMs = 0;

  /** @param outLoadMax load that is let go at a time while nobody has to be spared */
  constructor(bounds: WaitingBounds, outLoadMax: number) {
    this.waiting = new WaitingOperations(bounds);
    this.#outLoadMax = outLoadMax;
  }

  /** Whether `take` has anything to do. */
  get isActive(): boolean {
    return this.waiting.count > 0 || this.#outSinceMs !== undefined;
  }

  /** Those that may go on now. Both times are by the clock of timers; `pausesUntilMs` is that of this member as an origin. */
  take(nowMs: number, pausesUntilMs: number): WaitingOperation[] {
    const isTheirPause = pausesUntilMs > nowMs && this.#doneLoad.at(nowMs) >= CAUSING_LOAD_BYTES;
    if (isTheirPause) {
      this.#sparesUntilMs = pausesUntilMs + SPARING_MS;
      // As long again, or what is quickly done and dearly counted would have the other clients here pause all the time.
      this.#rest(pausesUntilMs, pausesUntilMs - nowMs);
    }
    // Not in `done`: the clock stands still while they are executed.
    if (this.#outSinceMs !== undefined && this.#out.size === 0) {
      this.#rest(nowMs, REST_TIMES * (nowMs - this.#outSinceMs));
      this.#outSinceMs = undefined;
    }
    const isSparing = nowMs < this.#sparesUntilMs;
    const isHeld = isSparing && (this.#out.size > 0 || nowMs < Math.max(this.#restsUntilMs, pausesUntilMs));
    if (isHeld || this.waiting.count === 0 || this.#outLoad >= this.#outLoadMax) return [];
    const loadMax = isSparing ? BUNDLE_SIZE_BYTES : this.#outLoadMax - this.#outLoad;
    const taken = this.waiting.take(MAX_OPERATIONS_PER_BUNDLE, loadMax);
    for (const operation of taken) {
      this.#out.add(operation);
      this.#outLoad += operation.load;
    }
    this.#outSinceMs = nowMs;
    return taken;
  }

  #rest(fromMs: number, forMs: number): void {
    this.#restsUntilMs = Math.max(this.#restsUntilMs, fromMs + Math.min(forMs, REST_MAX_MS));
  }

  /** These operations, heavy or not, are executed or given up. */
  done(operations: readonly WaitingOperation[], nowMs: number): void {
    if (this.#out.size === 0) return;
    for (const operation of operations) {
      if (!this.#out.delete(operation)) continue;
      this.#outLoad -= operation.load;
      this.#doneLoad.add(operation.load, nowMs);
    }
  }
}
