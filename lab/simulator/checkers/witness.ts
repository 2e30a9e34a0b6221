/**
 * What one correct member can prove, by what liars have delivered to it over their own links: told from the bytes and from where
 * the member stood then, and not from what it noticed. It asks for no more than members promise to keep (docs/protocol.md).
 */
import { equalBytes, toByteString } from "../../../src/base/bytes.ts";
import { DecodeError } from "../../../src/base/codec.ts";
import type { Hasher, Verifier } from "../../../src/base/crypto.ts";
import { decodeBundle } from "../../../src/consensus/bundle.ts";
import { CertificateChecker } from "../../../src/consensus/certificates.ts";
import { syncStatementOf } from "../../../src/consensus/contradictions.ts";
import { hides, type ReportedVote } from "../../../src/consensus/evidence.ts";
import { falsePartOf } from "../../../src/consensus/flaws.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import {
  decodeStopDataBody,
  type Message,
  type StopDataBody,
  type SyncBody,
} from "../../../src/consensus/messages.ts";
import { bundleStatement, stopDataStatement } from "../../../src/consensus/statements.ts";
import { valueDigest } from "../../../src/consensus/value.ts";
import { peekMessage } from "./peek.ts";

/** Members keep the votes of so many decided instances. */
const INSTANCES_KEPT = 256;
/** And, whatever ballots liars make up, those of so many regencies before their own. */
const REGENCIES_KEPT = 2;
/** And each member's DECIDEDs for so many instances. */
const DECIDEDS_KEPT = 16;
/** Of each liar, which may flood. */
const BUNDLES_WATCHED = 64;
/** A bundle begins with its origin, incarnation and seq. */
const BUNDLE_NAME_SIZE_BYTES = 17;

/** Where a member stands. */
export interface Position {
  readonly lastDecided: number;
  readonly regency: number;
  /** Whether this bundle waits there for its decision. */
  isPooled(digestKey: string): boolean;
}

type Vote = Extract<Message, { type: "write" | "accept" }>;

/** What one liar has delivered, with right signatures. */
interface Dossier {
  /** The value under each name. */
  readonly signed: Map<string, string>;
  readonly promises: ReportedVote[];
  /** Instances of its last DECIDEDs, signed or not. */
  readonly decided: number[];
  /** By name; unchecked. */
  readonly bundles: Map<string, Uint8Array>;
  report?: StopDataBody;
}

/** For one life of a member in one view; members are named by their places in it. */
export class Witness {
  readonly #view: Membership;
  readonly #self: number;
  readonly #hasher: Hasher;
  readonly #checker: CertificateChecker;
  readonly #dossiers = new Map<number, Dossier>();
  /** Ballots that the member is known to have: a vote came while it was in them. */
  readonly #ballots = new Set<string>();

  constructor(view: Membership, self: number, hasher: Hasher, verifier: Verifier) {
    this.#view = view;
    this.#self = self;
    this.#hasher = hasher;
    this.#checker = new CertificateChecker(view, verifier);
  }

