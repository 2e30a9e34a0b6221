/**
 * The decided instances since the stable checkpoint before the last: for members that were away, for
 * certificates, and for the claims of a leader change.
 */
import { assert } from "../base/assert.ts";
import { equalBytes, toByteString } from "../base/bytes.ts";
import { Reader, Writer } from "../base/codec.ts";
import { MAX_MEMBERS } from "../base/limits.ts";
import { Slab, unshared } from "../base/slab.ts";
import type { Bundle } from "./bundle.ts";
import { type CertificateChecker, proveDecision } from "./certificates.ts";
import type { Membership } from "./membership.ts";
import {
  type AcceptSignature,
  type DecisionCertificate,
  readAcceptSignature,
  type WriteSignature,
  writeAcceptSignature,
} from "./messages.ts";
import type { KeptBodies, PastBodies, StoredBodies } from "./past-bodies.ts";
import type { Value } from "./value.ts";

/** Newest decisions whose bundles stay at hand, for members that lack a body. */
export const RECENT_DECISIONS = 16;

/** What a decision takes in memory beside its value and its bodies, about. */
const DECISION_SIZE_BYTES = 1024;

export interface DecidedEntry {
  readonly cid: number;
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly encodedValue: Uint8Array;
  readonly value: Value;
  readonly bundles: readonly Bundle[];
  /** ACCEPTs of the deciding ballot, and DECIDEDs, by member, as received. */
  readonly accepts: (AcceptSignature | undefined)[];
  /** Own ACCEPT, with the WRITEs behind it, where there is one and no certificate. */
  readonly claim: { readonly regency: number; readonly writes: readonly WriteSignature[] } | undefined;
  /** Regency of the own logged WRITE for it; 0 where there is none. */
  readonly loggedIn: number;
  readonly certificate: DecisionCertificate | undefined;
}

/** What the history needs of a decision, beside its bodies. */
export type BareDecision = Omit<DecidedEntry, "value" | "bundles">;

/**
 * A decision as the history keeps it, for thousands of instances: its value as it is sent, and once a certificate covers it, its
 * ACCEPTs in one array.
 */
export class KeptDecision implements KeptBodies {
  readonly cid: number;
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly encodedValue: Uint8Array;
  bodies: readonly Uint8Array[] | undefined;
  readonly bodiesSizeBytes: number;
  readonly bodySequence: number;
  claim: DecidedEntry["claim"];
  loggedIn: number;
  /** Whether the others have no more of this member than its logged WRITE: a DECIDED that one asked for is not theirs. */
  isUntold: boolean;
  certificate: DecisionCertificate | undefined;
  #accepts: (AcceptSignature | undefined)[] | undefined;
  #packed: Uint8Array | undefined;
  /** Sum of `sizeBytes` up to and with this one, from some earlier decision on. */
  readonly endBytes: number;

  get sizeBytes(): number {
    return DECISION_SIZE_BYTES + this.encodedValue.length + this.bodiesSizeBytes;
  }

  constructor(entry: BareDecision, stored: StoredBodies, startBytes: number) {
    this.cid = entry.cid;
    this.regency = entry.regency;
    this.digest = entry.digest;
    this.encodedValue = unshared(entry.encodedValue);
    this.bodies = stored.bodies;
    this.bodiesSizeBytes = stored.bodiesSizeBytes;
    this.bodySequence = stored.bodySequence;
    this.claim = entry.claim;
    this.loggedIn = entry.loggedIn;
    this.isUntold = entry.loggedIn === entry.regency && entry.claim === undefined;
    this.certificate = entry.certificate;
    this.#accepts = entry.accepts;
    this.endBytes = startBytes + this.sizeBytes;
  }

  /** ACCEPTs of the deciding ballot, and DECIDEDs, by member, as received. */
  get accepts(): (AcceptSignature | undefined)[] {
    if (this.#accepts === undefined) {
      this.#accepts = unpackAccepts(this.#packed!);
      this.#packed = undefined;
    }
    return this.#accepts;
  }

