/**
 * A vote under a name that has one. The first was taken unchecked over its member's link, and is checked only now: one that is
 * not signed gives way, for it would else keep all signed ones from meeting. To a count that is as if it had been lost.
 */
import { equalBytes } from "../base/bytes.ts";
import { nameOfTwo, signedVote, type VoteFor, type VoteMessage } from "./contradictions.ts";
import type { Core } from "./core.ts";
import { signedAtOwnCost } from "./costs.ts";
import type { Ballot, VoteSet } from "./instance.ts";
import type { AcceptSignature, ExecutionReport, WriteSignature } from "./messages.ts";

/** Of each member; a correct one gives one in 32 instances, and when it is asked. */
const DECIDEDS_KEPT = 16;

type Of<T extends VoteMessage["type"]> = Extract<VoteMessage, { type: T }>;

/** How a vote came: over its member's link, as its PROPOSE, or shown by another member, and so checked. */
export type Way = "link" | "proposal" | "shown";

/** Which of two votes under one name is kept, and whether the second may count beside the first. */
type Outcome = "both" | "first" | "second" | "none";

function meet(core: Core, member: number, first: VoteMessage, second: VoteMessage, way: Way): Outcome {
  const isSameValue = equalBytes(first.digest, second.digest);
  if (isSameValue && !isSignedAnew(first, second)) return "both";
  const [one, other] = [signedVote(core, member, first), signedVote(core, member, second)];
  const what = nameOfTwo(second, way === "proposal" ? "PROPOSE" : undefined);
  if (isSameValue) {
    // A correct member does that after a restart, when it knows less of its execution. Nobody may make it pay by showing that.
    if (way === "shown") return "second";
    if (signedAtOwnCost(core, one) !== false) return "both";
    core.suspect(member, `bad signature on one of ${what}`);
  } else {
    if (core.contradiction(what, one, other)) return "first";
    if (core.checker.signedBy(member, one.statement, one.signature)) return "first";
  }
  return core.checker.signedBy(member, other.statement, other.signature) ? "second" : "none";
}

/** Of two votes for one value: whether they differ, and not as a plain WRITE does from a logged one. */
function isSignedAnew(first: VoteMessage, second: VoteMessage): boolean {
  const one = reportOf(first);
  const other = reportOf(second);
  if ((one === undefined) !== (other === undefined)) return false;
  if (!equalBytes(first.signature, second.signature)) return true;
  if (one === undefined || other === undefined) return false;
  return one.executedCid !== other.executedCid || !equalBytes(one.executionHash, other.executionHash);
}

function reportOf(vote: VoteMessage): ExecutionReport | undefined {
  return vote.type === "write" ? vote.logged : vote;
}

/** Whether the vote may count; the member's vote before is taken out where it gives way. */
function passes<T extends WriteSignature | AcceptSignature>(
  core: Core,
  votes: VoteSet<T>,
  { digest, vote }: VoteFor<T>,
  second: Of<"write" | "accept">,
  way: Way,
): boolean {
  const outcome = meet(core, vote.member, { ...second, ...vote, digest }, second, way);
  if (outcome === "second" || outcome === "none") votes.remove(vote.member);
  return outcome === "second" || outcome === "both";
}

/** Keeps a WRITE. Returns false where it does not count: its member gave one for another value, or did not sign it. */
export function keepWrite(
  core: Core,
  member: number,
  message: Of<"write">,
  digestKey: string,
  { writes, logged }: Pick<Ballot, "writes" | "logged">,
  way: Way,
): boolean {
  const before = writes.votes[member];
  if (before !== undefined && !passes(core, writes, before, message, way)) return false;
  const loggedBefore = logged.votes[member];
  if (loggedBefore !== undefined && !passes(core, logged, loggedBefore, message, way)) return false;
  const write = { member, signature: message.signature, logged: message.logged };
  // One of each sort is kept, for either may be the only one that is signed.
  if (write.logged !== undefined) logged.add(message.digest, write, digestKey);
  else if (writes.votes[member]?.vote.logged !== undefined) writes.remove(member);
  writes.add(message.digest, write, digestKey);
  return true;
}

/** The same for an ACCEPT. */
export function keepAccept(
  core: Core,
  accept: AcceptSignature,
  message: Of<"accept">,
  { accepts }: Pick<Ballot, "accepts">,
  way: Way,
): boolean {
  const before = accepts.votes[accept.member];
  if (before !== undefined && !passes(core, accepts, before, message, way)) return false;
  accepts.add(message.digest, accept);
  return true;
}

/** A DECIDED beside the newest ones of its member, whether its instance is decided here or not. */
export function compareDecided(core: Core, member: number, vote: Of<"decided">): void {
  const { lastDecideds } = core.peers[member]!;
  const at = lastDecideds.findIndex(({ cid }) => cid === vote.cid);
  if (at < 0) {
    if (lastDecideds.push(vote) > DECIDEDS_KEPT) lastDecideds.shift();
  } else if (meet(core, member, lastDecideds[at]!, vote, "link") === "second") lastDecideds[at] = vote;
}
