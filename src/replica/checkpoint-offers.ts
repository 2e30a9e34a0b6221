/**
 * Which checkpoint to take of those that members say they keep. One that more than f of them offer is kept, and handed
 * out, by a correct member; a faulty one may offer newer ones without end that nobody else has.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Core } from "../consensus/core.ts";
import type { CheckpointCertificate, DecisionCertificate } from "../consensus/messages.ts";

/** An offer of a member is forgotten after this long, unless it comes again. */
const HOLDS_MS = 5000;
/** After this long without one that more than f members offer, what single members offer is tried. */
const ALONE_AFTER_MS = 2000;

/** For so long, and twice as long each further time, nothing is taken of a member alone whose checkpoint came to nothing. */
const DISTRUST_MS = 10_000;
const DISTRUST_MAX_MS = 80_000;

/** A checkpoint that a member says it keeps; nothing in it is checked. */
export interface Offer {
  readonly from: number;
  readonly certificate: CheckpointCertificate;
  readonly decision: DecisionCertificate;
  readonly atMs: number;
}

/** Offers to begin with, in this order, until one is found sound. */
export interface Choice {
  readonly offers: readonly Offer[];
  /** Whether more than f members offer it. */
  readonly isShared: boolean;
}

export class CheckpointOffers {
  readonly #f: number;
  /** What each member offered last. */
  readonly #offers = new Map<number, Offer>();
  /** Since when there are offers, and none of them is that of more than f members; 0 while that is not so. */
  #undecidedSinceMs = 0;

  readonly #distrusted = new Map<number, { readonly untilMs: number; readonly forMs: number }>();

  constructor(f: number) {
    this.#f = f;
  }

  get isEmpty(): boolean {
    return this.#offers.size === 0;
  }

  add(offer: Offer): void {
    this.#offers.set(offer.from, offer);
  }

  newestFirst(): Offer[] {
    return [...this.#offers.values()].sort((a, b) => b.certificate.cid - a.certificate.cid);
  }

  /** One of this instance, whoever offers it. */
  find(cid: number): Offer | undefined {
    return [...this.#offers.values()].find(({ certificate }) => certificate.cid === cid);
  }

  drop(member: number): void {
    this.#offers.delete(member);
  }

  /** A faulty member could otherwise show one after another that nobody hands out, each newer than those that are. */
  distrust(member: number, nowMs: number): void {
    const before = this.#distrusted.get(member)?.forMs;
    const forMs = before === undefined ? DISTRUST_MS : Math.min(2 * before, DISTRUST_MAX_MS);
    this.#distrusted.set(member, { untilMs: nowMs + forMs, forMs });
  }

  trustAll(): void {
    this.#distrusted.clear();
  }

  /** Forgets what is old and what does not pass. */
  keepOnly(nowMs: number, passes: (cid: number) => boolean): void {
    for (const [member, { certificate, atMs }] of this.#offers) {
      if (nowMs - atMs > HOLDS_MS || !passes(certificate.cid)) this.#offers.delete(member);
    }
    if (this.isEmpty) this.#undecidedSinceMs = 0;
  }

  /**
   * The newest checkpoint that more than f members offer; where there is none for a while, members keep different ones,
   * and those of single members follow, newest first.
   */
  choose(nowMs: number): Choice | undefined {
    const offers = this.newestFirst();
    for (const { certificate } of offers) {
      const same = offers.filter((other) => isSame(certificate, other.certificate));
      if (same.length <= this.#f) continue;
      this.#undecidedSinceMs = 0;
      return { offers: same, isShared: true };
    }
    if (this.#undecidedSinceMs === 0) this.#undecidedSinceMs = nowMs;
    if (nowMs - this.#undecidedSinceMs < ALONE_AFTER_MS) return undefined;
    const trusted = offers.filter(({ from }) => nowMs >= (this.#distrusted.get(from)?.untilMs ?? 0));
    return trusted.length === 0 ? undefined : { offers: trusted, isShared: false };
  }
}

/** Whether both certificates hold. The member that has shown one that does not is reported, and its offer dropped. */
export function isSound(
  core: Core,
  offers: CheckpointOffers,
  { from, certificate, decision }: Offer,
): boolean {
  const { checker } = core;
  if (decision.cid === certificate.cid && checker.checkpointRoot(certificate) && checker.decision(decision))
    return true;
  offers.drop(from);
  core.report("unsound", from, "checkpoint certificate that is none");
  return false;
}

export function isSame(a: CheckpointCertificate, b: CheckpointCertificate): boolean {
  return a.cid === b.cid && equalBytes(a.root, b.root);
}
