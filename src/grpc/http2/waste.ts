/**
 * What each client sends for nothing, over all its connections, also those that have ended. To read it fills the link that votes
 * come by, so from who sends more it is read no faster than allowed.
 */

/** In small frames, or whatever else is counted. */
export interface WasteLimits {
  readonly burst: number;
  readonly perSecond: number;
}

/** Some 2 Mbit/s. At once a little more than what ends a connection (flood-guard.ts): a client that is only broken is told so. */
export const WASTE_LIMITS: WasteLimits = { burst: 12_000, perSecond: 2_000 };

/** Nobody waits for a single frame: the timer would cost more. */
const WAIT_MIN_MS = 100;
/** A connection that is not read is not seen to end either. */
const WAIT_MAX_MS = 10_000;
const FORGET_MS = 1_000;

export class Waste {
  readonly #limits: WasteLimits;
  /** When each client will be as if it had sent nothing: within seconds, and then it is forgotten. */
  readonly #paidAtMs = new Map<string, number>();
  #forgottenMs = 0;

  constructor(limits: WasteLimits = WASTE_LIMITS) {
    this.#limits = limits;
  }

  /** Counts so many frames. Returns for how long their connection is to be left unread, or 0. */
  charge(client: string, frames: number, nowMs: number): number {
    if (nowMs - this.#forgottenMs > FORGET_MS) {
      this.#forgottenMs = nowMs;
      for (const [each, paidAtMs] of this.#paidAtMs) if (paidAtMs <= nowMs) this.#paidAtMs.delete(each);
    }
    const frameMs = 1000 / this.#limits.perSecond;
    const freeMs = this.#limits.burst * frameMs;
    const owedMs = Math.max(0, (this.#paidAtMs.get(client) ?? 0) - nowMs) + frames * frameMs;
    const waitMs = Math.min(owedMs - freeMs, WAIT_MAX_MS);
    this.#paidAtMs.set(client, nowMs + freeMs + waitMs);
    return waitMs > 0 ? Math.max(waitMs, WAIT_MIN_MS) : 0;
  }
}
