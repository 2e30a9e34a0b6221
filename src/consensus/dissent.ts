/**
 * A member has signed another result than a quorum has: a root of a checkpoint, or a hash of an execution. That is put on record
 * with all the signatures, and shuts nobody out: a correct member with a flipped bit signs the same, and then mends itself.
 */
import { equalBytes } from "../base/bytes.ts";
import { signedVote, type VoteMessage } from "./contradictions.ts";
import type { Core } from "./core.ts";
import { againstQuorum } from "./evidence.ts";
import type { SignedStatement } from "./fault.ts";
import type { CheckpointCertificate, ExecutionReport } from "./messages.ts";
import { checkpointStatement } from "./statements.ts";
import { EXECUTION_REPORT_DISTANCE } from "./votes.ts";

/** One proof against a member is made in this time, and its vote waits as long for those of a quorum. */
const DOUBT_MS = 1_000;
/** Of each member the votes about so many instances wait, the newest ones: a decoy that proves nothing takes one place alone. */
const DOUBTS_MAX = 8;

/** A vote that names another execution than this member's own. */
export interface Doubt {
  readonly signed: SignedStatement;
  readonly own: ExecutionReport;
  readonly sinceMs: number;
  /** Votes against it before a proof is tried: a quorum, and more once some of those were not signed. */
  votesNeeded: number;
}

type SignedRoot = { readonly root: Uint8Array; readonly signature: Uint8Array };

/** What a member signed for the instance of a stable checkpoint. */
export function compareRoot(
  core: Core,
  member: number,
  said: SignedRoot,
  stable: CheckpointCertificate,
): void {
  if (equalBytes(said.root, stable.root)) return;
  const { signed, others } = rootStatements(core, member, said, stable);
  record(core, signed, others);
}

/** Another root than that of exactly a quorum, where all the signatures have been checked. */
export function recordRoot(
  core: Core,
  member: number,
  said: SignedRoot,
  agreed: CheckpointCertificate,
): void {
  const { signed, others } = rootStatements(core, member, said, agreed);
  if (!core.isLearner) core.application.caught(againstQuorum(signed, others));
}

function rootStatements(
  core: Core,
  member: number,
  { root, signature }: SignedRoot,
  agreed: CheckpointCertificate,
): { signed: SignedStatement; others: SignedStatement[] } {
  const of = (one: Uint8Array) => checkpointStatement(core.membership.digest, agreed.cid, one).slice();
  const others = agreed.signatures.map((other) => ({ ...other, statement: of(agreed.root) }));
  return { signed: { member, statement: of(root), signature }, others };
}

/** What a member says of its execution in a vote. */
export function compareExecution(core: Core, member: number, vote: VoteMessage, said: ExecutionReport): void {
  const { executedCid } = said;
  const executionHash = core.application.executionHash(executedCid);
  if (executionHash === undefined || equalBytes(executionHash, said.executionHash)) return;
  const peer = core.peers[member]!;
  const { doubts, doubtSettledAtMs } = peer;
  if (core.monotonicMs - doubtSettledAtMs < DOUBT_MS) return;
  const at = doubts.findLastIndex(({ own }) => own.executedCid >= executedCid) + 1;
  if (at === DOUBTS_MAX || doubts[at - 1]?.own.executedCid === executedCid) return;
  // One check for each instance is free, so that no debt hides a lie.
  const isFree = doubts.length < DOUBTS_MAX || executedCid > peer.doubtedCid;
  if (!isFree && !core.budget.allows(member, core.monotonicMs)) return;
  const signed = signedVote(core, member, vote);
  if (!core.checker.signedBy(member, signed.statement, signed.signature)) {
    core.suspect(member, "bad signature on a vote that names another execution");
    return;
  }
  doubts.splice(at, 0, {
    signed,
    own: { executedCid, executionHash },
    sinceMs: core.monotonicMs,
    votesNeeded: core.quorum,
  });
  doubts.splice(DOUBTS_MAX);
  peer.doubtedCid = Math.max(peer.doubtedCid, executedCid);
}

/** On ticks: whether the votes of a quorum have come that say what this member has. */
export function settleDoubts(core: Core): void {
  for (const peer of core.peers) {
    if (peer.doubts.length === 0) continue;
    if (peer.doubts.toReversed().some((doubt) => proves(core, doubt))) {
      peer.doubts = [];
      peer.doubtSettledAtMs = core.monotonicMs;
    } else peer.doubts = peer.doubts.filter(({ sinceMs }) => core.monotonicMs - sinceMs < DOUBT_MS);
  }
}

function proves(core: Core, doubt: Doubt): boolean {
  const others = votesThatSay(core, doubt.own);
  if (others.length < doubt.votesNeeded) return false;
  doubt.votesNeeded = others.length + 1;
  core.budget.chargeWithoutDebt(doubt.signed.member, 1 + others.length);
  return record(core, doubt.signed, others);
}

/** One of each member at most; unchecked. */
function votesThatSay(core: Core, { executedCid, executionHash }: ExecutionReport): SignedStatement[] {
  const cid = executedCid + EXECUTION_REPORT_DISTANCE;
  const found = new Map<number, SignedStatement>();
  const take = (member: number, vote: VoteMessage, said: ExecutionReport | undefined) => {
    if (said?.executedCid !== executedCid || !equalBytes(said.executionHash, executionHash)) return;
    found.set(member, signedVote(core, member, vote));
  };
  for (const { regency, logged, accepts } of core.archive.ballotsOf(cid)) {
    for (const { digest, vote } of logged.votes.filter((cast) => cast !== undefined))
      take(vote.member, { type: "write", regency, cid, digest, ...vote }, vote.logged);
    for (const { digest, vote } of accepts.votes.filter((cast) => cast !== undefined))
      take(vote.member, { type: "accept", regency, cid, digest, ...vote }, vote);
  }
  return [...found.values()];
}

/** Returns whether they made a proof. */
function record(core: Core, signed: SignedStatement, others: readonly SignedStatement[]): boolean {
  const isSigned = (one: SignedStatement) => core.checker.signedBy(one.member, one.statement, one.signature);
  if (core.isLearner || others.length < core.quorum || !isSigned(signed)) return false;
  // A certificate that came with a state is as its sender made it, and may name a member twice.
  const byMember = new Map(others.filter(isSigned).map((one) => [one.member, one]));
  const quorum = [...byMember.values()].slice(0, core.quorum);
  if (quorum.length < core.quorum) return false;
  core.application.caught(againstQuorum(signed, quorum));
  return true;
}
