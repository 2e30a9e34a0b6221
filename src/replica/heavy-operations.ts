/**
 * Operations that take all masters long wait here before they wait for a bundle, so that light ones pass them. Where this member had to
 * pause for asking far more than the others (consensus/pace.ts), they get a quarter of the time, however slow the machines are: the
 * pause would hit all of its clients.
 */
import { BUNDLE_SIZE_BYTES, MAX_OPERATIONS_PER_BUNDLE } from "../base/limits.ts";
import { type WaitingBounds, type WaitingOperation, WaitingOperations } from "./waiting-operations.ts";

/** From this load on an operation is heavy. */
export const HEAVY_LOAD_BYTES: number = 32 << 10;
/** For so long after a pause they go one bundle at a time. */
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
    if (pausesUntilMs > nowMs) this.#sparesUntilMs = pausesUntilMs + SPARING_MS;
    // Not in `done`: the clock stands still while they are executed.
    if (this.#outSinceMs !== undefined && this.#out.size === 0) {
      this.#restsUntilMs = nowMs + Math.min(REST_TIMES * (nowMs - this.#outSinceMs), REST_MAX_MS);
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

  /** These operations, heavy or not, are executed or given up. */
  done(operations: readonly WaitingOperation[]): void {
    if (this.#out.size === 0) return;
    for (const operation of operations) if (this.#out.delete(operation)) this.#outLoad -= operation.load;
  }
}
