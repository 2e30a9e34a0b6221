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
  type AcceptClaim,
  type AcceptSignature,
  type Collect,
  type DecisionCertificate,
  encodeSyncContent,
  type Message,
  type StopDataBody,
  type SyncBody,
  type WriteSignature,
} from "./messages.ts";
import { bundleStatement, stopDataStatement, syncStatement, writeStatement } from "./statements.ts";
import { valueDigest } from "./value.ts";

/** Of each member; a correct one gives one in 32 instances, and when it is asked. */
const DECIDEDS_KEPT = 16;

/** A vote with the value that it is for. */
export interface VoteFor<T> {
  readonly digest: Uint8Array;
  readonly vote: T;
}

interface BallotName {
  readonly cid: number;
  readonly regency: number;
}

/** A vote as it is sent. */
export type VoteMessage = Extract<Message, { type: "write" | "accept" | "decided" }>;

/** What a member has signed with this vote, if the signature is right. */
export function signedVote(core: Core, member: number, vote: VoteMessage): SignedStatement {
  const statement =
    vote.type === "write"
      ? writeStatement(core.membership.digest, vote.regency, vote.cid, vote.digest, vote.logged)
      : core.checker.statementOf({ regency: 0, ...vote }, { ...vote, member, late: vote.type === "decided" });
  return { member, statement: statement.slice(), signature: vote.signature };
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

/** A DECIDED beside the newest ones of its member, whether its instance is decided here or not. */
export function compareDecided(
  core: Core,
  member: number,
  vote: Extract<Message, { type: "decided" }>,
): void {
  const { lastDecideds } = core.peers[member]!;
  const before = lastDecideds.find(({ cid }) => cid === vote.cid);
  if (before === undefined) {
    if (lastDecideds.push(vote) > DECIDEDS_KEPT) lastDecideds.shift();
  } else if (!equalBytes(before.digest, vote.digest)) {
    core.contradiction(
      `two DECIDEDs for instance ${vote.cid}`,
      signedVote(core, member, before),
      signedVote(core, member, vote),
    );
  }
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

/**
 * Whether the leader of its regency has signed this SYNC. It is held beside the newest one of that leader, be they sound or not,
 * and also where the regency is over: a false SYNC ends it at once.
 */
export function checkSync(core: Core, from: number, sync: SyncBody): boolean {
  const { regency } = sync.authority;
  const member = core.membership.leaderOf(regency);
  const peer = core.peers[member]!;
  const { lastSync: before } = peer;
  const signed = {
    member,
    regency,
    statement: syncStatementOf(core, sync).slice(),
    signature: sync.signature,
  };
  const isSame = before !== undefined && equalBytes(before.statement, signed.statement);
  if (isSame && equalBytes(before.signature, signed.signature)) return true;
  if (!core.checker.signedBy(member, signed.statement, signed.signature)) {
    core.report("falseSignature", from, "SYNC that the leader did not sign");
    return false;
  }
  if (before?.regency === regency) {
    if (!isSame) core.contradiction(`two SYNCs for regency ${regency}`, before, signed);
  } else if (regency > (before?.regency ?? 0) && regency < core.regency + core.membership.n) {
    // Not one for its next turn, with which it would have this one forgotten.
    peer.lastSync = signed;
  }
  return true;
}

/** ACCEPTs inside a certificate, be it true or not, beside those that their members gave to this one. */
export function compareCertified(core: Core, certificate: DecisionCertificate): void {
  const { digest } = certificate;
  const given = ballotOf(core, certificate)?.accepts.votes;
  for (const vote of certificate.accepts) {
    const before = given?.[vote.member];
    if (vote.late || vote.member === core.self || before === undefined || equalBytes(before.digest, digest))
      continue;
    // Anybody may have made it up: a bad signature says nothing of its member.
    if (core.checker.accept(certificate, vote)) twoAccepts(core, certificate, before, { digest, vote });
    return;
  }
}

/** The same for the WRITEs behind a claim. */
function compareClaimed(core: Core, claim: AcceptClaim): void {
  const { digest } = claim;
  const given = ballotOf(core, claim)?.writes.votes;
  for (const vote of claim.writes) {
    const before = given?.[vote.member];
    if (vote.member === core.self || before === undefined || equalBytes(before.digest, digest)) continue;
    if (core.checker.write(claim, vote)) twoWrites(core, claim, before, { digest, vote });
  }
}

function ballotOf({ instance, archive }: Core, { cid, regency }: BallotName) {
  return cid === instance.cid ? instance.find(regency) : archive.ballot(cid, regency);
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
  for (const claim of report.claims) compareClaimed(core, claim);
  for (const vote of core.archive.newestOf(member, core.instance)) {
    if (!hides(report, vote)) continue;
    const what = `STOPDATA for regency ${report.regency} that hides a vote`;
    core.contradiction(what, signedReport(core, collect), signedVote(core, member, vote));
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
