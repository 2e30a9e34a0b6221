/** How often a client may ping: the rule of gRPC's servers (gRFC A8), as etcd sets it with --grpc-keepalive-min-time. */

/** Clients look for these words in the farewell, and then ping half as often. */
export const TOO_MANY_PINGS = Buffer.from("too_many_pings");

/** The least time between two pings on a connection without a call. */
const WITHOUT_CALLS_MS = 7_200_000;
const EARLY_PINGS_MAX = 2;

/** Of one connection. */
export class PingPolicy {
  readonly #minTimeMs: number;
  #lastMs = -Infinity;
  #earlyPings = 0;

  /** With 0 every ping is borne. */
  constructor(minTimeMs: number) {
    this.#minTimeMs = minTimeMs;
  }

  /** Counts a ping. Headers or data that were sent since the last one excuse it, and all before it. */
  isTooMany(nowMs: number, hasCalls: boolean, wasAnswered: boolean): boolean {
    if (this.#minTimeMs === 0) return false;
    if (wasAnswered) this.#earlyPings = 0;
    else if (nowMs - this.#lastMs < (hasCalls ? this.#minTimeMs : WITHOUT_CALLS_MS)) this.#earlyPings++;
    this.#lastMs = nowMs;
    return this.#earlyPings > EARLY_PINGS_MAX;
  }
}
