/** What part of the thread TLS handshakes get: all together, those of one source, and those of sources that waste it. */
import { Quota } from "../transport/quota.ts";

/** An honest handshake takes one or two milliseconds. */
const ALL_MS_PER_SECOND = 450;
/** Not much less, for all clients may be behind one address. */
const SOURCE_MS_PER_SECOND = 350;
/** Of all sources together whose handshakes keep coming to nothing. Honest clients may be behind those, too. */
const DOUBTED_MS_PER_SECOND = 100;
/** A source is doubted when its handshakes have taken so long in vain, or so far without an end. */
const VAIN_MS = 100;
const VAIN_MS_PER_SECOND = 2;
/** What a finished handshake takes beyond this is in vain, too, unless its client is known. */
const HONEST_MS_MAX = 10;
/** No handshake is begun with the last of the time: it is for those that are under way. */
const RESERVE_MS = 15;
const FORGET_MS = 1000;

/** The time of one handshake. */
export interface HandshakeAccount extends Pick<Quota, "isSpent" | "take"> {
  /** It has come to a connection, with a certificate of a known client or without. */
  succeed(isKnown: boolean): void;
}

interface Source {
  readonly timeMs: Quota;
  readonly vainMs: Quota;
}

export class HandshakeTime {
  readonly #atOnceMs: number;
  readonly #clock: () => number;
  readonly #allMs: Quota;
  readonly #doubtedMs: Quota;
  /** Those that took some lately: no more than the time of all allows. */
  readonly #sources = new Map<string, Source>();
  #forgottenMs = 0;

  /** @param atOnceMs what each part can save */
  constructor(atOnceMs: number, clock: () => number = () => performance.now()) {
    this.#atOnceMs = atOnceMs;
    this.#clock = clock;
    this.#allMs = new Quota(ALL_MS_PER_SECOND, atOnceMs, clock());
    this.#doubtedMs = new Quota(DOUBTED_MS_PER_SECOND, atOnceMs, clock());
  }

  /** Whether there is time for another handshake of this source. */
  mayBegin(name: string, nowMs: number): boolean {
    return !this.#isSpent(name, nowMs, RESERVE_MS);
  }

  /** For a handshake that begins. */
  open(name: string): HandshakeAccount {
    let chargedMs = 0;
    let doubtedMs = 0;
    let outcome: "known" | "unknown" | undefined;
    return {
      isSpent: (nowMs) => this.#isSpent(name, nowMs, 0),
      take: (usedMs) => {
        if (outcome !== undefined) {
          // What came with its last bytes was not in vain.
          this.#allMs.take(usedMs);
          if (outcome === "unknown") this.#sources.get(name)?.timeMs.take(usedMs);
          return;
        }
        chargedMs += usedMs;
        if (this.#charge(name, usedMs)) doubtedMs += usedMs;
      },
      succeed: (isKnown) => {
        outcome = isKnown ? "known" : "unknown";
        const source = this.#sources.get(name);
        const usefulMs = isKnown ? chargedMs : Math.min(chargedMs, HONEST_MS_MAX);
        source?.vainMs.give(usefulMs);
        this.#doubtedMs.give(Math.min(usefulMs, doubtedMs));
        // Known clients behind one address may have the time of all.
        if (isKnown) source?.timeMs.give(chargedMs);
      },
    };
  }

  #isSpent(name: string, nowMs: number, reserveMs: number): boolean {
    if (this.#allMs.isSpent(nowMs, reserveMs)) return true;
    const source = this.#sources.get(name);
    if (source === undefined) return false;
    if (source.timeMs.isSpent(nowMs, reserveMs)) return true;
    return source.vainMs.isSpent(nowMs) && this.#doubtedMs.isSpent(nowMs, reserveMs);
  }

  /** Returns whether the source is doubted. */
  #charge(name: string, usedMs: number): boolean {
    const nowMs = this.#clock();
    if (nowMs - this.#forgottenMs > FORGET_MS) {
      this.#forgottenMs = nowMs;
      for (const [each, { timeMs, vainMs }] of this.#sources)
        if (timeMs.isFull(nowMs) && vainMs.isFull(nowMs)) this.#sources.delete(each);
    }
    const source = this.#sources.get(name) ?? {
      timeMs: new Quota(SOURCE_MS_PER_SECOND, this.#atOnceMs, nowMs),
      vainMs: new Quota(VAIN_MS_PER_SECOND, VAIN_MS, nowMs),
    };
    this.#sources.set(name, source);
    const isDoubted = source.vainMs.isSpent(nowMs);
    // However long a flood was, it is forgiven within minutes.
    if (!source.vainMs.isSpent(nowMs, -VAIN_MS)) source.vainMs.take(usedMs);
    if (isDoubted) this.#doubtedMs.take(usedMs);
    source.timeMs.take(usedMs);
    this.#allMs.take(usedMs);
    return isDoubted;
  }
}
