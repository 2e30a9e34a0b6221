/**
 * Lies that are told to different members meet. Correct members vote for what the leader proposed, so that a vote for another
 * value means a liar: a voter, or a leader that proposed two. Whoever gets such a vote shows it to all, beside the leader's
 * own, signed as both are. Who was told something else by one of the two then holds what convicts it, three message delays
 * after the lie.
 */
import { equalBytes } from "../base/bytes.ts";
import { signedVote } from "./contradictions.ts";
import type { Core } from "./core.ts";
import { signedAtOwnCost } from "./costs.ts";
import type { Ballot } from "./instance.ts";
import { decodeMessage, encodeMessage, type Message, type ShownVote } from "./messages.ts";

type Vote = Extract<Message, { type: "write" | "accept" }>;

/** Who shows the leader's WRITE may be so many instances ahead or behind. Older ones a liar could save up. */
const FREE_APART = 8;

/** Shows the others a vote that is not for what the leader has proposed to this member, if it is none. */
export function showOther(
  core: Core,
  member: number,
  vote: Vote,
  { regency, writes }: Pick<Ballot, "regency" | "writes">,
): void {
  const leader = core.membership.leaderOf(regency);
  const proposed = writes.votes[leader];
  if (proposed === undefined || equalBytes(proposed.digest, vote.digest)) return;
  const { signature, logged } = proposed.vote;
  const { digest } = proposed;
  const own = { type: "write", regency, cid: vote.cid, digest, signature, logged } as const;
  const shown = [
    { member: leader, vote: own },
    { member, vote },
  ];
  // What is not signed uses up a show only once: its member is a suspect then, whose votes are checked first and have their own turn.
  const suspects = shown.filter((one) => core.peers[one.member]!.suspect);
  for (const one of suspects) {
    // That of the present leader is checked once for nothing: it would else get away with two values by using up its budget.
    const isFree = one.vote === own && regency === core.regency;
    if (isFree) proposed.isSigned ??= isSigned(core, leader, own);
    if (!(isFree ? proposed.isSigned : signedAtOwnCost(core, signedVote(core, one.member, one.vote)))) return;
  }
  if (!core.mayAnswer(`show${suspects.length}`, member)) return;
  // Both were taken unchecked over their senders' links. What is not signed proves nothing to the others.
  const unsigned = shown.find((one) => one.member !== core.self && !isSigned(core, one.member, one.vote));
  if (unsigned === undefined) {
    core.broadcast(shownOf(shown));
    return;
  }
  core.suspect(unsigned.member, "bad signature on a vote for another value than the others'");
}

/** The regency ends before this member has voted for what its leader proposed: nothing else would show that to the others. */
export function showUnvoted(core: Core): void {
  const { instance, regency, leader } = core;
  // Not its vote as it was kept: with one that it did not sign it could take that place.
  const { digest, signature } = instance.find(regency)?.proposal ?? {};
  if (digest === undefined || signature === undefined || instance.writtenIn >= regency || core.isLeader)
    return;
  const vote = { type: "write", regency, cid: instance.cid, digest, signature, logged: undefined } as const;
  if (isSigned(core, leader, vote)) core.broadcast(shownOf([{ member: leader, vote }]));
}

/** The message that shows these votes. */
export function shownOf(votes: readonly { readonly member: number; readonly vote: Vote }[]): Message {
  return {
    type: "shown",
    votes: votes.map(({ member, vote }) => ({ member, vote: encodeMessage(vote).slice() })),
  };
}

function isSigned({ checker }: Core, member: number, vote: Vote): boolean {
  return vote.type === "write"
    ? checker.write(vote, { ...vote, member })
    : checker.accept(vote, { ...vote, member, late: false });
}

/** The votes that another member shows: each is as good as over its signer's own link. Throws DecodeError. */
export function readShown(
  core: Core,
  from: number,
  votes: readonly ShownVote[],
): { readonly member: number; readonly vote: Vote }[] {
  const read: { readonly member: number; readonly vote: Vote }[] = [];
  for (const { member, vote: bytes } of votes) {
    const vote = decodeMessage(bytes);
    // What it said itself a member knows, or its disk forgot it (reminder.ts).
    if (member === core.self || member >= core.membership.n || core.peers[member]!.isShutOut) continue;
    if ((vote.type !== "write" && vote.type !== "accept") || !isSigned(core, member, vote)) {
      core.report("untrue", from, "shows a vote that its member did not give");
      return [];
    }
    if (member === core.leader) refundOnce(core, from, vote);
    read.push({ member, vote });
  }
  return read;
}

/** A leader can have a follower show its WRITE in each instance (lone-voters.ts), and must not use up that one's budget by it. */
function refundOnce(core: Core, from: number, { cid }: Vote): void {
  const peer = core.peers[from]!;
  if (cid <= peer.shownFreeCid || Math.abs(cid - core.instance.cid) > FREE_APART) return;
  peer.shownFreeCid = cid;
  core.checkedForOthers += 1;
}
