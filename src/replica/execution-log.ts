/**
 * Hashes of the own execution and of what other members report in votes and heartbeats: a replica learns within a few
 * instances what more than f others, and so a correct one, say of its execution. Not only what a quorum says: where
 * half differ from the other half none is there, and neither half may go on.
 */

import { equalBytes, toByteString } from "../base/bytes.ts";
import { MAX_MEMBERS } from "../base/limits.ts";

/** Instances for which hashes are kept. */
const WINDOW = 256;

/**
 * What more than f others say of the own execution of an instance: that they did the same, or another thing. Undefined
 * while too few have spoken.
 */
export type Verdict = "same" | "other" | undefined;

interface Executed {
  readonly cid: number;
  readonly hash: Uint8Array;
  /** Members that reported the same once this was known, a bit each, and their number. */
  agreeing: number;
  agreeingCount: number;
}

export class ExecutionLog {
  /** Members that may report anything. */
  readonly #f: number;
  /** Of the last instances, each in its place modulo the window. */
  readonly #own: (Executed | undefined)[] = [];
  /**
   * Other reported hashes (byte strings) by instance, then by member. Nearly all agree and arrive when the own is
   * known, and leave nothing here.
   */
  readonly #reports = new Map<number, Map<number, string>>();
  /** Members that have said the same of any instance since the state was replaced. */
  readonly #agreedOnce = new Set<number>();

  constructor(f: number) {
    this.#f = f;
  }

  /** Whether a correct member has begun with the same state: hashes are chained, so they need not speak of one instance. */
  get hasSameBeginning(): boolean {
    return this.#agreedOnce.size > this.#f;
  }

  get(cid: number): Uint8Array | undefined {
    return this.#executed(cid)?.hash;
  }

  #executed(cid: number): Executed | undefined {
    const kept = this.#own[cid % WINDOW];
    return kept?.cid === cid ? kept : undefined;
  }

  /** Members that said the same of an instance, and those that said another thing. */
  said(cid: number): { readonly same: readonly number[]; readonly other: readonly number[] } {
    const same: number[] = [];
    const other: number[] = [];
    const own = this.#executed(cid);
    if (own === undefined) return { same, other };
    const ownKey = toByteString(own.hash);
    for (let member = 0; member < MAX_MEMBERS; member++) {
      const reported = this.#reports.get(cid)?.get(member);
      if (reported === ownKey || (own.agreeing & (1 << member)) !== 0) same.push(member);
      else if (reported !== undefined) other.push(member);
    }
    return { same, other };
  }

  /** Notes the own hash; gives what others said of it before. */
  executed(cid: number, hash: Uint8Array): Verdict {
    this.#own[cid % WINDOW] = { cid, hash, agreeing: 0, agreeingCount: 0 };
    if (this.#reports.size === 0) return undefined;
    this.#reports.delete(cid - WINDOW);
    return this.#verdict(cid);
  }

  /** Notes a member's report, in place of what it said of this instance before; gives what is known with it. */
  reported(member: number, cid: number, hash: Uint8Array, lastExecuted: number): Verdict {
    if (cid <= lastExecuted - WINDOW || cid > lastExecuted + WINDOW) return undefined;
    const own = this.#executed(cid);
    const bit = 1 << member;
    const agreed = own !== undefined && (own.agreeing & bit) !== 0;
    let reports = this.#reports.get(cid);
    if (own !== undefined && equalBytes(own.hash, hash)) {
      if (agreed) return undefined;
      reports?.delete(member);
      this.#agreedOnce.add(member);
      own.agreeing |= bit;
      own.agreeingCount += 1;
    } else {
      if (agreed) {
        own.agreeing &= ~bit;
        own.agreeingCount -= 1;
      }
      if (reports === undefined) this.#reports.set(cid, (reports = new Map()));
      reports.set(member, toByteString(hash));
    }
    return this.#verdict(cid);
  }

  #verdict(cid: number): Verdict {
    const own = this.#executed(cid);
    if (own === undefined) return undefined;
    let same = own.agreeingCount;
    let other = 0;
    const reports = this.#reports.get(cid);
    if (reports !== undefined) {
      // Reports that came before the own hash was known may agree with it.
      const ownKey = toByteString(own.hash);
      for (const [member, hash] of reports) {
        if (hash === ownKey) {
          this.#agreedOnce.add(member);
          same += 1;
        } else other += 1;
      }
    }
    return other > this.#f ? "other" : same > this.#f ? "same" : undefined;
  }

  /**
   * The state was replaced by the one after instance `cid`: what was executed here does not count any more. What others
   * said of the instances after it does.
   */
  replaced(cid: number): void {
    this.#own.length = 0;
    this.#agreedOnce.clear();
    for (const reported of this.#reports.keys()) {
      if (reported <= cid - WINDOW || reported > cid + WINDOW) this.#reports.delete(reported);
    }
  }
}
