/** When a replica does what can wait: at once while nobody asks for anything, else a little now and then. */

/** Whoever has asked or been answered so shortly before asks again soon. */
const BUSY_MS = 100;
/** With a request in each such time there is no pause to speak of. */
const LOADED_MS = 10;
/** A slice comes only so often then: each of the messages behind an answer may have to wait for one. */
const BUSY_INTERVAL_MS = 8;
/** Where it comes later than that it is larger, up to so many times. */
const BUSY_SLICES_MAX = 3;
/** The pause behind slices is as long as they were, or some times that, up to this. */
const PAUSE_MAX_MS = 60;

/** Does some work, and gives the milliseconds that it took. */
export type Timed = (work: () => void) => number;

export class SpareTime {
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** From when the interval until the next slice counts. */
  #workedAtMs = Number.NEGATIVE_INFINITY;
  /** When the last slices ended, and what each of them took. */
  #endedAtMs = Number.NEGATIVE_INFINITY;
  #sliceMs = 0;

  /** Somebody asked for something at this time, or was answered. */
  noteAsked(nowMs: number): void {
    this.#askedAtMs = Math.max(this.#askedAtMs, nowMs);
  }

  isBusy(nowMs: number): boolean {
    return nowMs - this.#askedAtMs < BUSY_MS;
  }

  isLoaded(nowMs: number): boolean {
    return nowMs - this.#askedAtMs < LOADED_MS;
  }

  /**
   * The slices just taken took so long: other work gets `pauseTimes` as much time before the next ones. Slices that outlast the interval would
   * else be in every turn, and at their largest.
   */
  noteWorked(slices: number, durationMs: number, pauseTimes = 1): void {
    this.#sliceMs = durationMs / slices;
    this.#endedAtMs = this.#workedAtMs + durationMs;
    if (pauseTimes === 0) return;
    const pauseMs = Math.min(pauseTimes * durationMs, PAUSE_MAX_MS);
    this.#workedAtMs += Math.max(0, durationMs + pauseMs - BUSY_INTERVAL_MS);
  }

  /** How many slices of such work may be done now: 0 where the last ones were just before. */
  take(nowMs: number): number {
    const intervals = (nowMs - this.#workedAtMs) / BUSY_INTERVAL_MS;
    const isBusy = this.isBusy(nowMs);
    if (isBusy && intervals < 1) return 0;
    this.#workedAtMs = nowMs;
    if (!isBusy) return 1;
    // Slow ones do not make up for being late, unless other work has had twice as long.
    const fitting = Math.max(BUSY_INTERVAL_MS, (nowMs - this.#endedAtMs) / 2) / this.#sliceMs;
    return Math.min(intervals, Math.max(1, fitting), BUSY_SLICES_MAX);
  }
}
