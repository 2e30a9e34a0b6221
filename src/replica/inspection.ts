/**
 * Has the store look at all that it holds (store/state-check.ts): all the time at a set rate, and at once where somebody asks
 * for it. A change that no execution made, by a disk, by memory or by somebody's hands, is found by that also where nobody
 * reads or writes.
 */
import type { Core } from "../consensus/core.ts";
import type { CheckProgress, Damage } from "../store/state-check.ts";
import type { Store } from "../store/store.ts";
import type { Outputs } from "./outputs.ts";

const MIB = 1 << 20;
/** A hundredth of a processor. */
export const INSPECTION_RATE_MIB = 1.5;
/** What was on the disk while nobody looked is read sooner than the rest, and what somebody waits for sooner still. */
const FIRST_RATE_MIB = 16;
const ASKED_RATE_MIB = 64;
/** While requests come without a pause they have the thread first: so much of the set rate is left then. */
const LOADED_SHARE = 1 / 4;
/** A small state is not looked at without end. */
const PAUSE_MS = 10_000;
/** Where no checkpoint comes for so long, the rest is looked at meanwhile. */
const CHECKPOINT_WAIT_MS = 15_000;
/**
 * What is looked at in one go, which takes about a millisecond: less at a time costs more, for each time begins with cold
 * caches. And what may be made up for after a pause.
 */
const SLICE_SIZE_BYTES: number = MIB / 8;
const SAVED_MS_MAX = 100;

export interface InspectionHost {
  readonly core: Core;
  readonly store: Store;
  readonly outputs: Outputs;
  /** What is looked at in a second when nobody waits for it; 0: nothing. A value counts for 1 KiB more than it has. */
  readonly rateMib: number;
  /** Whether requests come without a pause, or wait for their decision. */
  isLoaded(): boolean;
  /** Whether the state is whole as far as anybody knows, and not being replaced. */
  isSettled(): boolean;
  damaged(damage: Damage): void;
}

/** How far a member is with looking at its state. */
export interface InspectionReport extends CheckProgress {
  /** Whether somebody waits for it. */
  readonly isAsked: boolean;
  /** Times that everything was looked at since the start, and found right. */
  readonly passes: number;
}

export class Inspection {
  readonly #host: InspectionHost;
  #pass: Generator<number, Damage | undefined> | undefined;
  #passes = 0;
  #isAsked = false;
  /** What may be looked at now. */
  #allowedBytes = 0;
  #tickedAtMs = 0;
  #nextAtMs = 0;

  constructor(host: InspectionHost) {
    this.#host = host;
  }

  get report(): InspectionReport {
    return { isAsked: this.#isAsked, passes: this.#passes, ...this.#host.store.checkProgress };
  }

  /** Whether the pass waits for the next checkpoint. */
  get wantsCheckpoint(): boolean {
    return this.#pass !== undefined && this.#lacksCheckpoint;
  }

  /** Begins anew, at once and quickly. */
  ask(): void {
    this.#isAsked = true;
    this.#pass = undefined;
  }

  tick(): void {
    const { core, isSettled } = this.#host;
    const now = core.monotonicMs;
    const passedMs = Math.min(now - this.#tickedAtMs, SAVED_MS_MAX);
    this.#tickedAtMs = now;
    if (!isSettled()) {
      // Whatever is in its place by then is looked at from the beginning.
      this.#pass = undefined;
      return;
    }
    if (this.#pass === undefined) {
      if (!this.#isAsked && (now < this.#nextAtMs || this.#host.rateMib === 0)) return;
      this.#pass = this.#wholePass();
    }
    this.#allowedBytes =
      Math.min(this.#allowedBytes, SLICE_SIZE_BYTES) + (this.#rateMib * MIB * passedMs) / 1000;
    if (this.#allowedBytes >= SLICE_SIZE_BYTES) this.#host.outputs.workLater();
  }

  *#wholePass(): Generator<number, Damage | undefined> {
    const { core, store } = this.#host;
    for (;;) {
      const untilMs = core.monotonicMs + CHECKPOINT_WAIT_MS;
      while (this.#lacksCheckpoint && core.monotonicMs < untilMs) yield 0;
      const isWhole = !this.#lacksCheckpoint;
      const damage = yield* store.check();
      if (damage !== undefined || isWhole) return damage;
    }
  }

  /** What lay on the disk behind the last checkpoint can be held against the next one only. A learner cannot ask for that. */
  get #lacksCheckpoint(): boolean {
    return this.#host.store.hasUncertifiedLoad && !this.#host.core.isLearner;
  }

  get #rateMib(): number {
    if (this.#isAsked) return ASKED_RATE_MIB;
    const { rateMib } = this.#host;
    if (this.#passes === 0) return Math.max(FIRST_RATE_MIB, rateMib);
    return this.#host.isLoaded() ? LOADED_SHARE * rateMib : rateMib;
  }

  /** Looks at some of it. */
  work(): void {
    const pass = this.#pass;
    if (pass === undefined || this.#allowedBytes < SLICE_SIZE_BYTES || !this.#host.isSettled()) return;
    const end = this.#allowedBytes - SLICE_SIZE_BYTES;
    while (this.#allowedBytes > end) {
      const step = pass.next();
      if (step.done === true) {
        this.#finish(step.value);
        return;
      }
      // It waits for the rest of a checkpoint.
      if (step.value === 0) return;
      this.#allowedBytes -= step.value;
    }
    if (this.#allowedBytes >= SLICE_SIZE_BYTES) this.#host.outputs.workLater();
  }

  #finish(damage: Damage | undefined): void {
    const { core, outputs } = this.#host;
    this.#pass = undefined;
    if (damage !== undefined) {
      // Once it is mended everything is looked at again.
      this.#host.damaged(damage);
      return;
    }
    this.#isAsked = false;
    this.#passes++;
    this.#nextAtMs = core.monotonicMs + PAUSE_MS;
    const { checkedBytes } = this.#host.store.checkProgress;
    outputs.trace({
      kind: "inspected",
      cid: this.#host.store.checkpoint()?.cid ?? 0,
      sizeBytes: checkedBytes,
    });
  }
}
