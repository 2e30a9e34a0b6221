/**
 * The moments after this process has stood still. Its sockets then hold requests of any age, and behind each the news that its client has
 * given up, if it has. A write that is ordered before that is read would come about long after its client has gone on elsewhere.
 */
import { STANDSTILL_MS } from "../grpc/http2/backlog.ts";

/** For reading what has piled up. */
const WAKING_MS = 250;
/** The most that one tick counts for, for a long turn reads no more of a client than a short one (gateway/read-turns.ts). */
const TICK_MS_MAX = 50;

/** All times are of the steady clock. */
export class Waking {
  #tickedAtMs = Number.POSITIVE_INFINITY;
  #leftMs = 0;

  tick(nowMs: number): void {
    const sinceMs = Math.max(0, nowMs - this.#tickedAtMs);
    this.#tickedAtMs = nowMs;
    this.#leftMs = sinceMs > STANDSTILL_MS ? WAKING_MS : this.#leftMs - Math.min(sinceMs, TICK_MS_MAX);
  }

  /** Also before the first tick behind the standstill: sockets may come first. */
  lasts(nowMs: number): boolean {
    return this.#leftMs > 0 || nowMs - this.#tickedAtMs > STANDSTILL_MS;
  }
}
