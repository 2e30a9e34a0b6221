/**
 * A member that the leader leaves out: it gets no PROPOSE, or late, and sees the others vote. More than f WRITEs for one value
 * are as good: a correct member has had the leader's PROPOSE for it and found it right. So this one takes the value from them,
 * checks it like any other, and votes. It would else follow by what is decided, long after everybody else; and where liars
 * keep their votes back, all others would wait for it.
 *
 * It has to ask for the first such values only. Who was asked sends the next ones with its votes, and what the leader's own
 * clients write: else each instance would take this member a round trip more than the others, which do not wait for it.
 */
import { toByteString } from "../base/bytes.ts";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import type { Bundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { endorsedValues } from "./endorsed.ts";
import type { Ballot, KeptValue, Vote } from "./instance.ts";
import { holdsValue, keepEncodedValue } from "./kept-values.ts";
import { noteProposal } from "./leader-watch.ts";
import {
  askLoneVoters,
  isStillOpen,
  showProposal,
  signedByLeader,
  votedAloneSinceMs,
} from "./lone-voters.ts";
import type { WriteSignature } from "./messages.ts";
import { askForParts } from "./part-requests.ts";
import { REQUESTS_MAX } from "./patience.ts";
import { valueDigest } from "./value.ts";

/** A member asks for a value: it may be the leader that does not give it. */
export function noteLeftOut(core: Core, member: number): void {
  core.peers[member]!.valueRequests.add(1, core.monotonicMs);
}

/**
 * Before this member votes: what it votes for, for those that may have it from nobody else. Bundles of others than the leader
 * they get from their origins.
 */
export function showLeftOut(core: Core, { encoded }: KeptValue, bundles: readonly Bundle[]): void {
  const { leader, monotonicMs: now, peers } = core;
  const lackers = core.lateBodies.lackedBy(leader, now);
  let leftOut = 0;
  for (const { valueRequests } of peers) if (valueRequests.at(now) > REQUESTS_MAX) leftOut++;
  for (let member = 0; member < peers.length; member++) {
    if (member === leader) continue;
    const lacksValue = peers[member]!.valueRequests.at(now) > REQUESTS_MAX;
    // Fewer hold nobody up, and liars alone shall not have a signature checked in each instance.
    const isShown = lacksValue && leftOut > core.membership.f;
    if (isShown) showProposal(core, member);
    if (isShown || ((lacksValue || lackers.includes(member)) && helpersOf(core, member).includes(core.self)))
      handOn(core, member, bundles);
    if (lacksValue) core.send(member, { type: "value", cid: core.instance.cid, value: encoded });
  }
}

/** Only few bytes: more would hold up votes, or come after them and be asked for once more. */
function handOn(core: Core, member: number, bundles: readonly Bundle[]): void {
  let sizeBytes = 0;
  for (const bundle of bundles) {
    if (bundle.origin !== core.leader) continue;
    sizeBytes += bundle.encoded.length;
    if (sizeBytes > VOTE_LANE_SIZE_BYTES) return;
    // The receiver would charge this member for one that is not signed.
    if (core.validForLacking(bundle)) core.send(member, { type: "bundle", bundle: bundle.encoded });
  }
}

/**
 * Who hands the leader's bundles of this instance on to a follower, once it has asked them for some. They are f of the other
 * followers, in turn: one of those is correct where the leader is not, and all together would fill its link.
 */
export function helpersOf({ membership: { n, f }, peers, leader, instance }: Core, member: number): number[] {
  const others = [...peers.keys()].filter((other) => other !== leader && other !== member);
  return others.filter((_, place) => (place + instance.cid) % (n - 2) < f);
}

/** Takes a value that was asked for, or came with a vote. Of those that nobody else vouches for yet one a member is kept. */
export function onValue(core: Core, from: number, encoded: Uint8Array): void {
  const digestKey = toByteString(valueDigest(core.hasher, encoded));
  if (endorsedValues(core).has(digestKey)) keepEncodedValue(core, encoded);
  else core.instance.offered.set(from, { encoded, digestKey });
}

/** Takes the value that the others vote for, where the leader's PROPOSE for it is not here. */
export function followVoters(core: Core): void {
  const { instance, regency } = core;
  if (instance.writtenIn >= regency || core.isLeader) return;
  const ballot = instance.find(regency);
  // What no correct member votes for is as good as none.
  if (ballot === undefined || (ballot.proposal !== undefined && ballot.proposal.verdict !== "invalid"))
    return;
  ballot.vouched = ballot.writes.winner(core.membership.f + 1) ?? ballot.vouched;
  const vouched = ballot.vouched ?? shownProposal(core, ballot);
  if (vouched === undefined && ballot.proposal === undefined) askLoneVoters(core, ballot);
  if (vouched === undefined || vouched.digestKey === ballot.proposal?.digestKey) return;
  if (ballot.vouchedAtMs === 0) {
    ballot.vouchedAtMs = core.monotonicMs;
    // Else a leader could be as slow as it likes, with a WRITE in place of its PROPOSE.
    if (ballot.proposal === undefined) noteProposal(core, { cid: instance.cid, bundles: [] });
  }
  const { digest, digestKey } = vouched;
  const kept = instance.values.get(digestKey) ?? takeOffered(core, digestKey);
  if (kept !== undefined) {
    noteLateProposal(core, ballot, digestKey);
    ballot.proposal = {
      encoded: kept.encoded,
      digest,
      digestKey,
      value: kept.value,
      authorityHash: core.installed.authorityHash,
      fast: ballot.logged.count(digestKey) > 0,
      signature: undefined,
      verdict: "unchecked",
    };
    instance.proposalSeenAtMs = core.monotonicMs;
  }
  if (kept !== undefined && core.bodiesOf(kept.value) !== undefined) return;
  core.noteMissing();
  // Any PROPOSE may be late once. What is missing is asked for after a moment (missing-parts.ts).
  if (!core.lateProposals.isUsedUp(core.leader) || (kept === undefined && instance.fetchedAtMs !== 0)) return;
  const voters = ballot.writes.for(digestKey).map(({ member }) => member);
  // Bodies are large: one member is asked for them, at first.
  const asked = kept === undefined ? voters : [voters[instance.cid % voters.length]!];
  for (const member of asked) askForParts(core, member, digestKey);
  instance.fetchedAtMs = core.monotonicMs;
}

/** The value of the current ballot is here, by the leader's PROPOSE or by asking: notes for how long others had it before. */
export function noteLateProposal(core: Core, ballot: Ballot, digestKey: string | undefined): void {
  const sinceMs = Math.min(ballot.vouchedAtMs || Infinity, votedAloneSinceMs(ballot, digestKey));
  if (sinceMs < Infinity) core.lateProposals.noteWait(core.leader, sinceMs, core.monotonicMs);
}

/**
 * The leader's signed WRITE, where value and bodies are here, too: without those a leader could stop the clock, and propose nothing. Not by
 * the leader's own offer, for it answers for more in a PROPOSE.
 */
function shownProposal(core: Core, ballot: Ballot): Vote<WriteSignature> | undefined {
  if (ballot.proposal !== undefined || ballot.writes.votes[core.leader] === undefined || !isStillOpen(core))
    return undefined;
  // Before the value is kept: of votes that are not signed a leader can give one after the other.
  const signed = signedByLeader(core, ballot);
  if (signed === undefined) return undefined;
  const { digestKey } = signed;
  if (!core.instance.values.has(digestKey)) takeOffered(core, digestKey, core.leader);
  // What is shown can overtake the bodies, and a correct leader would be blamed for that.
  return holdsValue(core, digestKey) ? signed : undefined;
}

/** @param butOf whose offer is left */
function takeOffered(core: Core, digestKey: string, butOf?: number): KeptValue | undefined {
  for (const [member, offered] of core.instance.offered) {
    if (member === butOf || offered.digestKey !== digestKey) continue;
    // Bytes that are no value would else be decoded again at each step.
    core.instance.offered.delete(member);
    return keepEncodedValue(core, offered.encoded);
  }
  return undefined;
}
