/**
 * Members that were caught, with what convicts them: ordered, so that all members keep the same, and part of the state
 * that checkpoints cover. The first proof of each kind against a member is kept, so that nobody can fill it.
 */
import { equalBytes } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Hasher, Verifier } from "../base/crypto.ts";
import {
  type Conviction,
  type Evidence,
  isDissent,
  isProven,
  readEvidence,
  readEvidenceBytes,
  viewOf,
  writeEvidence,
} from "../consensus/evidence.ts";
import type { Membership } from "../consensus/membership.ts";
import type { Store } from "../store/store.ts";
import type { ClusterRefusal } from "./cluster-operation.ts";
import type { Views } from "./views.ts";

export interface ConvictionRecord extends Conviction {
  readonly evidence: Evidence;
  /** Agreed time. */
  readonly atMs: number;
  /** The member that brought the proof; as the one that was caught by its number, which no change of members changes. */
  readonly by: number;
}

export interface ConvictionsOptions {
  readonly membership: Membership;
  readonly store: Store;
  readonly verifier: Verifier;
  readonly hasher: Hasher;
  readonly views: Views;
}

export class Convictions {
  readonly #options: ConvictionsOptions;
  #records: readonly ConvictionRecord[] = [];
  #dissents: readonly ConvictionRecord[] = [];
  #shutOut: ReadonlySet<number> = new Set();

  constructor(options: ConvictionsOptions) {
    this.#options = options;
  }

  /** In the order in which they were found. */
  get records(): readonly ConvictionRecord[] {
    return this.#records;
  }

  /** Results that members signed against those of a quorum, the first of each kind: on record, and no more (consensus/dissent.ts). */
  get dissents(): readonly ConvictionRecord[] {
    return this.#dissents;
  }

  get #all(): readonly ConvictionRecord[] {
    return [...this.#records, ...this.#dissents];
  }

  /**
   * Places in this view of the members that have no part in anything any more: those that were convicted, the first f of them.
   * The others are a quorum. Where more were convicted nothing is certain, and to shut all of them out would only stop the rest
   * for good.
   */
  get shutOut(): ReadonlySet<number> {
    return this.#shutOut;
  }

  /** Whether this master, by its number, is shut out, or was convicted and is no member any more. */
  bars(number: number): boolean {
    const place = this.#options.membership.placeOf(number);
    return place < 0 ? this.#records.some(({ member }) => member === number) : this.#shutOut.has(place);
  }

  #setRecords(all: readonly ConvictionRecord[]): void {
    const { membership } = this.#options;
    const records = all.filter(({ evidence }) => !isDissent(evidence));
    this.#records = records;
    this.#dissents = all.filter(({ evidence }) => isDissent(evidence));
    const places = records.map(({ member }) => membership.placeOf(member)).filter((place) => place >= 0);
    this.#shutOut = new Set([...new Set(places)].slice(0, membership.f));
  }

  /** The first proof against the member in this place. */
  against(place: number): ConvictionRecord | undefined {
    const number = this.#options.membership.numberOf(place);
    return this.#records.find(({ member }) => member === number);
  }

  /** Whether that is on record against this member, by its number. */
  has({ member, offence }: Conviction): boolean {
    return this.#all.some((record) => record.member === member && record.offence === offence);
  }

  /** What the evidence says, of the member by its number; the signatures unchecked. Throws DecodeError. */
  read(evidence: Evidence): Conviction {
    const membership = this.#viewOf(evidence);
    const conviction = readEvidence(evidence, membership);
    return { ...conviction, member: membership.numberOf(conviction.member) };
  }

  /** What was signed in a view convicts its member in those that follow, too. */
  #viewOf(evidence: Evidence): Membership {
    const { membership: current, views } = this.#options;
    const digest = viewOf(evidence);
    // A member without the state knows its own view alone.
    const membership = equalBytes(digest, current.digest) ? current : views.withDigest(digest);
    if (membership === undefined) throw new DecodeError("of a view that is not known");
    return membership;
  }

  isProven(evidence: Evidence): boolean {
    return isProven(evidence, this.#viewOf(evidence), this.#options);
  }

  /** Executes a member's proof: its record, or why there is none. */
  take(evidence: Evidence, by: number): ConvictionRecord | ClusterRefusal {
    const { membership, store } = this.#options;
    let conviction: Conviction;
    try {
      conviction = this.read(evidence);
    } catch (error) {
      if (error instanceof DecodeError) return "malformed";
      throw error;
    }
    if (this.has(conviction)) return "known";
    if (!this.isProven(evidence)) return "badSignature";
    const record = { ...conviction, evidence, atMs: store.timeMs, by: membership.numberOf(by) };
    const w = new Writer(512).u53(record.atMs).u32(record.by);
    writeEvidence(evidence, w);
    store.addRow("evidence", w.finish());
    this.#setRecords([...this.#all, record]);
    return record;
  }

  /** Takes up what is in the store. */
  load(): void {
    const records = this.#options.store.rowsOf("evidence").map((row) => {
      const r = new Reader(row);
      const [atMs, by] = [r.u53(), r.u32()];
      const evidence = readEvidenceBytes(r);
      r.end();
      return { ...this.read(evidence), evidence, atMs, by };
    });
    this.#setRecords(records);
  }
}
