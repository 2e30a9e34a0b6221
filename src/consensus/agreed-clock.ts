/**
 * This member's clock for agreed time: the wall clock of its machine, but for what would part it from the others. It never
 * goes back, so that leases go on to end while all clocks are set back; it follows the other members where it is far off,
 * so that one wrong clock does not cost the cluster a voter. Times are milliseconds.
 */

interface Clocks {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** How fast it goes while the wall clock is behind it: other members whose clocks were set back later stay near. */
const SLOWED = 0.99;
/** By less the wall clock and the steady one differ when they are not read at the same moment. */
export const JUMP_MIN_MS = 50;

export class AgreedClock {
  #timeMs = 0;
  #monotonicMs = 0;
  /** What is added to the wall clock since this one followed the others. */
  #correctionMs = 0;
  /** By member: the latest time that both its clock and this one have had, less what the steady clock had then, slowed. */
  readonly #passedMs = new Map<number, number>();

  /** At start: the time that was agreed on last, where the wall clock was set back behind it since. */
  begin(timeMs: number): void {
    this.#timeMs = timeMs;
  }

  read({ monotonicMs, wallMs }: Clocks): number {
    const passedMs = this.#monotonicMs === 0 ? 0 : monotonicMs - this.#monotonicMs;
    this.#monotonicMs = monotonicMs;
    // A machine's clock that was behind is set right: that step would else count twice.
    const neededMs = this.#timeMs + passedMs - wallMs;
    if (this.#correctionMs > 0 && neededMs < this.#correctionMs - JUMP_MIN_MS)
      this.#correctionMs = Math.max(0, neededMs);
    this.#timeMs = Math.max(wallMs + this.#correctionMs, this.#timeMs + passedMs * SLOWED);
    return Math.floor(this.#timeMs);
  }

  /** A member says that its clock has had this time. */
  heard(member: number, timeMs: number): void {
    const passedMs = Math.min(timeMs, this.#timeMs) - SLOWED * this.#monotonicMs;
    this.#passedMs.set(member, Math.max(passedMs, this.#passedMs.get(member) ?? passedMs));
  }

  /**
   * The time that more than f others have by now at least, for their clocks go on. Heartbeats that are late make all of them
   * look behind: who went back beyond this would take the others along, again and again, and no lease would end.
   */
  earliestMs(f: number): number {
    const passedMs = [...this.#passedMs.values()].sort((a, b) => b - a)[f] ?? Number.NEGATIVE_INFINITY;
    return Math.floor(passedMs + SLOWED * this.#monotonicMs);
  }

  /** Goes by so much forward, or back. */
  step(byMs: number, wallMs: number): void {
    this.#timeMs += byMs;
    this.#correctionMs = this.#timeMs - wallMs;
  }
}

/**
 * By how much the others are ahead of this member, as their median has it: up to f of them may say anything. Of two in the
 * middle the nearer one, so that a tie moves nobody. And no further than more than f of them say: of few that are heard, liars
 * may be the most.
 */
export function medianAhead(othersAheadMs: readonly number[], f: number): number {
  const sorted = [0, ...othersAheadMs].sort((a, b) => a - b);
  const others = othersAheadMs.length;
  if (others <= f) return 0;
  // So many of the outermost ones do not count, on either side: one of these two is 0.
  const beyond = Math.max(f, (others + 1) >> 1);
  return Math.max(0, sorted[others - beyond]!) + Math.min(0, sorted[beyond]!);
}
