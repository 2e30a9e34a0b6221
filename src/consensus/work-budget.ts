/**
 * How much work each peer may cause. Most messages cost next to nothing; some make this member check signatures
 * or read its state, and a peer that sends such ones without end must not keep it from serving the others.
 *
 * The unit is one signature check, or what takes about as long.
 */

/** Saved up at most: several leader changes of the largest cluster, one right after the other. */
const CAPACITY_UNITS = 8192;
/** Earned in a second: about a tenth of a processor. */
export const UNITS_PER_SECOND = 1024;

export class WorkBudget {
  readonly #capacityUnits: number;
  /** What each peer has left; below zero when its last message cost more. */
  readonly #left: number[];
  readonly #countedAtMs: number[];
  readonly #refused: number[];
  readonly #usedUp: number[];

  /** @param capacityUnits saved up at most */
  constructor(n: number, capacityUnits: number = CAPACITY_UNITS) {
    this.#capacityUnits = capacityUnits;
    this.#left = new Array(n).fill(capacityUnits);
    this.#countedAtMs = new Array(n).fill(0);
    this.#refused = new Array(n).fill(0);
    this.#usedUp = new Array(n).fill(0);
  }

  /** Times that a peer had nothing left. */
  refused(peer: number): number {
    return this.#refused[peer]!;
  }

  /** Times that a peer took the last of what it had. Unlike `refused` it does not grow while one question waits. */
  usedUp(peer: number): number {
    return this.#usedUp[peer]!;
  }

  #earn(peer: number, monotonicMs: number): void {
    const earned = ((monotonicMs - this.#countedAtMs[peer]!) * UNITS_PER_SECOND) / 1000;
    this.#countedAtMs[peer] = monotonicMs;
    this.#left[peer] = Math.min(this.#capacityUnits, this.#left[peer]! + Math.max(earned, 0));
  }

  /** What the peer has left; below zero in debt. */
  left(peer: number, monotonicMs: number): number {
    this.#earn(peer, monotonicMs);
    return this.#left[peer]!;
  }

  /** Whether the peer has anything left. */
  allows(peer: number, monotonicMs: number): boolean {
    this.#earn(peer, monotonicMs);
    if (this.#left[peer]! > 0) return true;
    this.#refused[peer]! += 1;
    return false;
  }

  /** Takes what a message of the peer has cost. */
  charge(peer: number, units: number): void {
    const left = this.#left[peer]!;
    if (left > 0 && units >= left) this.#usedUp[peer]! += 1;
    this.#left[peer] = left - units;
  }

  /**
   * The same for a message that is heard in any case, as far as anything is left. Such ones could else run up a debt without end,
   * and a correct member that a liar has brought into it would not be heard for as long.
   */
  chargeWithoutDebt(peer: number, units: number): void {
    this.charge(peer, Math.min(units, Math.max(this.#left[peer]!, 0)));
  }

  /** Makes up for what the message in hand is about to be charged. */
  refund(peer: number, units: number): void {
    this.#left[peer]! += units;
  }
}
