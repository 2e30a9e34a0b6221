/**
 * Second votes, bundles and SYNCs under a name that has one: where they are noticed, both signed statements go into the
 * fault, for a correct member signs one alone (pen.ts). And statements that convict without a second one (flaws.ts).
 */
import { equalBytes } from "../base/bytes.ts";
import type { Bundle } from "./bundle.ts";
import type { CheckedCollect } from "./change.ts";
import type { Core } from "./core.ts";
import { signedAtOwnCost } from "./costs.ts";
import { hides, withExhibit } from "./evidence.ts";
import type { SignedStatement } from "./fault.ts";
import { flawOfValue } from "./flaws.ts";
import {
  type AcceptClaim,
  type Collect,
  type DecisionCertificate,
  encodeSyncContent,
  type Message,
  type StopDataBody,
  type SyncBody,
} from "./messages.ts";
import { bundleStatement, stopDataStatement, syncStatement, writeStatement } from "./statements.ts";
import { valueDigest } from "./value.ts";

/** Regencies of each leader whose SYNC is remembered. */
const SYNCS_KEPT = 16;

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

export function twoBundles(core: Core, first: Bundle, second: Bundle): void {
  const signed = (bundle: Bundle): SignedStatement => ({
    member: bundle.origin,
    statement: bundleStatement(core.membership.digest, bundle).slice(),
    signature: bundle.signature,
  });
  core.contradiction(`two bundles with number ${first.seq}`, signed(first), signed(second));
}

/**
 * Whether this is the first SYNC of its regency that is seen here, and its leader has signed it. Another one convicts the leader,
 * be they sound or not, and also where the regency is over: a false SYNC ends it at once.
 */
export function isFirstSync(core: Core, from: number, sync: SyncBody): boolean {
  const { regency } = sync.authority;
  const member = core.membership.leaderOf(regency);
  const { syncs } = core.peers[member]!;
  const before = syncs.get(regency);
  const signed = { member, statement: syncStatementOf(core, sync).slice(), signature: sync.signature };
  if (before !== undefined && equalBytes(before.statement, signed.statement)) return false;
  if (!core.checker.signedBy(member, signed.statement, signed.signature)) {
    core.report("falseSignature", from, "SYNC that the leader did not sign");
    return false;
  }
  if (before !== undefined) {
    core.contradiction(`two SYNCs for regency ${regency}`, before, signed);
    return false;
  }
  if (syncs.size >= SYNCS_KEPT) {
    // The farthest goes: with SYNCs for other turns a leader must not have that of this one forgotten.
    const distance = (other: number) => Math.abs(other - core.regency);
    syncs.delete([...syncs.keys()].reduce((a, b) => (distance(a) > distance(b) ? a : b)));
  }
  syncs.set(regency, signed);
  return true;
}

/** Votes inside a certificate, be it true or not, beside those that their members gave to this one. */
export function compareCertified(core: Core, certificate: DecisionCertificate): void {
  const { cid, regency, digest } = certificate;
  const given = ballotOf(core, certificate)?.accepts.votes;
  for (const vote of certificate.accepts) {
    const { member } = vote;
    if (vote.late) {
      const before = core.peers[member]?.lastDecideds.find((decided) => decided.cid === cid);
      if (before !== undefined) comparePassedOn(core, member, before, { ...before, ...vote, digest });
    } else if (given?.[member] !== undefined) {
      const before = {
        type: "accept",
        cid,
        regency,
        digest: given[member].digest,
        ...given[member].vote,
      } as const;
      comparePassedOn(core, member, before, { ...before, ...vote, digest });
    }
  }
}

/** The same for the WRITEs behind a claim. */
function compareClaimed(core: Core, { cid, regency, digest, writes }: AcceptClaim): void {
  const ballot = ballotOf(core, { cid, regency });
  for (const vote of writes) {
    const { member } = vote;
    for (const given of [ballot?.writes.votes[member], ballot?.logged.votes[member]]) {
      if (given === undefined) continue;
      const before = { type: "write", cid, regency, digest: given.digest, ...given.vote } as const;
      if (comparePassedOn(core, member, before, { ...before, ...vote, digest })) break;
    }
  }
}

/** Returns whether the two convict. */
function comparePassedOn(core: Core, member: number, given: VoteMessage, passedOn: VoteMessage): boolean {
  if (member === core.self || equalBytes(given.digest, passedOn.digest)) return false;
  const second = signedVote(core, member, passedOn);
  // Anybody may have made it up: a bad signature says nothing of its member.
  if (!core.checker.signedBy(member, second.statement, second.signature)) return false;
  return core.contradiction(nameOfTwo(given), signedVote(core, member, given), second);
}

