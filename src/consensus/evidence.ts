/**
 * What convicts a member: two statements that it signed under one name, and no correct member signs more than one there
 * (pen.ts); or a report for a leader change, and a vote that it hides; or one statement that is wrong in itself (flaws.ts),
 * or beside what it names (unfit-values.ts).
 * And what is put on record and convicts nobody: a result against that of a quorum (dissent.ts).
 * Anybody who has the genesis can check it, without having been there.
 */

import { equalBytes } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { type Hasher, SIGNATURE_SIZE_BYTES, type Verifier } from "../base/crypto.ts";
import {
  KIND_SIZE_MAX_BYTES,
  MAX_CLAIMS,
  MAX_MEMBERS,
  RESULT_SIZE_MAX_BYTES,
  STATEMENT_SIZE_MAX_BYTES,
} from "../base/limits.ts";
import { CertificateChecker } from "./certificates.ts";
import type { SignedStatement } from "./fault.ts";
import { flawOfValue, isFalsePart, nameOfPart } from "./flaws.ts";
import type { Membership } from "./membership.ts";
import { decodeStopDataBody, type StopDataBody } from "./messages.ts";
import { type Context, decodeContext, isUnfit, MISFITS, misfitOf, writeContext } from "./unfit-values.ts";
import { valueDigest } from "./value.ts";

const DIGEST_SIZE_BYTES = 32;
/** Kinds of statements that end with how far their signer had executed. */
const NAME_EXECUTIONS: readonly string[] = ["kmmr/logged/1", "kmmr/accept/1", "kmmr/decided/1"];

/**
 * Kinds of statements of which a member signs one under each name. Roots of checkpoints are none: a member whose disk has
 * damaged its state signs what came of it, and the right root once it has put that right.
 */
type Twice = "write" | "accept" | "decided" | "sync" | "bundle" | "stopData";
export type Offence = Twice | "hidden" | "falseValue" | "unfitValue" | "falseReport" | Result["offence"];

/** What came of all instances up to one, as a member has signed it. */
interface Result {
  readonly offence: "otherRoot" | "otherExecution";
  readonly cid: number;
  readonly hash: Uint8Array;
}

export interface Evidence {
  readonly member: number;
  readonly first: Omit<SignedStatement, "member">;
  /** What contradicts the first; or an exhibit, which nobody has signed. */
  readonly second: Omit<SignedStatement, "member">;
}

/** An exhibit begins with this, as a statement does with its kind. */
const EXHIBIT = new Writer().byteString("kmmr/exhibit/1").finish();

/**
 * Evidence of one statement. It has the form of any other, so that versions that do not know it read it, and refuse it.
 *
 * @param exhibit the value of a WRITE; or one byte, the false part of a report
 */
export function withExhibit({ member, ...first }: SignedStatement, exhibit: Uint8Array): Evidence {
  const statement = new Writer().raw(EXHIBIT).raw(exhibit).finish();
  return { member, first, second: { statement, signature: new Uint8Array(SIGNATURE_SIZE_BYTES) } };
}

/** Undefined where the evidence is of two statements. */
export function exhibitOf({ second: { statement } }: Evidence): Uint8Array | undefined {
  const isExhibit = equalBytes(statement.subarray(0, EXHIBIT.length), EXHIBIT);
  return isExhibit ? statement.subarray(EXHIBIT.length) : undefined;
}

/** A value with what it does not fit begins with this. Versions that do not know it refuse it, as they do an exhibit. */
const CONTEXT = new Writer().byteString("kmmr/context/1").finish();

/** Evidence that a member has signed a WRITE for the value of this context. */
export function inContext({ member, ...first }: SignedStatement, context: Context): Evidence {
  const w = new Writer().raw(CONTEXT);
  writeContext(context, w);
  return {
    member,
    first,
    second: { statement: w.finish(), signature: new Uint8Array(SIGNATURE_SIZE_BYTES) },
  };
}

/** Whether it is evidence of that kind. */
export function hasContext({ second: { statement } }: Evidence): boolean {
  return equalBytes(statement.subarray(0, CONTEXT.length), CONTEXT);
}

