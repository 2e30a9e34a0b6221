/**
 * Second votes, bundles and SYNCs under a name that has one: where they are noticed, both signed statements go into the
 * fault, for a correct member signs one alone (pen.ts). And statements that convict without a second one (flaws.ts).
 */
import { equalBytes } from "../base/bytes.ts";
import type { Bundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { hides, withExhibit } from "./evidence.ts";
import type { SignedStatement } from "./fault.ts";
import { flawOfValue } from "./flaws.ts";
import type { Proposal } from "./instance.ts";
import {
  type AcceptSignature,
  type Collect,
  decodeMessage,
  encodeMessage,
  encodeSyncContent,
  type StopDataBody,
  type SyncBody,
  type WriteSignature,
} from "./messages.ts";
import { bundleStatement, stopDataStatement, syncStatement, writeStatement } from "./statements.ts";
import { valueDigest } from "./value.ts";

/** A vote with the value that it is for. */
export interface VoteFor<T> {
  readonly digest: Uint8Array;
  readonly vote: T;
}

interface BallotName {
  readonly cid: number;
  readonly regency: number;
}

export function twoWrites(
  core: Core,
  { cid, regency }: BallotName,
  first: VoteFor<WriteSignature>,
  second: VoteFor<WriteSignature>,
  what = "WRITE",
): void {
  const signed = ({ digest, vote }: VoteFor<WriteSignature>): SignedStatement => ({
    member: vote.member,
    statement: writeStatement(core.membership.digest, regency, cid, digest, vote.logged).slice(),
    signature: vote.signature,
  });
  core.contradiction(`two ${what}s in ballot (${cid}, ${regency})`, signed(first), signed(second));
}

export function twoAccepts(
  core: Core,
  ballot: BallotName,
  first: VoteFor<AcceptSignature>,
  second: VoteFor<AcceptSignature>,
): void {
  const what = `two ACCEPTs in ballot (${ballot.cid}, ${ballot.regency})`;
  core.contradiction(what, signedAccept(core, ballot, first), signedAccept(core, ballot, second));
}

export function twoDecided(
  core: Core,
  cid: number,
  first: VoteFor<AcceptSignature>,
  second: VoteFor<AcceptSignature>,
): void {
  // A DECIDED names no ballot.
  const ballot = { cid, regency: 0 };
  const what = `two DECIDEDs for instance ${cid}`;
  core.contradiction(what, signedAccept(core, ballot, first), signedAccept(core, ballot, second));
}

function signedAccept(
  { checker }: Core,
  { cid, regency }: BallotName,
  { digest, vote }: VoteFor<AcceptSignature>,
): SignedStatement {
  const statement = checker.statementOf({ cid, regency, digest }, vote).slice();
  return { member: vote.member, statement, signature: vote.signature };
}

export function twoBundles(core: Core, first: Bundle, second: Bundle): void {
  const signed = (bundle: Bundle): SignedStatement => ({
    member: bundle.origin,
    statement: bundleStatement(core.membership.digest, bundle).slice(),
    signature: bundle.signature,
  });
  core.contradiction(`two bundles with number ${first.seq}`, signed(first), signed(second));
}

/** Another SYNC than the one that this member has taken: the leader made two, or whoever sent it made one up. */
export function compareSync(core: Core, from: number, leader: number, sync: SyncBody): void {
  if (core.sync === undefined || equalBytes(core.sync.message, encodeMessage({ type: "sync", sync }))) return;
  if (!core.checker.signedBy(leader, syncStatementOf(core, sync), sync.signature)) {
    core.report("falseSignature", from, "SYNC that the leader did not sign");
    return;
  }
  const first = decodeMessage(core.sync.message);
  if (first.type === "sync") twoSyncs(core, leader, first.sync, sync);
}

function twoSyncs(core: Core, leader: number, first: SyncBody, second: SyncBody): void {
  const signed = (sync: SyncBody): SignedStatement => ({
    member: leader,
    statement: syncStatementOf(core, sync).slice(),
    signature: sync.signature,
  });
  core.contradiction(`two SYNCs for regency ${first.authority.regency}`, signed(first), signed(second));
}

function signedReport({ membership }: Core, { member, body, signature }: Collect): SignedStatement {
  return { member, statement: stopDataStatement(membership.digest, body).slice(), signature };
}

/** A member reports again for a leader change: a correct one says the same. */
export function compareReports(core: Core, regency: number, first: Collect, second: Collect): void {
  if (equalBytes(first.body, second.body)) return;
  const [one, other] = [signedReport(core, first), signedReport(core, second)];
  core.contradiction(`two STOPDATAs for regency ${regency}`, one, other);
}

/** What a member reports for a leader change, beside the newest votes that it gave to this one. */
export function compareWithVotes(core: Core, collect: Collect, report: StopDataBody): void {
  const { member } = collect;
  if (member === core.self) return;
  for (const vote of core.archive.newestOf(member, core.instance)) {
    if (!hides(report, vote)) continue;
    const { type, cid, regency, digest } = vote;
    const given =
      type === "write"
        ? writeStatement(core.membership.digest, regency, cid, digest, vote.logged)
        : core.checker.statementOf(vote, { ...vote, member, late: false });
    const hidden = { member, statement: given.slice(), signature: vote.signature };
    const what = `STOPDATA for regency ${report.regency} that hides a vote`;
    core.contradiction(what, signedReport(core, collect), hidden);
  }
}

/** A report whose signature was checked has a part that no correct member makes. */
export function falseReport(core: Core, collect: Collect, part: number): void {
  caughtAt(core, "STOPDATA that no correct member sends", signedReport(core, collect), Uint8Array.of(part));
}

/** Convicts the leader of the invalid PROPOSE of the ballot in progress, where that shows without knowing what was decided. */
export function falseProposal(core: Core, { encoded, signature }: Proposal): void {
  const { leader: member, regency, instance, membership, hasher } = core;
  const flaw = flawOfValue(encoded, instance.cid);
  if (flaw === undefined || signature === undefined) return;
  const statement = writeStatement(
    membership.digest,
    regency,
    instance.cid,
    valueDigest(hasher, encoded),
  ).slice();
  if (!core.checker.signedBy(member, statement, signature))
    core.suspect(member, "bad signature on a PROPOSE");
  else caughtAt(core, `PROPOSE of ${flaw}`, { member, statement, signature }, encoded);
}

function caughtAt(core: Core, what: string, signed: SignedStatement, exhibit: Uint8Array): void {
  core.report("unsound", signed.member, what, [signed]);
  core.application.caught(withExhibit(signed, exhibit));
}

/** What the leader signs of a SYNC. */
export function syncStatementOf(
  { hasher, membership }: Pick<Core, "hasher" | "membership">,
  sync: Omit<SyncBody, "signature">,
): Uint8Array {
  return syncStatement(membership.digest, sync.authority.regency, hasher.hash(encodeSyncContent(sync)));
}
