/** When things last happened, by the monotonic clock. */

/** For the watch on the leader, and for what is sent again (progress.ts). */
export class Timers {
  /** Doubles with each regency that decides nothing, and comes down with progress. */
  timeoutFactor = 1;
  relaxedAtMs = 0;
  /** Since when agreed time lags behind what a lease waits for; now while none does. */
  timeDueSinceMs = 0;
  leaderHeardAtMs = 0;
  /** When a leader last said of all origins what it holds. */
  leaderToldAtMs = 0;
  tickedAtMs = 0;
  lastDecidedAtMs = 0;
  /** Until when the milliseconds are used up that decisions have added to a time that was ahead of the clock (proposal-check.ts). */
  timeSpentUntilMs = 0;
  resentAtMs = 0;
  heartbeatAtMs = 0;
}

/** For a member that is behind (catch-up.ts). */
export class Lag {
  behindSinceMs = 0;
  /** When it last lacked one decision at most, and until when it counts as late (lateness.ts). */
  abreastAtMs = 0;
  lateUntilMs = 0;
  /** An instance that others had decided at that time, and this member had not. */
  #goal = { cid: 0, sinceMs: 0 };
  /** An answer has come, and the next question waits until that is on disk. */
  awaitsDisk = false;
  /** From a state transfer until this member decides by itself, which a learner may never do. Meanwhile it asks for decisions at once: others may cut their logs sooner than it would wait. */
  isRejoining = false;
  certificateAskedAtMs = 0;
  /** The last certifying instance whose DECIDED went to all. That one is signed says nothing of it: a liar may have asked for it. */
  toldDecided = 0;
  /** Counts the members that were asked, so that each has its turn. */
  catchUpTurn = 0;

  /** For how long this member has been on its way to where the others were then; they are at `ahead` now. */
  trailingMs(lastDecided: number, ahead: number, nowMs: number): number {
    if (lastDecided >= this.#goal.cid) this.#goal = { cid: ahead, sinceMs: nowMs };
    return nowMs - this.#goal.sinceMs;
  }
}