/** Of evidence that has a context, without reading the rest; undefined where it names none. */
export function misfitIn({ second: { statement } }: Evidence): Context["misfit"] | undefined {
  return misfitOf(statement[CONTEXT.length] ?? -1);
}

/** Throws DecodeError. */
function contextOf({ second }: Evidence): Context {
  return decodeContext(second.statement.subarray(CONTEXT.length));
}

/** What a quorum has signed begins with this. Versions that do not know it refuse it, as they do an exhibit. */
const QUORUM = new Writer().byteString("kmmr/quorum/1").finish();

/** Evidence that a member has signed another result than these. */
export function againstQuorum(
  { member, ...first }: SignedStatement,
  quorum: readonly SignedStatement[],
): Evidence {
  const statement = new Writer()
    .raw(QUORUM)
    .list(quorum, (one, w) => w.u8(one.member).bytes(one.statement).raw(one.signature))
    .finish();
  return { member, first, second: { statement, signature: new Uint8Array(SIGNATURE_SIZE_BYTES) } };
}

/** Whether it is evidence of that kind, which shuts nobody out. */
export function isDissent({ second: { statement } }: Evidence): boolean {
  return equalBytes(statement.subarray(0, QUORUM.length), QUORUM);
}

/** Throws DecodeError. */
function quorumOf({ second }: Evidence): SignedStatement[] {
  const r = new Reader(second.statement.subarray(QUORUM.length));
  const quorum = r.list(MAX_MEMBERS, () => ({
    member: r.u8(),
    statement: r.copiedBytes(RESULT_SIZE_MAX_BYTES),
    signature: r.copy(SIGNATURE_SIZE_BYTES),
  }));
  r.end();
  return quorum;
}

/** What the member is said to have signed: one statement or two. */
export function statementsOf(evidence: Evidence): readonly Evidence["first"][] {
  const areTwo = exhibitOf(evidence) === undefined && !isDissent(evidence) && !hasContext(evidence);
  return areTwo ? [evidence.first, evidence.second] : [evidence.first];
}

/** A statement taken apart: under this name its signer stands for this value. */
interface Claim {
  readonly offence: Offence;
  /** For people, and the same for all statements that must not differ. */
  readonly name: string;
  readonly value: Uint8Array;
  /** Where it is a plain WRITE, as that in a PROPOSE is. */
  readonly ballot?: { readonly regency: number; readonly cid: number; readonly place: string };
  /** Where it is a vote that has to be reported in a leader change. */
  readonly vote?: ReportedVote;
  /** Where it is such a report. */
  readonly report?: StopDataBody;
}

/** An ACCEPT or a logged WRITE: on its signer's disk before it leaves, and in its reports until a certificate covers it. */
export interface ReportedVote {
  readonly type: "accept" | "write";
  readonly cid: number;
  readonly regency: number;
}

/** Whether a member that gave this vote, in whatever order, cannot have made this report. */
export function hides({ regency, decided, claims, logged }: StopDataBody, vote: ReportedVote): boolean {
  if (vote.regency >= regency || vote.cid <= (decided?.cid ?? 0)) return false;
  const told = vote.type === "accept" ? claims : logged;
  // It has room for the newest ones.
  if (told.length >= MAX_CLAIMS && vote.cid < told[0]!.cid) return false;
  return !told.some((other) => other.cid === vote.cid && other.regency >= vote.regency);
}

/** @throws DecodeError where it is none that evidence can be made of, or one of another cluster or view */
function readClaim(statement: Uint8Array, membership: Membership): Claim {
  const r = new Reader(statement);
  const kind = r.byteString(KIND_SIZE_MAX_BYTES);
  if (!equalBytes(r.raw(DIGEST_SIZE_BYTES), membership.digest)) throw new DecodeError("of another cluster");
  if (kind === "kmmr/stopdata/1") {
    const value = r.bytes();
    r.end();
    const report = decodeStopDataBody(value);
    const name = `reported different things for regency ${report.regency}`;
    return { offence: "stopData", name, value, report };
  }
  const named = readName(kind, r);
  const value = r.raw(DIGEST_SIZE_BYTES);
  if (NAME_EXECUTIONS.includes(kind)) {
    // How far the signer had executed: it may say that twice, and differently.
    r.u53();
    r.raw(DIGEST_SIZE_BYTES);
  }
  r.end();
  return { ...named, value };
}

