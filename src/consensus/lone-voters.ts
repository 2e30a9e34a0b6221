/**
 * A leader can give its PROPOSE to f followers or fewer, and to the rest much later. Those that have it have nothing more to time, the
 * others need not know that a request waits, and too few vote for them to follow (left-out.ts). Writes at the first ones would wait
 * for seconds, and so would reads everywhere, for a logged WRITE is named in the answer to each fence.
 *
 * So who sees a WRITE and no PROPOSE asks the voter. That shows the leader's signature with the value, which together are the PROPOSE.
 * Nobody is blamed for it: the leader only gains nothing.
 */
import type { Core } from "./core.ts";
import type { Ballot, Vote } from "./instance.ts";
import type { WriteSignature } from "./messages.ts";
import { askForParts } from "./part-requests.ts";
import { shownOf } from "./shown-votes.ts";

/** Asks those that have voted in a ballot of which no PROPOSE is here: after a moment, or at once where the leader was often late. */
export function askLoneVoters(core: Core, ballot: Ballot): void {
  const { monotonicMs: now, options, leader, instance } = core;
  const delayMs = core.lateProposals.isUsedUp(leader) ? 0 : options.fetchDelayMs;
  for (const vote of ballot.writes.votes) {
    if (vote === undefined || vote.vote.member === leader || vote.vote.member === core.self) continue;
    const { digest, digestKey } = vote;
    const isShown = ballot.writes.votes[leader]?.digestKey === digestKey && instance.values.has(digestKey);
    const alone = (vote.alone ??= { sinceMs: now, askAtMs: now + delayMs });
    if (now < alone.askAtMs && !(isShown && alone.askedFor === "proposal")) continue;
    alone.askAtMs = now + options.resendIntervalMs;
    alone.askedFor = isShown ? "bodies" : "proposal";
    if (isShown) askForParts(core, vote.vote.member, digestKey);
    else core.send(vote.vote.member, { type: "valueRequest", cid: instance.cid, digest });
  }
}

/** Since when a follower's WRITE for this value has been here without the PROPOSE; Infinity where none was. */
export function votedAloneSinceMs({ writes }: Ballot, digestKey: string | undefined): number {
  let sinceMs = Infinity;
  for (const vote of writes.votes) {
    if (vote?.alone !== undefined && vote.digestKey === digestKey)
      sinceMs = Math.min(sinceMs, vote.alone.sinceMs);
  }
  return sinceMs;
}

/**
 * Whether a correct member has said of late that it has not decided the instance in progress either. A liar could else show one that is
 * behind an old proposal, whose time that would hold against a correct leader.
 */
export function isStillOpen({ peers, self, instance, monotonicMs, options, membership }: Core): boolean {
  const undecided = peers.filter(
    ({ decided, heardAtMs }, member) =>
      member !== self &&
      heardAtMs > 0 &&
      monotonicMs - heardAtMs <= options.leaderTimeoutMs &&
      decided < instance.cid,
  );
  return undecided.length > membership.f;
}

/** The leader's WRITE in the current ballot, if it has signed that. Checked once: it may have been taken unchecked over its link. */
export function signedByLeader(core: Core, { writes, regency }: Ballot): Vote<WriteSignature> | undefined {
  const vote = writes.votes[core.leader];
  if (vote === undefined) return undefined;
  if (vote.isSigned === undefined) {
    vote.isSigned = core.checker.write({ cid: core.instance.cid, regency, digest: vote.digest }, vote.vote);
    if (!vote.isSigned) core.suspect(core.leader, "bad signature on a vote that others lack");
  }
  return vote.isSigned ? vote : undefined;
}

/** Shows a member the leader's WRITE, unless a quorum has voted: then more than f correct ones have, and it follows those. */
export function showProposal(core: Core, member: number): void {
  const { instance, regency, leader } = core;
  const ballot = instance.find(regency);
  if (ballot?.proposal === undefined || core.isLeader || member === leader) return;
  if (member >= core.membership.n || ballot.writes.winner(core.quorum) !== undefined) return;
  const signed = signedByLeader(core, ballot);
  if (signed === undefined) return;
  const { signature, logged } = signed.vote;
  const vote = {
    type: "write",
    regency,
    cid: instance.cid,
    digest: signed.digest,
    signature,
    logged,
  } as const;
  core.send(member, shownOf([{ member: leader, vote }]));
}
