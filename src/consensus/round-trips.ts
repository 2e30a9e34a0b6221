/**
 * How long it takes to send another member something and to hear of it again. A leader needs that long for what it is given
 * from here, however quick it is; and the time that members take to agree says nothing of it, for that can be one way, or none.
 */
import type { Core } from "./core.ts";

const ASK_INTERVAL_MS = 1_000;
/** Half way round the earth and back. */
const USUAL_MAX_MS = 300;
/** Above those of reads, of probation and of alone.ts. */
const NONCE_MIN = 2 ** 52 + 1;

export class RoundTrips {
  /** By member, its quickest answer ever: a leader must gain nothing by filling the links of others, however long it does. */
  readonly #quickestMs: number[];
  #asked: { readonly nonce: number; readonly atMs: number } | undefined;
  #secret: Uint8Array | undefined;
  #usualMs = 0;

  constructor(n: number) {
    this.#quickestMs = new Array(n).fill(Infinity);
  }

  /** The longest but for f, so no longer than that to some correct member; 0 while too few have answered. */
  get usualMs(): number {
    return this.#usualMs;
  }

  /** Called on ticks. Asks while something waits for a leader. */
  ask(core: Core): void {
    if (core.isLeader || core.isLearner || !core.pool.hasProposable()) return;
    if (!core.mayAnswer("roundTrip", core.self, ASK_INTERVAL_MS)) return;
    // A liar that could answer before it is asked would seem near, and the leader beside it slow.
    this.#secret = core.hasher.hash(this.#secret ?? core.pen.secret(core.incarnation));
    const nonce = NONCE_MIN + this.#secret.subarray(0, 6).reduce((sum, byte) => sum * 256 + byte, 0);
    this.#asked = { nonce, atMs: core.monotonicMs };
    this.#quickestMs[core.self] = 0;
    core.broadcast({ type: "fence", nonce });
  }

  /** A member has answered a fence, this one's or any other. */
  onReply(core: Core, from: number, nonce: number): void {
    if (nonce !== this.#asked?.nonce) return;
    const tookMs = core.monotonicMs - this.#asked.atMs;
    if (!(tookMs < this.#quickestMs[from]!)) return;
    this.#quickestMs[from] = tookMs;
    const usualMs = this.#quickestMs.toSorted((a, b) => b - a)[core.membership.f]!;
    this.#usualMs = usualMs === Infinity ? 0 : Math.min(usualMs, USUAL_MAX_MS);
  }
}
