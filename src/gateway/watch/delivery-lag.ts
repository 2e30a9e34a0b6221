/** How long events wait to be delivered. One revision at a time is timed, so nothing grows where thousands wait. */
export class DeliveryLag {
  #timed: { readonly revision: number; readonly cameAtMs: number } | undefined;
  /** What the last one took; 0 once all are delivered. */
  #tookMs = 0;

  came(revision: number, nowMs: number): void {
    this.#timed ??= { revision, cameAtMs: nowMs };
  }

  /** All up to `revision` is delivered, or never will be, and the store is at `newest`. */
  delivered(revision: number, newest: number, nowMs: number): void {
    if (revision >= newest) [this.#timed, this.#tookMs] = [undefined, 0];
    else if (this.#timed !== undefined && revision >= this.#timed.revision) {
      this.#tookMs = nowMs - this.#timed.cameAtMs;
      this.#timed = { revision: newest, cameAtMs: nowMs };
    }
  }

  ms(nowMs: number): number {
    return Math.max(this.#tookMs, nowMs - (this.#timed?.cameAtMs ?? nowMs));
  }
}
