/**
 * Long work on whole states gives way to agreement: it gets a share of the thread then, and all of it at other times. One slice in
 * each turn is too much, for a decision takes several turns.
 */

import type { Core } from "../consensus/core.ts";
import { decidedByOthers } from "../consensus/lateness.ts";
import type { Timed } from "./spare-time.ts";

/** Work that has given way goes on with a tick, and makes up for that wait. */
const SAVED_MS = 20;
/** A slice may have been long because the process was stopped. */
const PAUSE_MAX_MS = 1_000;
const BEHIND_INSTANCES = 16;
/** Without a decision for so long there are none to be had. */
const CATCHING_UP_MS = 2_000;
const DECIDING_MS = 200;

export class GivingWay {
  readonly #share: number;
  readonly #timed: Timed;
  #paidAtMs = 0;

  /** @param share of the thread that is left to the work while it gives way */
  constructor(share: number, timed: Timed) {
    this.#share = share;
    this.#timed = timed;
  }

  /** Does a slice, unless the work has to give way and has had its share. False then: try again with the next tick. */
  run(nowMs: number, hasTo: boolean, slice: () => void): boolean {
    if (!hasTo) slice();
    else if (nowMs < this.#paidAtMs) return false;
    else
      this.#paidAtMs =
        Math.max(this.#paidAtMs, nowMs - SAVED_MS) + Math.min(this.#timed(slice) / this.#share, PAUSE_MAX_MS);
    return true;
  }
}

/** Whether this member is fetching decisions, which the others keep for a few checkpoints only. */
export function isCatchingUp(core: Core): boolean {
  const isBehind = decidedByOthers(core) - core.lastDecided > BEHIND_INSTANCES;
  return isBehind && core.monotonicMs - core.timers.lastDecidedAtMs < CATCHING_UP_MS;
}

/** Whether writes go on. Where they do not, they may be waiting for that very work. */
export function isDeciding({ monotonicMs, timers }: Core): boolean {
  return monotonicMs - timers.lastDecidedAtMs < DECIDING_MS;
}
