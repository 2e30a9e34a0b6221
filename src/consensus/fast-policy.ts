/** Whether fast instances pay at present, as each member measures it (fast-path.ts). */

/**
 * Longest average wait for the last member, once a quorum has voted: beyond it the leader offers nothing for a
 * while.
 */
const WAIT_LIMIT_MS = 2;
/** Where the round of ACCEPTs that is saved takes longer than that, so may the wait. */
const WAIT_LIMIT_MAX_MS = 4;
/**
 * So much longer a member waits that is offered them: it gives up only where a correct leader would have stopped offering
 * long before. One that does so sooner than the leader makes every offer in between cost more than it saves.
 */
const FOLLOWER_FACTOR = 2;
/** Of the longest wait in one instance: the average is below it where none comes to an end. */
const LONGEST_FACTOR = 0.9;
/** Weight of the newest instance in that average. */
const WAIT_WEIGHT = 1 / 16;
/** What one wait counts at most: one member that pauses for long once is no reason to give up. */
const WAIT_COUNTED_MS = 20;
const BACK_OFF_MIN_MS = 250;
/**
 * A try costs a few instances their wait, some 40 ms: one per cent at this back-off. Longer, it would outlive the load
 * that was the reason for it.
 */
const BACK_OFF_MAX_MS = 4000;
/** So many instances without another back-off halve it. */
const INSTANCES_TO_RELAX = 256;

/** When the leader offers fast instances, and others wait in them: not soon again after members kept the others waiting. */
export class FastPolicy {
  readonly #longestMs: number;
  #fromMs = 0;
  /** By member: how long it was waited for of late, and the next back-off that is its doing. */
  readonly #scores: { waitedMs: number; backOffMs: number }[];
  #slowest = 0;
  /** Of all together, or each of f liars could cause as much. */
  #waitMs = 0;
  /** The same by origin, while its bundles waited: a liar could else be late just then, and thin the average with writes of its own. */
  readonly #originWaitMs: number[];
  #good = 0;
  /** What the ordinary way takes on average from the quorum of WRITEs on. */
  #roundMs = 0;

  /** @param longestMs after which a member waits no more in an instance */
  constructor(n: number, longestMs: number) {
    this.#scores = Array.from({ length: n }, () => ({ waitedMs: 0, backOffMs: BACK_OFF_MIN_MS }));
    this.#originWaitMs = new Array(n).fill(0);
    this.#longestMs = longestMs;
  }

  allows(nowMs: number): boolean {
    return nowMs >= this.#fromMs;
  }

  /** The member because of which there are no fast instances now, if that is so. */
  offBecauseOf(nowMs: number): number | undefined {
    return this.allows(nowMs) ? undefined : this.#slowest;
  }

  /** A round of votes that go to the disk first has taken so long. */
  noteRound(durationMs: number): void {
    this.#roundMs += (Math.min(durationMs, WAIT_COUNTED_MS) - this.#roundMs) * WAIT_WEIGHT;
  }

  /**
   * In an instance that was offered as fast this member was waited for so long after a quorum had voted.
   *
   * @param hasWaited whether a bundle of this origin was in the instance, or behind it
   */
  note(
    member: number,
    waitedMs: number,
    nowMs: number,
    isLeader = true,
    hasWaited?: (origin: number) => boolean,
  ): void {
    const worthMs = Math.min(Math.max(this.#roundMs, WAIT_LIMIT_MS), WAIT_LIMIT_MAX_MS);
    const limitMs = Math.min(worthMs * (isLeader ? 1 : FOLLOWER_FACTOR), LONGEST_FACTOR * this.#longestMs);
    const countedMs = Math.min(waitedMs, WAIT_COUNTED_MS);
    this.#waitMs += (countedMs - this.#waitMs) * WAIT_WEIGHT;
    let worstMs = this.#waitMs;
    const byOrigin = this.#originWaitMs;
    for (let origin = 0; origin < byOrigin.length; origin++) {
      if (hasWaited?.(origin) !== true) continue;
      byOrigin[origin]! += (countedMs - byOrigin[origin]!) * WAIT_WEIGHT;
      worstMs = Math.max(worstMs, byOrigin[origin]!);
    }
    for (const score of this.#scores) score.waitedMs *= 1 - WAIT_WEIGHT;
    this.#scores[member]!.waitedMs += countedMs;
    if (worstMs > limitMs) {
      const slowest = this.#scores.reduce((a, b) => (b.waitedMs > a.waitedMs ? b : a));
      this.#slowest = this.#scores.indexOf(slowest);
      for (const score of this.#scores) score.waitedMs = 0;
      this.#waitMs = 0;
      byOrigin.fill(0);
      this.#good = 0;
      this.#fromMs = nowMs + slowest.backOffMs;
      slowest.backOffMs = Math.min(2 * slowest.backOffMs, BACK_OFF_MAX_MS);
    } else if (++this.#good >= INSTANCES_TO_RELAX) {
      this.#good = 0;
      for (const score of this.#scores) score.backOffMs = Math.max(score.backOffMs / 2, BACK_OFF_MIN_MS);
    }
  }
}