  /** A certificate, of this or a later instance, covers the decision: no claim is made for it any more. */
  cover(): void {
    this.claim = undefined;
    this.loggedIn = 0;
    if (this.#accepts === undefined) return;
    this.#packed = packAccepts(this.certificate === undefined ? this.#accepts : []);
    this.#accepts = undefined;
  }
}

const scratch = new Writer(1024);
const packed = new Slab();

function packAccepts(accepts: readonly (AcceptSignature | undefined)[]): Uint8Array {
  scratch.list(accepts, (accept) => {
    scratch.boolean(accept !== undefined);
    if (accept !== undefined) writeAcceptSignature(accept, scratch);
  });
  return scratch.finishIn(packed);
}

function unpackAccepts(bytes: Uint8Array): (AcceptSignature | undefined)[] {
  const r = new Reader(bytes);
  return r.list(MAX_MEMBERS, () => (r.boolean() ? readAcceptSignature(r) : undefined));
}

export class DecisionHistory {
  readonly #membership: Membership;
  readonly #checker: CertificateChecker;
  readonly #onBadSignature: (member: number) => void;
  readonly #bodies: PastBodies;
  #entries: KeptDecision[] = [];
  /** Bundles of the newest decisions, oldest decision first. */
  #recent: (readonly Bundle[])[] = [];
  /** The same by digest, since the last time that somebody asked. */
  #recentByDigest: Map<string, Bundle> | undefined;
  /** Instance before the first entry. */
  #base = 0;
  /** Certificate of the instance at the base, when the base is a checkpoint. */
  #baseCertificate: DecisionCertificate | undefined;
  /** Instances up to this one are covered by a full, checked certificate (their own or a later one's). */
  #certified = 0;
  #covered = 0;
  /** A checkpoint's instance: it needs a certificate of its own, though one of a later instance covers it; 0 for none. */
  wanted = 0;

  constructor(
    membership: Membership,
    checker: CertificateChecker,
    bodies: PastBodies,
    onBadSignature: (member: number) => void,
  ) {
    this.#bodies = bodies;
    this.#membership = membership;
    this.#checker = checker;
    this.#onBadSignature = onBadSignature;
  }

