/** How fast a backup reads: slowly, for the sake of writers, but faster than they write, or it would never end. */

/** However much is written, it reads no more than so many times its rate. */
export const HURRY_MAX = 8;
/** Writes are averaged over about so long: a quiet beginning must not hide those that begin late. */
const AVERAGED_MS = 60_000;
/** Masters sign a state for each 16 MiB that are written: so soon, where that is enough to matter. */
const NEXT_STATE_WITHIN_MS = 20_000;

export class BackupPace {
  readonly #rateBytes: number;
  /** How much had changed at each signed state, oldest first. */
  readonly #notes: { readonly atMs: number; readonly changedBytes: number }[] = [];
  #neededBytes = Number.POSITIVE_INFINITY;
  /** What a compaction removes is not taken off: that would hide the writes after it. */
  #changedBytes = 0;
  #nextAtMs = 0;

  /** @param rateBytes by so much in a second what is left shall get less */
  constructor(rateBytes: number) {
    this.#rateBytes = rateBytes;
  }

  /** With each signed state: all that was read so far, and what is left of this one. */
  noteNeeded(neededBytes: number, nowMs: number): void {
    this.#changedBytes += Math.max(0, neededBytes - this.#neededBytes);
    this.#neededBytes = neededBytes;
    this.#notes.push({ atMs: nowMs, changedBytes: this.#changedBytes });
    while (nowMs - (this.#notes[1]?.atMs ?? nowMs) >= AVERAGED_MS) this.#notes.shift();
  }

  /** What has changed in a second, lately: it fades once the next state is overdue. */
  #changeRateBytes(nowMs: number): number {
    const [first] = this.#notes;
    if (first === undefined) return 0;
    const spanMs = Math.max(this.#notes.at(-1)!.atMs, nowMs - NEXT_STATE_WITHIN_MS) - first.atMs;
    return spanMs > 0 ? ((this.#changedBytes - first.changedBytes) * 1000) / spanMs : 0;
  }

  /**
   * How long to wait before a part of this size is asked for. Each has a time of its own, and none is made up for: several at
   * once would hold the master up, and with it all writers.
   */
  waitMs(sizeBytes: number, nowMs: number): number {
    const rateBytes = Math.min(this.#rateBytes + this.#changeRateBytes(nowMs), HURRY_MAX * this.#rateBytes);
    const aheadMs = Math.max(0, this.#nextAtMs - nowMs);
    this.#nextAtMs = nowMs + aheadMs + (sizeBytes / rateBytes) * 1000;
    return aheadMs;
  }
}