/** @throws DecodeError where the statement names none, or is of another cluster or view */
function readResult(statement: Uint8Array, membership: Membership): Result {
  const r = new Reader(statement);
  const kind = r.byteString(KIND_SIZE_MAX_BYTES);
  if (!equalBytes(r.raw(DIGEST_SIZE_BYTES), membership.digest)) throw new DecodeError("of another cluster");
  const isVote = NAME_EXECUTIONS.includes(kind);
  if (isVote) {
    readName(kind, r);
    r.raw(DIGEST_SIZE_BYTES);
  } else if (kind !== "kmmr/checkpoint/1") throw new DecodeError("it names no result");
  const [cid, hash] = [r.u53(), r.raw(DIGEST_SIZE_BYTES)];
  r.end();
  return { offence: isVote ? "otherExecution" : "otherRoot", cid, hash };
}

function readDissent(evidence: Evidence, membership: Membership): Omit<Conviction, "member"> {
  const { offence, cid, hash } = readResult(evidence.first.statement, membership);
  const quorum = quorumOf(evidence);
  const signers = new Set(quorum.map(({ member }) => member));
  if (signers.size < membership.quorum || quorum.length > membership.quorum)
    throw new DecodeError("the others are no quorum");
  const others = quorum.map(({ statement }) => readResult(statement, membership));
  const theirs = others[0]!.hash;
  if (!others.every((one) => one.offence === offence && one.cid === cid && equalBytes(one.hash, theirs)))
    throw new DecodeError("the statements are not about the same");
  if (equalBytes(hash, theirs)) throw new DecodeError("the statements say the same");
  const result = offence === "otherRoot" ? "state after" : "execution of";
  return { offence, what: `signed another ${result} instance ${cid} than a quorum` };
}

/** Digest of the view in which the statements were made. Throws DecodeError. */
export function viewOf({ first }: Evidence): Uint8Array {
  const r = new Reader(first.statement);
  r.byteString(KIND_SIZE_MAX_BYTES);
  return r.raw(DIGEST_SIZE_BYTES);
}

function readName(kind: string, r: Reader): Omit<Claim, "value"> {
  switch (kind) {
    // A PROPOSE is the leader's WRITE.
    case "kmmr/write/1": {
      const ballot = readBallot(r);
      return { offence: "write", name: `voted for two values in ${ballot.place}`, ballot };
    }
    case "kmmr/logged/1": {
      const { place, ...ballot } = readBallot(r);
      return {
        offence: "write",
        name: `voted for two values in ${place}`,
        vote: { type: "write", ...ballot },
      };
    }
    case "kmmr/accept/1": {
      const { place, ...ballot } = readBallot(r);
      return {
        offence: "accept",
        name: `accepted two values in ${place}`,
        vote: { type: "accept", ...ballot },
      };
    }
    case "kmmr/decided/1":
      return { offence: "decided", name: `named two decisions of instance ${r.u53()}` };
    case "kmmr/sync/1":
      return { offence: "sync", name: `began regency ${r.u53()} in two ways` };
    case "kmmr/bundle/1": {
      const incarnation = r.u53();
      const name = `gave two bundles the number ${r.u53()} (incarnation ${incarnation})`;
      return { offence: "bundle", name };
    }
    default:
      throw new DecodeError("nothing that a member says only once");
  }
}

function readBallot(r: Reader): { readonly regency: number; readonly cid: number; readonly place: string } {
  const [regency, cid] = [r.u53(), r.u53()];
  return { regency, cid, place: `instance ${cid}, regency ${regency}` };
}

export interface Conviction {
  readonly member: number;
  readonly offence: Offence;
  /** What it did, as the end of a sentence that begins with its name. */
  readonly what: string;
}

