/**
 * A follower's copies of requests to all masters, kept back for a moment. The leader has a copy, too, and proposes that at once:
 * the others would take further instances only to find the request done.
 *
 * Nothing shows that the leader has got its copy, so nothing is held against it here. What it can gain is bounded instead.
 */
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import type { Core } from "../consensus/core.ts";

export const HELD_MAX = 64;
/** Where requests take longer than this none is held: a leader that ignores one would cost it as much again. */
const HOLD_MAX_MS = 100;
/** Of all time, so much may be lost by holding; beyond that copies are handed in at once, and the leader is watched by them. */
const LOST_SHARE = 1 / 10;
/** What may be lost at once, as by one collection of garbage. */
const LOST_FREE_MS = 50;
/** So that one stall with many copies is forgotten within ten seconds. */
const LOST_MAX_MS = 1_000;

interface Held {
  readonly sinceMs: number;
  /** By then a correct leader has had it done. */
  readonly dueAtMs: number;
}

export class HeldCopies<Copy> {
  readonly #core: Core;
  /** By identity of the request. */
  readonly #held = new TransientMap<string, Held & { readonly copy: Copy }>();
  /** When enough time will have passed for all that was lost, by the clock of timers. */
  #madeUpAtMs = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  /** Keeps the first copy of a request, whose encoding has that size; false where it has to be handed in now. */
  hold(identity: string, sizeBytes: number, copy: Copy): boolean {
    if (sizeBytes > VOTE_LANE_SIZE_BYTES || this.#held.size >= HELD_MAX || !this.#isCalm) return false;
    const { monotonicMs, watch } = this.#core;
    this.#held.set(identity, { copy, sinceMs: monotonicMs, dueAtMs: monotonicMs + watch.requestMs });
    return true;
  }

  get #isCalm(): boolean {
    const { isLeader, installed, peers, leader, watch, pace, monotonicMs } = this.#core;
    if (isLeader || installed.isSyncing || !peers[leader]!.linked || watch.wasTooSlow) return false;
    // A flood is paced only for the sake of members that are seen to ask for something.
    if (watch.requestMs > HOLD_MAX_MS || pace.hasHeavyOrigin) return false;
    return this.#madeUpAtMs - monotonicMs < LOST_FREE_MS / LOST_SHARE;
  }

  /** Nobody waits for this request any more. */
  end(identity: string): void {
    const held = this.#held.get(identity);
    if (held === undefined) return;
    this.#held.delete(identity);
    this.#noteLost(Math.max(0, this.#core.monotonicMs - held.dueAtMs));
  }

  /** Those that were held in vain. */
  takeDue(): Copy[] {
    const { monotonicMs } = this.#core;
    const due: Copy[] = [];
    for (const [identity, { copy, sinceMs, dueAtMs }] of this.#held) {
      if (dueAtMs > monotonicMs) continue;
      this.#held.delete(identity);
      this.#noteLost(monotonicMs - sinceMs);
      due.push(copy);
    }
    return due;
  }

  takeAll(): Copy[] {
    const all = Array.from(this.#held.values(), ({ copy }) => copy);
    this.#held.clear();
    return all;
  }

  #noteLost(lostMs: number): void {
    const { monotonicMs } = this.#core;
    const atMs = Math.max(this.#madeUpAtMs, monotonicMs) + lostMs / LOST_SHARE;
    this.#madeUpAtMs = Math.min(atMs, monotonicMs + LOST_MAX_MS / LOST_SHARE);
  }
}
