/**
 * The checkpoints that members say they keep, and whether that is reason enough to take a state. A member that does so executes
 * nothing meanwhile, and a faulty one may offer checkpoints without end that nobody hands out.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Core } from "../consensus/core.ts";
import type { CheckpointCertificate, DecisionCertificate } from "../consensus/messages.ts";

/** An offer of a member is forgotten after this long, unless it comes again. */
const HOLDS_MS = 5000;
/** After this long the offers of f members or fewer are tried, too. */
const ALONE_AFTER_MS = 2000;
/** A state that another transfer follows within this time was of little use. */
const USEFUL_MS = 30_000;
const PATIENCE_MAX_MS = 300_000;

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

export class CheckpointOffers {
  readonly #f: number;
  /** What each member offered last. */
  readonly #offers = new Map<number, Offer>();
  /** Since when there are offers, and those of no more than f members; 0 while that is not so. */
  #fewSinceMs = 0;
  #takenAtMs = Number.NEGATIVE_INFINITY;
  #patienceMs = ALONE_AFTER_MS;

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

  /** A transfer is given up: the next one takes new offers. */
  clear(): void {
    this.#offers.clear();
    this.#fewSinceMs = 0;
  }

  /** A state has come: decisions get their chance before what a liar offers. */
  noteTaken(nowMs: number): void {
    this.#takenAtMs = nowMs;
    this.#fewSinceMs = 0;
    this.#distrusted.clear();
  }

  /**
   * For how long the transfer that begins now leaves out what may be older than the checkpoint of every correct member. Where one of those
   * is not heard, a liar could else have one old state after the other taken.
   */
  nextPatienceMs(nowMs: number): number {
    const isAgain = nowMs - this.#takenAtMs < USEFUL_MS;
    this.#patienceMs = isAgain ? Math.min(2 * this.#patienceMs, PATIENCE_MAX_MS) : ALONE_AFTER_MS;
    return this.#patienceMs;
  }

  /** Forgets what is old and what does not pass. */
  keepOnly(nowMs: number, passes: (cid: number) => boolean): void {
    for (const [member, { certificate, atMs }] of this.#offers) {
      if (nowMs - atMs > HOLDS_MS || !passes(certificate.cid)) this.#offers.delete(member);
    }
    if (this.isEmpty) this.#fewSinceMs = 0;
  }

  /** Whether to begin a transfer: at once where a correct member is among those that offer something, else after a while. */
  areEnough(nowMs: number): boolean {
    if (this.#offers.size > this.#f) {
      this.#fewSinceMs = 0;
      return true;
    }
    if (this.#fewSinceMs === 0) this.#fewSinceMs = nowMs;
    if (nowMs - this.#fewSinceMs < ALONE_AFTER_MS) return false;
    return [...this.#offers.keys()].some((from) => nowMs >= (this.#distrusted.get(from)?.untilMs ?? 0));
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