/** For people: two votes like this one. */
export function nameOfTwo(vote: VoteMessage, kind: string = vote.type.toUpperCase()): string {
  if (vote.type === "decided") return `two ${kind}s for instance ${vote.cid}`;
  return `two ${kind}s in ballot (${vote.cid}, ${vote.regency})`;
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

/** A signed and sound report for a leader change, beside what its member has said to this one, and will. */
export function compareWithVotes(core: Core, collect: Collect, report: StopDataBody): void {
  const { member } = collect;
  if (member === core.self) return;
  const peer = core.peers[member]!;
  const before = [peer.lastReport, peer.earlyReport].find((one) => one?.report.regency === report.regency);
  if (before !== undefined) compareReports(core, report.regency, before.collect, collect);
  if (report.regency > core.regency) peer.earlyReport = before ?? { collect, report };
  else if (report.regency > (peer.lastReport?.report.regency ?? 0)) peer.lastReport = { collect, report };
  if (report.decided !== undefined) compareCertified(core, report.decided);
  for (const claim of report.claims) compareClaimed(core, claim);
  for (const vote of votesOf(core, member, report.decided?.cid ?? 0)) {
    if (!isHidden(report, vote)) continue;
    const signed = signedVote(core, member, vote);
    // A liar may have left hundreds that it did not sign, and a correct leader brings its report.
    const isSigned = signedAtOwnCost(core, signed);
    if (isSigned === true) core.contradiction(nameOfHiding(report), signedReport(core, collect), signed);
    if (isSigned !== false) return;
    if (!peer.suspect) core.suspect(member, "bad signature on a vote that its STOPDATA hides");
  }
}

function* votesOf(core: Core, member: number, certified: number): Iterable<VoteMessage> {
  yield* core.archive.votesOf(member, core.instance, certified);
  for (const waiting of core.future.values()) {
    for (const { from, message } of waiting)
      if (from === member && (message.type === "accept" || message.type === "write")) yield message;
  }
}

/** A vote beside the newest reports of its member, whatever becomes of the vote. */
export function compareWithReport(core: Core, member: number, vote: VoteMessage): void {
  const { lastReport, earlyReport } = core.peers[member]!;
  const hiding = ifHiding(lastReport, vote) ?? ifHiding(earlyReport, vote);
  if (hiding === undefined) return;
  const { collect, report } = hiding;
  const signed = signedVote(core, member, vote);
  // The vote first: the report may have 200 KB, which each small vote would have hashed.
  if (core.checker.signedBy(member, signed.statement, signed.signature))
    core.contradiction(nameOfHiding(report), signedReport(core, collect), signed);
  else core.suspect(member, "bad signature on a vote that its STOPDATA hides");
}

function ifHiding(kept: CheckedCollect | undefined, vote: VoteMessage): CheckedCollect | undefined {
  return kept !== undefined && isHidden(kept.report, vote) ? kept : undefined;
}

function isHidden(report: StopDataBody, vote: VoteMessage): boolean {
  if (vote.type === "decided" || (vote.type === "write" && vote.logged === undefined)) return false;
  return hides(report, vote);
}

function nameOfHiding({ regency }: StopDataBody): string {
  return `STOPDATA for regency ${regency} that hides a vote`;
}

/** A report whose signature was checked has a part that no correct member makes. */
export function falseReport(core: Core, collect: Collect, part: number): void {
  caughtAt(core, "STOPDATA that no correct member sends", signedReport(core, collect), Uint8Array.of(part));
}

/** A PROPOSE, as far as it is signed. */
export type Proposed = BallotName & {
  readonly value: Uint8Array;
  readonly signature: Uint8Array | undefined;
};

function signedProposal(
  { membership, hasher }: Core,
  member: number,
  { cid, regency, value, signature }: Proposed,
): SignedStatement | undefined {
  if (signature === undefined) return undefined;
  const statement = writeStatement(membership.digest, regency, cid, valueDigest(hasher, value)).slice();
  return { member, statement, signature };
}

/** Convicts the leader of a PROPOSE that is invalid, where that shows without knowing what was decided. */
export function falseProposal(core: Core, member: number, proposed: Proposed): void {
  if (proposed.regency < 1 || member !== core.membership.leaderOf(proposed.regency)) return;
  const flaw = flawOfValue(proposed.value, proposed.cid);
  const signed = flaw === undefined ? undefined : signedProposal(core, member, proposed);
  if (signed === undefined) return;
  const isSigned = core.checker.signedBy(member, signed.statement, signed.signature);
  if (isSigned) caughtAt(core, `PROPOSE of ${flaw}`, signed, proposed.value);
  // It pays for more of them.
  core.suspect(member, isSigned ? undefined : "bad signature on a PROPOSE");
}

/** Tells of a PROPOSE that convicts nobody, with its statement where that is signed. */
export function unsoundProposal(core: Core, member: number, what: string, proposed: Proposed): void {
  const signed = signedProposal(core, member, proposed);
  if (signed === undefined || !signedAtOwnCost(core, signed)) core.report("unsound", member, what);
  else core.report("unsound", member, what, [signed], proposed.value);
}

/** The same for a SYNC whose signature was checked. */
export function unsoundSync(core: Core, what: string, sync: SyncBody): void {
  const member = core.membership.leaderOf(sync.authority.regency);
  const statement = syncStatementOf(core, sync).slice();
  const content = encodeSyncContent(sync).slice();
  core.report("unsound", member, what, [{ member, statement, signature: sync.signature }], content);
}

function caughtAt(core: Core, what: string, signed: SignedStatement, exhibit: Uint8Array): void {
  const fault = { fault: "unsound", member: signed.member, what, proof: [signed], isFlaw: true } as const;
  core.effects.push({ type: "trace", event: { kind: "misbehaviour", ...fault } });
  core.application.caught(withExhibit(signed, exhibit));
}

/** What the leader signs of a SYNC. */
export function syncStatementOf(
  { hasher, membership }: Pick<Core, "hasher" | "membership">,
  sync: Omit<SyncBody, "signature">,
): Uint8Array {
  return syncStatement(membership.digest, sync.authority.regency, hasher.hash(encodeSyncContent(sync)));
}