  /** What the decisions take in the log, about. */
  get sizeBytes(): number {
    return this.sizeBytesAfter(this.#base);
  }

  /** The same of those behind an instance. */
  sizeBytesAfter(cid: number): number {
    const first = this.get(Math.max(cid, this.#base) + 1);
    return first === undefined ? 0 : this.#entries.at(-1)!.endBytes - first.endBytes + first.sizeBytes;
  }

  get last(): number {
    return this.#base + this.#entries.length;
  }

  get first(): number {
    return this.#base + 1;
  }

  get certified(): number {
    return this.#certified;
  }

  /** Highest instance that a certificate at hand really covers; may be below `certified` after a restart. */
  get covered(): number {
    return this.#covered;
  }

  get(cid: number): KeptDecision | undefined {
    return this.#entries[cid - this.#base - 1];
  }

  /**
   * The bundle with this digest (as a byte string) of one of the last 16 decisions: the same object as was
   * decided, so that what is noted about it still holds.
   */
  recentBundle(digestKey: string): Bundle | undefined {
    this.#recentByDigest ??= new Map(
      this.#recent.flat().map((bundle) => [toByteString(bundle.digest), bundle]),
    );
    return this.#recentByDigest.get(digestKey);
  }

  /**
   * @param bodySequence the record of the log that has its bodies
   * @param isOfView false for the last one of the view before: the origins of its bundles are places that others have now
   */
  add(entry: DecidedEntry, bodySequence: number, isOfView = true): void {
    // Own ones lie among other messages, of which a peer can have any number made.
    const bodies = entry.bundles.map((bundle) => unshared(bundle.encoded));
    const bodiesSizeBytes = bodies.reduce((sum, body) => sum + body.length, 0);
    this.addOld(entry, { bodies, bodiesSizeBytes, bodySequence });
    this.#recent.push(isOfView ? entry.bundles : []);
    if (this.#recent.length > RECENT_DECISIONS) this.#recent.shift();
    this.#recentByDigest = undefined;
  }

  /** The same for one that is not among the recent ones, so that its bodies need not be read. They are kept as they are. */
  addOld(entry: BareDecision, stored: StoredBodies): void {
    assert(entry.cid === this.last + 1, "decisions are kept in order");
    const kept = new KeptDecision(entry, stored, this.#entries.at(-1)?.endBytes ?? 0);
    this.#entries.push(kept);
    this.#bodies.add(kept);
    if (entry.certificate !== undefined) this.#noteCertified(entry.cid);
  }

  /** Starts anew behind a checkpoint. */
  reset(base: number, certificate: DecisionCertificate | undefined): void {
    this.#entries = [];
    this.#recent = [];
    this.#recentByDigest = undefined;
    this.#base = base;
    this.#baseCertificate = certificate;
    // No instance up to the base is held, so none of them can be certified here; lag is counted from it.
    this.#certified = base;
    this.#covered = certificate === undefined ? 0 : base;
  }

  /** Forgets instances up to `cid`. */
  dropUpTo(cid: number): void {
    if (cid <= this.#base || cid > this.last) return;
    this.#baseCertificate = this.get(cid)!.certificate;
    this.#entries.splice(0, cid - this.#base);
    this.#base = cid;
  }

  /**
   * A DECIDED, or a late ACCEPT, for a decided instance; kept when it is its member's first. Returns whether it was kept.
   * A DECIDED also takes the place of an ACCEPT. Where a liar's was false, those of f+1 members may be all that can prove the decision.
   *
   * @param regency of an ACCEPT, which must be of the deciding ballot
   */
  addAccept(cid: number, digest: Uint8Array, accept: AcceptSignature, regency?: number): boolean {
    const entry = this.get(cid);
    if (entry === undefined || entry.certificate !== undefined) return false;
    if (!accept.late && entry.regency !== regency) return false;
    // The history keeps no more of what a certificate covers than it had then.
    if (cid <= this.#certified && cid !== this.wanted) return false;
    if (!equalBytes(entry.digest, digest)) return false;
    const before = entry.accepts[accept.member];
    if (before !== undefined && (before.late || !accept.late)) return false;
    entry.accepts[accept.member] = accept;
    return true;
  }

  /**
   * The full certificate of an instance, every signature in it checked, or undefined while those at hand that are
   * valid do not prove the decision. Bad ones are dropped and their member named.
   */
  certify(cid: number): DecisionCertificate | undefined {
    if (cid === this.#base) return this.#baseCertificate;
    const entry = this.get(cid);
    if (entry === undefined) return undefined;
    if (entry.certificate !== undefined) return entry.certificate;
    // Nothing is checked before it can be enough.
    const received = entry.accepts.filter((accept) => accept !== undefined);
    if (!proveDecision(this.#membership, received)) return undefined;
    const valid: AcceptSignature[] = [];
    for (let member = 0; member < entry.accepts.length; member++) {
      const accept = entry.accepts[member];
      if (accept === undefined) continue;
      if (this.#checker.accept(entry, accept)) {
        valid.push(accept);
        if (proveDecision(this.#membership, valid)) break;
      } else {
        entry.accepts[member] = undefined;
        this.#onBadSignature(member);
      }
    }
    if (!proveDecision(this.#membership, valid)) return undefined;
    entry.certificate = { cid, regency: entry.regency, digest: entry.digest, accepts: valid };
    this.#noteCertified(cid);
    return entry.certificate;
  }

  /** Takes a certificate that was checked, for a decision that has none. */
  prove(certificate: DecisionCertificate): void {
    // Who had jumped to a view, and then came to it by its own state after all, has no entry for the view's start.
    if (certificate.cid === this.#base) {
      this.#baseCertificate ??= certificate;
      this.#covered = Math.max(this.#covered, certificate.cid);
    }
    const entry = this.get(certificate.cid);
    if (entry === undefined || !equalBytes(entry.digest, certificate.digest)) return;
    entry.certificate ??= certificate;
    this.#noteCertified(certificate.cid);
  }

  /** The newest instance with a full certificate, checking from `from` downwards; undefined before any. */
  newestCertificate(from = this.last): DecisionCertificate | undefined {
    for (let cid = from; cid > this.#base; cid--) {
      const certificate = this.certify(cid);
      if (certificate !== undefined) return certificate;
    }
    return this.#baseCertificate;
  }

  #noteCertified(cid: number): void {
    // The values are chained by digest, so this certificate covers every instance below it.
    for (let below = Math.max(this.#certified, this.#base) + 1; below <= cid; below++) {
      this.get(below)!.cover();
    }
    this.#certified = Math.max(this.#certified, cid);
    this.#covered = Math.max(this.#covered, cid);
  }
}
