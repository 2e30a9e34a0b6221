/**
 * A probation waits for the next regency where several others have asked for that at some time (replica/probe.ts). The member says so
 * in an ordered operation, and those others confirm it in theirs. When they are as many as it takes to make one wait, they all ask again.
 *
 * A liar that says it waits cannot be told from one that does. But one old STOP is not enough for it, and each is used up by the change.
 */
import type { Core } from "./core.ts";

export const PROBATION_WAITS = "a member that has lost its data may vote only under the next leader";
/** Targets of `moveLeader` that no member has, so that earlier versions pass them over. */
export const WAITS = 254;
export const HAS_ASKED = 255;
/** Between two such operations of a member. */
const SAY_INTERVAL_MS = 1_000;

/** In memory only: who waits says it again. */
export class NeededChange {
  #regency = 0;
  /** Who has said either in that regency. */
  readonly #members = new Set<number>();
  /** Whether another member waits, and this one has not confirmed it since. */
  #isAsked = false;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  /** When this member will say that it waits, while it does. */
  #sayAtMs: number | undefined;

  /** On ticks: the target of the operation that this member has to order now, if any. */
  due(core: Core): number | undefined {
    const { monotonicMs: now } = core;
    // Not at once: the last answers to its probe may yet show that it need not wait.
    this.#sayAtMs = core.waitsForRegency ? (this.#sayAtMs ?? now + SAY_INTERVAL_MS) : undefined;
    // They do not pile up while nothing is decided.
    if (core.outbox.sizeBytes > 0 && now - core.timers.lastDecidedAtMs > SAY_INTERVAL_MS) return undefined;
    if (this.#sayAtMs !== undefined && now >= this.#sayAtMs) {
      this.#sayAtMs = undefined;
      return WAITS;
    }
    if (!this.#isAsked || now - this.#confirmedAtMs < SAY_INTERVAL_MS) return undefined;
    this.#isAsked = false;
    this.#confirmedAtMs = now;
    return core.askedRegency > core.regency ? HAS_ASKED : undefined;
  }

  /** Such an operation of `origin` is executed. */
  take(core: Core, origin: number, said: { readonly regency: number; readonly target: number }): void {
    if (said.regency !== core.regency) return;
    if (this.#regency !== core.regency) this.#members.clear();
    this.#regency = core.regency;
    this.#members.add(origin);
    if (said.target === WAITS && origin !== core.self) this.#isAsked = true;
    // The one that waits, and the correct ones among those whose answers make it: more than f, where f is 2 at most.
    const { quorum, f } = core.membership;
    if (this.#members.size < quorum - 2 * f + 2) return;
    if (core.waitsForRegency || core.askedRegency > core.regency) core.accuse(PROBATION_WAITS);
  }
}
