/**
 * Checking of certificates, in full, before they are kept, used or passed on: signers are distinct members,
 * all fields equal, quorum size for the membership, every signature valid (refusing W3, W5 and W11 of
 * BFT-SMaRt, whose certificates were compared in part, against 2f+1, or not at all).
 */
import type { Verifier } from "../base/crypto.ts";
import type { Membership } from "./membership.ts";
import type {
  AcceptClaim,
  AcceptSignature,
  AuthorityCertificate,
  CheckpointCertificate,
  DecisionCertificate,
  MemberSignature,
  StopSignature,
  WriteSignature,
} from "./messages.ts";
import {
  acceptStatement,
  checkpointStatement,
  decidedStatement,
  stopStatement,
  writeStatement,
} from "./statements.ts";

/** What an ACCEPT is for. */
type AcceptedBallot = Pick<DecisionCertificate, "regency" | "cid" | "digest">;

/** Whether these votes, of distinct members and all valid, prove a decision: see DecisionCertificate. */
export function proveDecision(
  { quorum, f }: Pick<Membership, "quorum" | "f">,
  votes: readonly AcceptSignature[],
): boolean {
  return votes.length >= quorum || votes.filter((vote) => vote.late).length > f;
}

/**
 * Instances that may lie between the STOPs of one certificate. Correct members that want another leader say so again and again;
 * a faulty one may keep what they said at different times, and could else depose a leader with it whenever it likes.
 */
export const STOPS_APART_MAX = 1024;

/** Whether STOPs were given at about the same time. */
export function areOfOneTime(stops: readonly StopSignature[]): boolean {
  const positions = stops.map(({ decided }) => decided);
  return Math.max(...positions) - Math.min(...positions) <= STOPS_APART_MAX;
}

/** Checks signatures for one membership. */
export class CertificateChecker {
  readonly #membership: Membership;
  readonly #verifier: Verifier;
  #checked = 0;
  /** An offer is looked at several times: whether it is sound, who has signed it, and what to pass on. */
  readonly #rootSignatures = new WeakMap<CheckpointCertificate, readonly MemberSignature[]>();

  constructor(membership: Membership, verifier: Verifier) {
    this.#membership = membership;
    this.#verifier = verifier;
  }

  /** Signatures that were checked so far. */
  get checked(): number {
    return this.#checked;
  }

  /** Whether `member` is one and made this signature over the statement. */
  signedBy(member: number, statement: Uint8Array, signature: Uint8Array): boolean {
    this.#checked++;
    const signer = this.#membership.members[member];
    return signer !== undefined && this.#verifier.verify(signer.publicKey, statement, signature);
  }

  /** Whether there are as many as needed, of distinct members, and all valid. */
  #allOf<T extends MemberSignature>(
    items: readonly T[],
    statement: (item: T) => Uint8Array,
    needed = this.#membership.quorum,
  ): boolean {
    if (items.length < needed) return false;
    const seen = new Set<number>();
    for (const item of items) {
      if (seen.has(item.member)) return false;
      seen.add(item.member);
      if (!this.signedBy(item.member, statement(item), item.signature)) return false;
    }
    return true;
  }

  /** Whether its member signed this ACCEPT in the ballot, or the DECIDED for its value. */
  accept(ballot: AcceptedBallot, accept: AcceptSignature): boolean {
    return this.signedBy(accept.member, this.statementOf(ballot, accept), accept.signature);
  }

  /** What the member signed with this vote: an ACCEPT of the ballot, or a DECIDED. A view, as in statements.ts. */
  statementOf({ regency, cid, digest }: AcceptedBallot, accept: AcceptSignature): Uint8Array {
    const { executedCid, executionHash, late } = accept;
    const { digest: membership } = this.#membership;
    return late
      ? decidedStatement(membership, cid, digest, executedCid, executionHash)
      : acceptStatement(membership, regency, cid, digest, executedCid, executionHash);
  }

  /** Whether its member signed this WRITE in the ballot. */
  write({ regency, cid, digest }: AcceptedBallot, write: WriteSignature): boolean {
    const statement = writeStatement(this.#membership.digest, regency, cid, digest, write.logged);
    return this.signedBy(write.member, statement, write.signature);
  }

  decision(certificate: DecisionCertificate): boolean {
    const { regency, cid, accepts } = certificate;
    if (regency < 1 || cid < 1) return false;
    const { quorum, f } = this.#membership;
    const knowing = accepts.filter((accept) => accept.late).length;
    const needed = knowing > f ? f + 1 : quorum;
    return this.#allOf(accepts, (accept) => this.statementOf(certificate, accept), needed);
  }

  /** Its votes as far as they are valid and needed, or undefined when those do not prove the decision. */
  valid(certificate: DecisionCertificate): DecisionCertificate | undefined {
    const accepts: AcceptSignature[] = [];
    if (!proveDecision(this.#membership, certificate.accepts)) return undefined;
    for (const accept of certificate.accepts) {
      if (accepts.some((other) => other.member === accept.member)) continue;
      if (!this.accept(certificate, accept)) continue;
      accepts.push(accept);
      if (proveDecision(this.#membership, accepts)) return { ...certificate, accepts };
    }
    return undefined;
  }

  authority(certificate: AuthorityCertificate): boolean {
    if (certificate.regency < 2) return false;
    const { digest } = this.#membership;
    if (!areOfOneTime(certificate.stops)) return false;
    return this.#allOf(certificate.stops, ({ decided }) =>
      stopStatement(digest, certificate.regency, decided),
    );
  }

  checkpoint(certificate: CheckpointCertificate): boolean {
    const statement = checkpointStatement(this.#membership.digest, certificate.cid, certificate.root);
    return this.#allOf(certificate.signatures, () => statement);
  }

  /**
   * Whether more than f members signed this root, so that a correct one has computed it: enough to take the
   * state over, though not to cut the log. A quorum may lack the very member that needs the state.
   */
  checkpointRoot(certificate: CheckpointCertificate): boolean {
    return this.rootSignatures(certificate).length > this.#membership.f;
  }

  /** Those of its signatures that hold, one of each member. */
  rootSignatures(certificate: CheckpointCertificate): readonly MemberSignature[] {
    const valid = this.#rootSignatures.get(certificate) ?? this.#checkRoot(certificate);
    this.#rootSignatures.set(certificate, valid);
    return valid;
  }

  #checkRoot({ cid, root, signatures }: CheckpointCertificate): MemberSignature[] {
    const statement = checkpointStatement(this.#membership.digest, cid, root);
    const valid = new Map<number, MemberSignature>();
    for (const one of signatures) {
      if (!valid.has(one.member) && this.signedBy(one.member, statement, one.signature))
        valid.set(one.member, one);
    }
    return [...valid.values()];
  }

  /**
   * Whether a correct acceptor may have made this claim: f+1 valid WRITE signatures of distinct members for
   * exactly its ballot and value. At least one of them is a correct member's, which found the value right.
   */
  claim(claim: AcceptClaim): boolean {
    if (claim.regency < 1) return false;
    // Each signer once, as a correct acceptor counts them: nobody makes this member check more than n.
    const signers = new Set(claim.writes.map((write) => write.member));
    if (signers.size !== claim.writes.length) return false;
    const valid = new Set<number>();
    for (const write of claim.writes) {
      if (this.write(claim, write)) valid.add(write.member);
      if (valid.size > this.#membership.f) return true;
    }
    return false;
  }
}
