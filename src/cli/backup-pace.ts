/** How fast a backup reads: slowly, for the sake of writers, but faster than they write. And when it gives up. */

/** However much is written, it reads no more than so many times its rate. */
export const HURRY_MAX = 16;
/** What has changed is appended again. At so many times the pace of the changes, the file gets about twice the size of the state. */
const AHEAD_OF_CHANGES = 2;
/** Writes are averaged over about so long: a quiet beginning must not hide those that begin late. */
const AVERAGED_MS = 60_000;
/** Masters sign a state for each 16 MiB that are written: so soon, where that is enough to matter. */
const NEXT_STATE_WITHIN_MS = 20_000;
/** Rounds that bring it no nearer to the end, beyond those that do. */
const ROUNDS_IN_VAIN_MAX = 100;
/** And in all: a liar would hand out a few bytes in each other round. */
const ALL_ROUNDS_IN_VAIN_MAX = 1000;
/** One master may bring so many times the size of the state, and so much beside. */
const APPENDED_STATES_MAX = 4;
const APPENDED_SPARE_BYTES = 32 * 2 ** 20;

export class BackupPace {
  readonly #rateBytes: number;
  /** How much had changed at each signed state, oldest first. */
  readonly #notes: { readonly atMs: number; readonly changedBytes: number }[] = [];
  #neededBytes = Number.POSITIVE_INFINITY;
  /** What a compaction removes is not taken off: that would hide the writes after it. */
  #changedBytes = 0;
  #nextAtMs = 0;
  #begunAtMs: number | undefined;

  /** @param rateBytes by so much in a second what is left shall get less, at least */
  constructor(rateBytes: number) {
    this.#rateBytes = rateBytes;
  }

  /** With each signed state: all that was read so far, and what is left of this one. */
  noteNeeded(neededBytes: number, nowMs: number): void {
    this.#changedBytes += Math.max(0, neededBytes - this.#neededBytes);
    this.#neededBytes = neededBytes;
    this.#begunAtMs ??= nowMs;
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

  /** What has changed in a second, since the beginning: compactions are minutes apart, and each may change much. */
  #meanRateBytes(nowMs: number): number {
    return (this.#changedBytes * 1000) / Math.max(AVERAGED_MS, nowMs - (this.#begunAtMs ?? nowMs));
  }

  /**
   * How long to wait before a part of this size is asked for. Each has a time of its own, and none is made up for: several at
   * once would hold the master up, and with it all writers.
   */
  waitMs(sizeBytes: number, nowMs: number): number {
    const changeBytes = Math.max(this.#changeRateBytes(nowMs), this.#meanRateBytes(nowMs));
    const wantedBytes = Math.max(this.#rateBytes + changeBytes, AHEAD_OF_CHANGES * changeBytes);
    const rateBytes = Math.min(wantedBytes, HURRY_MAX * this.#rateBytes);
    const aheadMs = Math.max(0, this.#nextAtMs - nowMs);
    this.#nextAtMs = nowMs + aheadMs + (sizeBytes / rateBytes) * 1000;
    return aheadMs;
  }
}

/** How far one master has brought a backup. A round is what is read of one signed state. */
export class BackupProgress {
  #appendedBytes = 0;
  #leftBytes = Number.POSITIVE_INFINITY;
  #totalBytes = 0;
  /** Of all signed states so far: a compaction may leave a small one. */
  #largestBytes = 0;
  #roundsInVain = 0;
  #allRoundsInVain = 0;
  /** At the end of the last round. */
  #before = { appendedBytes: 0, leftBytes: Number.POSITIVE_INFINITY };

  /** All that was read so far, and what is left of this state. */
  get neededBytes(): number {
    return this.#appendedBytes + this.#leftBytes;
  }

  /** Of this state, from 0 to 1. */
  get part(): number {
    return 1 - this.#leftBytes / this.#totalBytes;
  }

  /** Whether the state changes faster than it is read, or the master holds it back. */
  get isHopeless(): boolean {
    return (
      this.#appendedBytes > APPENDED_STATES_MAX * this.#largestBytes + APPENDED_SPARE_BYTES ||
      this.#roundsInVain >= ROUNDS_IN_VAIN_MAX ||
      this.#allRoundsInVain >= ALL_ROUNDS_IN_VAIN_MAX
    );
  }

  noteState(totalBytes: number, leftBytes: number): void {
    this.#totalBytes = totalBytes;
    this.#largestBytes = Math.max(this.#largestBytes, totalBytes);
    this.#leftBytes = leftBytes;
  }

  noteRead(sizeBytes: number): void {
    this.#appendedBytes += sizeBytes;
    this.#leftBytes -= sizeBytes;
  }

  /** Held against the last round, not the best: to catch up after a burst of writes is progress, too. */
  noteReplaced(): void {
    const now = { appendedBytes: this.#appendedBytes, leftBytes: this.#leftBytes };
    const isNearer = now.appendedBytes > this.#before.appendedBytes && now.leftBytes < this.#before.leftBytes;
    this.#roundsInVain = Math.max(0, this.#roundsInVain + (isNearer ? -1 : 1));
    if (!isNearer) this.#allRoundsInVain += 1;
    this.#before = now;
  }
}
