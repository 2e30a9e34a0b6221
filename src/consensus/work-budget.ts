/**
 * How much work each peer may cause. Most messages cost next to nothing; some make this member check signatures
 * or read its state, and a peer that sends such ones without end must not keep it from serving the others.
 *
 * The unit is one signature check, or what takes about as long.
 *
 * Any number of learners may lie, so all of them together earn and save what one member does.
 */

/** Saved up at most: several leader changes of the largest cluster, one right after the other. */
export const CAPACITY_UNITS = 8192;
/** Earned in a second: about a tenth of a processor. */
export const UNITS_PER_SECOND = 1024;

/** For what cannot be read. */
export const MALFORMED_UNITS = 8;

export class WorkBudget {
  readonly #n: number;
  readonly #capacityUnits: number;
  /** What each peer has left; below zero when its last message cost more. */
  readonly #left: number[];
  readonly #countedAtMs: number[];
  readonly #refused: number[];
  readonly #usedUp: number[];

  /**
   * @param capacityUnits saved up at most
   * @param learners their places are behind those of the `n` members
   */
  constructor(n: number, capacityUnits: number = CAPACITY_UNITS, learners = 0) {
    this.#n = n;
    this.#capacityUnits = capacityUnits;
    this.#left = new Array(n + learners).fill(capacityUnits).fill(capacityUnits / learners, n);
    this.#countedAtMs = new Array(n + 1).fill(0);
    this.#refused = new Array(n + learners).fill(0);
    this.#usedUp = new Array(n + learners).fill(0);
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
    const earner = Math.min(peer, this.#n);
    const earned = (Math.max(monotonicMs - this.#countedAtMs[earner]!, 0) * UNITS_PER_SECOND) / 1000;
    this.#countedAtMs[earner] = monotonicMs;
    if (peer < this.#n) this.#left[peer] = Math.min(this.#capacityUnits, this.#left[peer]! + earned);
    else if (earned > 0) this.#shareOut(earned);
  }

  /** In equal parts to the learners that have spent something: none can take another's, and an idle one takes nothing. */
  #shareOut(units: number): void {
    const left = this.#left;
    const mostUnits = this.#capacityUnits / (left.length - this.#n);
    let wanting = 0;
    for (let seat = this.#n; seat < left.length; seat++) if (left[seat]! < mostUnits) wanting += 1;
    if (wanting === 0) return;
    for (let seat = this.#n; seat < left.length; seat++) {
      left[seat] = Math.min(mostUnits, left[seat]! + units / wanting);
    }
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
