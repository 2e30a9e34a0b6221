/**
 * How many strangers may knock: a handshake costs a signature, so connections that have proved no key yet are
 * bounded in number and rate, in all and per source: who has a network has any number of addresses. From the addresses of
 * other members only the bounds per source hold: no number of strangers keeps a member out that has just restarted.
 */
import { Quota } from "./quota.ts";

/** Bounds for connections whose other end is not known yet. */
export interface AdmissionLimits {
  /** From other addresses than the members'. */
  readonly maxUnproven: number;
  readonly maxUnprovenPerSource: number;
  /** Connections that a source may open at once, after a time of quiet. */
  readonly burstPerSource: number;
  /** Connections a second that a source may open in the long run. */
  readonly ratePerSource: number;
  /** The same for all addresses that are no member's together. */
  readonly burstOfStrangers: number;
  readonly rateOfStrangers: number;
}

/** Enough for ten members behind one address that all start at once; a flood gets no further. */
export const ADMISSION_LIMITS: AdmissionLimits = {
  maxUnproven: 64,
  maxUnprovenPerSource: 32,
  burstPerSource: 100,
  ratePerSource: 50,
  burstOfStrangers: 200,
  rateOfStrangers: 100,
};

const MAX_SOURCES = 4096;
/** A full table is walked no more often: else each new address would cost us a walk. */
const FORGET_MS = 100;

/** Of the thread, what handshakes from a member's address may take, and those of all strangers together. Ours take 1 ms. */
const HANDSHAKE_MS_PER_SECOND = 50;
const HANDSHAKE_MS_AT_ONCE = 150;

function newHandshakeTime(nowMs: number): Quota {
  return new Quota(HANDSHAKE_MS_PER_SECOND, HANDSHAKE_MS_AT_ONCE, nowMs);
}

interface Source {
  unproven: number;
  /** Of `unproven`, those let in as strangers. */
  strangers: number;
  tokens: number;
  refilledMs: number;
  /** Only of a member's address. */
  timeMs?: Quota;
}

/** Decides about each connection that comes in. */
export class Admission {
  readonly #limits: AdmissionLimits;
  readonly #sources = new Map<string, Source>();
  readonly #isMember: (address: string) => boolean;
  readonly #strangerQuota: Quota;
  readonly #strangerTimeMs = newHandshakeTime(0);
  #unproven = 0;
  /** Those of them that are not from a member's address. */
  #strangers = 0;
  #refused = 0;
  #forgottenMs = Number.NEGATIVE_INFINITY;

  /** `isMember` says whether a member is at an address. */
  constructor(
    limits: AdmissionLimits = ADMISSION_LIMITS,
    isMember: (address: string) => boolean = () => false,
  ) {
    this.#limits = limits;
    this.#isMember = isMember;
    this.#strangerQuota = new Quota(limits.rateOfStrangers, limits.burstOfStrangers, 0);
  }

  /** Connections turned away. */
  get refused(): number {
    return this.#refused;
  }

  /** Connections let in that have proved nothing yet. */
  get unproven(): number {
    return this.#unproven;
  }

  /**
   * Whether a connection from `address` may go on; if so, `leave` is due once, when it proved itself or ended. Where its place
   * is taken `makeRoom` may end the oldest connection of that address, or of all strangers where it is given none, and say
   * whether it did: who says nothing must not keep out who goes on, and any process of a member's machine has its address.
   */
  enter(
    address: string,
    nowMs: number,
    makeRoom: (address: string | undefined) => boolean = () => false,
  ): boolean {
    const isMember = this.#isMember(address);
    const source = this.#source(address, nowMs, isMember);
    const { maxUnproven, maxUnprovenPerSource, burstPerSource, ratePerSource } = this.#limits;
    if (source) {
      const refill = ((nowMs - source.refilledMs) / 1000) * ratePerSource;
      source.tokens = Math.min(burstPerSource, source.tokens + refill);
      source.refilledMs = nowMs;
    }
    // Rates first: what is refused must not cost anybody a place.
    if (
      !source ||
      source.tokens < 1 ||
      (!isMember && this.#strangerQuota.isSpent(nowMs)) ||
      (source.unproven >= maxUnprovenPerSource && !makeRoom(address)) ||
      (!isMember && this.#strangers >= maxUnproven && !makeRoom(undefined))
    ) {
      this.#refused++;
      return false;
    }
    source.tokens--;
    source.unproven++;
    this.#unproven++;
    if (!isMember) {
      this.#strangerQuota.take(1);
      source.strangers++;
      this.#strangers++;
    }
    return true;
  }

  /** What the handshake of a connection that was just let in is charged to. */
  timeOf(address: string, nowMs: number): Quota {
    if (!this.#isMember(address)) return this.#strangerTimeMs;
    const source = this.#sources.get(address)!;
    source.timeMs ??= newHandshakeTime(nowMs);
    return source.timeMs;
  }

  leave(address: string): void {
    const source = this.#sources.get(address)!;
    source.unproven--;
    this.#unproven--;
    // An address may become a member's in between: which of its connections ends does not matter.
    if (source.strangers > source.unproven) {
      source.strangers--;
      this.#strangers--;
    }
  }

  #source(address: string, nowMs: number, isMember: boolean): Source | undefined {
    const known = this.#sources.get(address);
    if (known) return known;
    if (this.#sources.size >= MAX_SOURCES) this.#forget(nowMs);
    // So many sources at one time are an attack: no new one gets in before old ones are quiet.
    if (this.#sources.size >= MAX_SOURCES && !isMember) return undefined;
    const source = { unproven: 0, strangers: 0, tokens: this.#limits.burstPerSource, refilledMs: nowMs };
    this.#sources.set(address, source);
    return source;
  }

  /** Drops sources that have their full budget again. */
  #forget(nowMs: number): void {
    if (nowMs - this.#forgottenMs < FORGET_MS) return;
    this.#forgottenMs = nowMs;
    const { burstPerSource, ratePerSource } = this.#limits;
    const quietMs = (burstPerSource / ratePerSource) * 1000;
    for (const [address, source] of this.#sources) {
      if (source.unproven === 0 && nowMs - source.refilledMs > quietMs) this.#sources.delete(address);
    }
  }
}
