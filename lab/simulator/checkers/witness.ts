/**
 * What one correct member can prove, by what liars have delivered to it over their own links: told from the bytes and from where
 * the member stood then, and not from what it noticed. It asks for no more than members promise to keep (docs/protocol.md).
 */
import { toByteString } from "../../../src/base/bytes.ts";
import { DecodeError } from "../../../src/base/codec.ts";
import type { Hasher, Verifier } from "../../../src/base/crypto.ts";
import { CertificateChecker } from "../../../src/consensus/certificates.ts";
import { hides, type ReportedVote } from "../../../src/consensus/evidence.ts";
import { falsePartOf } from "../../../src/consensus/flaws.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import {
  decodeMessage,
  decodeStopDataBody,
  type Message,
  type StopDataBody,
} from "../../../src/consensus/messages.ts";
import { stopDataStatement } from "../../../src/consensus/statements.ts";
import { valueDigest } from "../../../src/consensus/value.ts";

/** Members keep the votes of so many decided instances. */
const INSTANCES_KEPT = 256;
/** And, whatever ballots liars make up, those of so many regencies before their own. */
const REGENCIES_KEPT = 2;

/** Where a member stands. */
export interface Position {
  readonly lastDecided: number;
  readonly regency: number;
}

type Vote = Extract<Message, { type: "write" | "accept" }>;

/** What one liar has delivered, with right signatures. */
interface Dossier {
  /** The value under each name. */
  readonly signed: Map<string, string>;
  readonly promises: ReportedVote[];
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
    if (dossier === undefined) this.#dossiers.set(from, (dossier = { signed: new Map(), promises: [] }));
    try {
      const message = decodeMessage(bytes);
      if (message.type === "write" || message.type === "accept")
        return this.#vote(from, dossier, message, at);
      if (message.type === "stopData") return this.#report(from, dossier, message, at);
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