/** What the evidence says; `isProven` tells whether that is so. Throws DecodeError where it contradicts nothing. */
export function readEvidence(evidence: Evidence, membership: Membership): Conviction {
  const { member, first, second } = evidence;
  if (member >= membership.n) throw new DecodeError("there is no such member");
  if (isDissent(evidence)) return { member, ...readDissent(evidence, membership) };
  const one = readClaim(first.statement, membership);
  const exhibit = exhibitOf(evidence);
  if (exhibit !== undefined) return { member, ...readFlaw(one, exhibit) };
  if (hasContext(evidence)) {
    if (one.ballot === undefined) throw new DecodeError("the statement is no PROPOSE");
    const what = `signed ${MISFITS[contextOf(evidence).misfit]} in ${one.ballot.place}`;
    return { member, offence: "unfitValue", what };
  }
  const other = readClaim(second.statement, membership);
  if (one.report !== undefined && other.vote !== undefined) {
    if (!hides(one.report, other.vote)) throw new DecodeError("the report tells of the vote, or need not");
    const { type, cid, regency } = other.vote;
    const did = type === "accept" ? "accepted" : "logged";
    const what = `hid from regency ${one.report.regency} what it had ${did} in instance ${cid}, regency ${regency}`;
    return { member, offence: "hidden", what };
  }
  if (one.name !== other.name) throw new DecodeError("the statements are not about the same");
  if (equalBytes(one.value, other.value)) throw new DecodeError("the statements say the same");
  return { member, offence: one.offence, what: one.name };
}

function readFlaw({ report, ballot }: Claim, exhibit: Uint8Array): Omit<Conviction, "member"> {
  if (report !== undefined && exhibit.length === 1) {
    return {
      offence: "falseReport",
      what: `reported ${nameOfPart(exhibit[0]!)} for regency ${report.regency}`,
    };
  }
  const flaw = ballot && flawOfValue(exhibit, ballot.cid);
  if (ballot === undefined || flaw === undefined)
    throw new DecodeError("a correct member may have signed that");
  return { offence: "falseValue", what: `signed ${flaw} in ${ballot.place}` };
}

/** Whether evidence that `readEvidence` takes is true: the member has signed it, and an exhibit shows what it is said to. */
export function isProven(
  evidence: Evidence,
  membership: Membership,
  { verifier, hasher }: { readonly verifier: Verifier; readonly hasher: Hasher },
): boolean {
  const checker = new CertificateChecker(membership, verifier);
  for (const { statement, signature } of statementsOf(evidence)) {
    if (!checker.signedBy(evidence.member, statement, signature)) return false;
  }
  if (isDissent(evidence))
    return quorumOf(evidence).every((one) => checker.signedBy(one.member, one.statement, one.signature));
  if (hasContext(evidence)) {
    const { ballot, value: digest } = readClaim(evidence.first.statement, membership);
    const write = { ...ballot!, member: evidence.member, digest };
    return isUnfit(write, contextOf(evidence), { membership, hasher, checker });
  }
  const exhibit = exhibitOf(evidence);
  if (exhibit === undefined) return true;
  const { report, value } = readClaim(evidence.first.statement, membership);
  if (report !== undefined) return isFalsePart(report, exhibit[0]!, checker);
  return equalBytes(valueDigest(hasher, exhibit), value);
}

/** Canonical bytes: whoever noticed it, the same two statements give the same evidence. */
export function writeEvidence({ member, first, second }: Evidence, w: Writer): void {
  w.u32(member);
  for (const { statement, signature } of [first, second]) w.bytes(statement).raw(signature);
}

/** Throws DecodeError. */
export function readEvidenceBytes(r: Reader): Evidence {
  const member = r.u32();
  const signed = () => {
    const statement = r.copiedBytes(STATEMENT_SIZE_MAX_BYTES);
    return { statement, signature: r.copy(SIGNATURE_SIZE_BYTES) };
  };
  return { member, first: signed(), second: signed() };
}

/** As it stands in a file for others. */
export function encodeEvidence(evidence: Evidence): Uint8Array {
  const w = new Writer(512);
  writeEvidence(evidence, w);
  return w.finish();
}

/** Throws DecodeError. */
export function decodeEvidence(bytes: Uint8Array): Evidence {
  const r = new Reader(bytes);
  const evidence = readEvidenceBytes(r);
  r.end();
  return evidence;
}
