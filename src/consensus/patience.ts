/** After a member has kept this one waiting for so long in all, what it owes is asked for without waiting. */
const PATIENCE_MS = 40;
/** No more is held against it, so that it can make up for it. */
const HELD_AGAINST_MAX_MS = 200;
/**
 * What may be waited for in each instance, beside the time in which members agree: what belongs together comes over different
 * links, and any of it may be the first.
 */
const USUAL_SHARE = 1 / 3;

/** A member that has asked for more than so many things of a kind of late is sent the next ones unasked: one may be lost or slow. */
export const REQUESTS_MAX = 3;
/** After so long without another request half of them are forgotten. */
export const REQUESTS_HALVE_MS = 3_000;

/** An amount of which half is forgotten after a time. */
export class Fading {
  #amount = 0;
  #atMs = 0;
  readonly #halvesMs: number;

  constructor(halvesMs: number) {
    this.#halvesMs = halvesMs;
  }

  add(amount: number, nowMs: number): void {
    this.#amount = this.at(nowMs) + amount;
    this.#atMs = nowMs;
  }

  /** No more than there is. */
  takeOff(amount: number, nowMs: number): void {
    this.#amount = Math.max(0, this.at(nowMs) - amount);
    this.#atMs = nowMs;
  }

  at(nowMs: number): number {
    return this.#amount === 0 ? 0 : this.#amount * 0.5 ** ((nowMs - this.#atMs) / this.#halvesMs);
  }
}

/** Who keeps this member waiting, instance after instance. */
export class Patience {
  readonly #waitedMs: number[];
  readonly #countedUntilMs: number[];

  constructor(n: number) {
    this.#waitedMs = new Array(n).fill(0);
    this.#countedUntilMs = new Array(n).fill(0);
  }

  /** Something of this member was waited for. A time in which several things were counts once. */
  noteWait(member: number, sinceMs: number, nowMs: number): void {
    const waitedMs = nowMs - Math.max(sinceMs, this.#countedUntilMs[member]!);
    this.#countedUntilMs[member] = nowMs;
    this.#waitedMs[member] = Math.min(this.#waitedMs[member]! + waitedMs, HELD_AGAINST_MAX_MS);
  }

  /** An instance is decided with what this member had to give. */
  noteDecision(member: number, agreementMs: number): void {
    this.#waitedMs[member] = Math.max(0, this.#waitedMs[member]! - agreementMs * USUAL_SHARE);
  }

  isUsedUp(member: number): boolean {
    return this.#waitedMs[member]! > PATIENCE_MS;
  }
}
