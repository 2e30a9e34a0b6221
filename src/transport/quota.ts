/** How much a peer may send or do wrong: so much a second, and a little at once. Units are the caller's. */
export class Quota {
  readonly #perMs: number;
  readonly #most: number;
  #left: number;
  #countedAtMs: number;

  constructor(perSecond: number, atOnce: number, nowMs: number) {
    this.#perMs = perSecond / 1000;
    this.#most = atOnce;
    this.#left = atOnce;
    this.#countedAtMs = nowMs;
  }

  /** Takes what was used, also more than there is: that is paid for with time. */
  take(units: number): void {
    this.#left -= units;
  }

  /** Adds to what is left, as far as that may be had at once. */
  give(units: number): void {
    this.#left = Math.min(this.#most, this.#left + units);
  }

  /** Whether nothing is left now, but for `reserve`. */
  isSpent(nowMs: number, reserve = 0): boolean {
    this.#earn(nowMs);
    return this.#left <= reserve;
  }

  /** Whether it is as if nothing had ever been taken. */
  isFull(nowMs: number): boolean {
    this.#earn(nowMs);
    return this.#left === this.#most;
  }

  #earn(nowMs: number): void {
    this.#left = Math.min(this.#most, this.#left + (nowMs - this.#countedAtMs) * this.#perMs);
    this.#countedAtMs = nowMs;
  }
}