  /** The member is about to read this. Returns the lie that it can prove with it, if any. */
  delivered(from: number, bytes: Uint8Array, at: Position): string | undefined {
    let dossier = this.#dossiers.get(from);
    if (dossier === undefined)
      this.#dossiers.set(
        from,
        (dossier = { signed: new Map(), promises: [], decided: [], bundles: new Map() }),
      );
    try {
      const message = peekMessage(bytes);
      if (message.type === "write" || message.type === "accept")
        return this.#vote(from, dossier, message, at);
      if (message.type === "stopData") return this.#report(from, dossier, message, at);
      if (message.type === "decided") return this.#decided(from, dossier, message);
      if (message.type === "sync") return this.#sync(from, dossier, message.sync, at);
      if (message.type === "bundle") return this.#bundle(from, dossier, message.bundle, at);
      if (message.type !== "propose" || message.regency < 1) return undefined;
      if (this.#view.leaderOf(message.regency) !== from) return undefined;
      const digest = valueDigest(this.#hasher, message.value);
      return this.#vote(from, dossier, { ...message, type: "write", digest, logged: undefined }, at);
    } catch (error) {
      if (error instanceof DecodeError) return undefined;
      throw error;
    }
  }

  #vote(member: number, dossier: Dossier, vote: Vote, at: Position): string | undefined {
    const isSigned =
      vote.type === "write"
        ? this.#checker.write(vote, { ...vote, member })
        : this.#checker.accept(vote, { ...vote, member, late: false });
    if (!isSigned) return undefined;
    const ballot = `ballot (${vote.cid}, ${vote.regency})`;
    const isPromise = vote.type === "accept" || vote.logged !== undefined;
    // A newer one may have come in a SYNC since.
    const report = dossier.report?.regency === at.regency ? dossier.report : undefined;
    if (isPromise && report !== undefined && hides(report, vote))
      return `a vote in ${ballot} after a STOPDATA that hides it`;
    if (vote.cid === at.lastDecided + 1 && vote.regency === at.regency) this.#ballots.add(ballot);
    if (!this.#ballots.has(ballot) || !isKept(vote, at)) return undefined;
    if (isPromise) dossier.promises.push(vote);
    return once(dossier, `${vote.type.toUpperCase()} in ${ballot}`, vote.digest);
  }

  #decided(
    member: number,
    dossier: Dossier,
    vote: Extract<Message, { type: "decided" }>,
  ): string | undefined {
    const { decided, signed } = dossier;
    const nameOf = (cid: number) => `DECIDED for instance ${cid}`;
    if (!decided.includes(vote.cid) && decided.push(vote.cid) > DECIDEDS_KEPT)
      signed.delete(nameOf(decided.shift()!));
    const isSigned = this.#checker.accept({ ...vote, regency: 0 }, { ...vote, member, late: true });
    return isSigned ? once(dossier, nameOf(vote.cid), vote.digest) : undefined;
  }

  #sync(member: number, dossier: Dossier, sync: SyncBody, at: Position): string | undefined {
    const { regency } = sync.authority;
    const isNear = regency > 0 && Math.abs(regency - at.regency) <= this.#view.n;
    if (!isNear || this.#view.leaderOf(regency) !== member) return undefined;
    const statement = syncStatementOf({ hasher: this.#hasher, membership: this.#view }, sync);
    const isSigned = this.#checker.signedBy(member, statement, sync.signature);
    return isSigned ? once(dossier, `SYNC of regency ${regency}`, statement) : undefined;
  }

  #bundle(member: number, { bundles }: Dossier, encoded: Uint8Array, at: Position): string | undefined {
    if (encoded[0] !== member) return undefined;
    const name = toByteString(encoded.subarray(0, BUNDLE_NAME_SIZE_BYTES));
    const before = bundles.get(name);
    if (bundles.set(name, encoded).size > BUNDLES_WATCHED) bundles.delete(bundles.keys().next().value!);
    if (before === undefined || equalBytes(before, encoded)) return undefined;
    const first = decodeBundle(this.#hasher, this.#view.digest, before);
    const second = decodeBundle(this.#hasher, this.#view.digest, encoded);
    if (equalBytes(first.digest, second.digest) || !at.isPooled(toByteString(first.digest))) return undefined;
    const areSigned = [first, second].every((bundle) =>
      this.#checker.signedBy(member, bundleStatement(this.#view.digest, bundle), bundle.signature),
    );
    return areSigned ? `a second bundle with number ${first.seq}` : undefined;
  }

  #report(
    member: number,
    dossier: Dossier,
    { body, signature }: Extract<Message, { type: "stopData" }>,
    at: Position,
  ): string | undefined {
    const report = decodeStopDataBody(body);
    const { regency } = report;
    const isAwaited = regency === at.regency && this.#view.leaderOf(regency) === this.#self;
    if (!this.#checker.signedBy(member, stopDataStatement(this.#view.digest, body), signature))
      return undefined;
    // Whether that convicts depends on the rules in force.
    if (falsePartOf(report, this.#checker) !== undefined) return undefined;
    const hidden = dossier.promises.find((vote) => isKept(vote, at) && hides(report, vote));
    if (hidden !== undefined)
      return `a STOPDATA that hides its vote in ballot (${hidden.cid}, ${hidden.regency})`;
    if (!isAwaited) return undefined;
    dossier.report = report;
    return once(dossier, `STOPDATA of regency ${regency}`, body);
  }
}

function isKept({ cid, regency }: ReportedVote, at: Position): boolean {
  return cid > at.lastDecided - INSTANCES_KEPT && regency >= at.regency - REGENCIES_KEPT;
}

function once({ signed }: Dossier, name: string, value: Uint8Array): string | undefined {
  const key = toByteString(value);
  if (!signed.has(name)) signed.set(name, key);
  return signed.get(name) === key ? undefined : `a second ${name}`;
}
