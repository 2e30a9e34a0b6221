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

/** One vote of a member is looked into in this time, and waits as long for those of a quorum. */
const DOUBT_MS = 1_000;

/** A vote that names another execution than this member's own. */
export interface Doubt {
  readonly signed: SignedStatement;
  readonly own: ExecutionReport;
  readonly sinceMs: number;
}

/** What a member signed for the instance of a checkpoint that others have signed. */
export function compareRoot(
  core: Core,
  member: number,
  { root, signature }: { readonly root: Uint8Array; readonly signature: Uint8Array },
  stable: CheckpointCertificate,
): void {
  if (equalBytes(root, stable.root)) return;
  const of = (one: Uint8Array) => checkpointStatement(core.membership.digest, stable.cid, one).slice();
  const others = stable.signatures.map((other) => ({ ...other, statement: of(stable.root) }));
  record(core, { member, statement: of(root), signature }, others);
}

/** What a member says of its execution in a vote. */
export function compareExecution(core: Core, member: number, vote: VoteMessage, said: ExecutionReport): void {
  const { executedCid } = said;
  const executionHash = core.application.executionHash(executedCid);
  if (executionHash === undefined || equalBytes(executionHash, said.executionHash)) return;
  if (!core.mayAnswer("doubt", member, DOUBT_MS)) return;
  const signed = signedVote(core, member, vote);
  core.peers[member]!.doubt = { signed, own: { executedCid, executionHash }, sinceMs: core.monotonicMs };
}

/** On ticks: whether the votes of a quorum have come that say what this member has. */
export function settleDoubts(core: Core): void {
  for (const peer of core.peers) {
    if (peer.doubt === undefined) continue;
    const { signed, own, sinceMs } = peer.doubt;
    const others = votesThatSay(core, own);
    if (others.length < core.quorum && core.monotonicMs - sinceMs < DOUBT_MS) continue;
    peer.doubt = undefined;
    record(core, signed, others);
  }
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

function record(core: Core, signed: SignedStatement, others: readonly SignedStatement[]): void {
  const isSigned = (one: SignedStatement) => core.checker.signedBy(one.member, one.statement, one.signature);
  if (core.isLearner || others.length < core.quorum || !isSigned(signed)) return;
  // A certificate that came with a state is as its sender made it, and may name a member twice.
  const byMember = new Map(others.filter(isSigned).map((one) => [one.member, one]));
  const quorum = [...byMember.values()].slice(0, core.quorum);
  if (quorum.length === core.quorum) core.application.caught(againstQuorum(signed, quorum));
}
