/**
 * The normal case of Mod-SMaRt: PROPOSE, WRITE, ACCEPT for one instance at a time (docs/protocol.md).
 *
 * What arrived was only recorded (incoming.ts); `advance` then does whatever the state allows, so that the order of
 * arrival does not matter.
 */
import { toByteString } from "../base/bytes.ts";
import type { Bundle } from "./bundle.ts";
import { type Proposed, unsoundProposal } from "./contradictions.ts";
import type { Core } from "./core.ts";
import { completeValue, considerDecision } from "./decision.ts";
import { isFast, logWrite, mayOfferFast, waitsForAll } from "./fast-path.ts";
import type { KeptValue, OwnAccept, Proposal } from "./instance.ts";
import { keepValue } from "./kept-values.ts";
import { isSpread, limitAhead, sendAhead } from "./late-bodies.ts";
import { followVoters, showLeftOut } from "./left-out.ts";
import { doubtAbout, faultOf, faultOfBodies, isLeap, noteTime, outrunsClock } from "./proposal-check.ts";
import { refuse } from "./refused-proposals.ts";
import { type BundleReference, encodeValue, type Value } from "./value.ts";
import { proposeDecided } from "./vote-again.ts";
import { appendVote, sendOnceDurable, signAccept } from "./votes.ts";

/** Does what the state allows: propose, WRITE, ACCEPT, decide, and on to the next instance. */
export function advance(core: Core): void {
  proposeDecided(core);
  do {
    proposeIfLeader(core);
    followVoters(core);
    considerWrite(core);
    considerAccept(core);
  } while (considerDecision(core));
}

// ---- PROPOSE

/**
 * Whether heartbeats of a quorum have come, and so the reminders before them (reminder.ts). The first leader cannot tell by itself
 * that it has begun once before, with another disk; after a restart with its own it hands over.
 */
function hasHeardQuorum({ peers, self, quorum }: Core): boolean {
  return peers.filter(({ heardAtMs }, member) => member === self || heardAtMs > 0).length >= quorum;
}

function proposeIfLeader(core: Core): void {
  const { instance, regency } = core;
  if (!core.isLeader || instance.proposedIn >= regency || !core.mayWrite) return;
  if (regency === 1 && core.lastDecided === 0 && !hasHeardQuorum(core)) return;
  const binding = core.installed.sync?.bindings.get(instance.cid);
  const kept = binding === undefined ? nextValue(core) : instance.values.get(binding.digestKey);
  // The PROPOSE is the leader's WRITE, too, so that it must hold what it proposes.
  const bodies = kept && core.bodiesOf(kept.value);
  if (kept === undefined || bodies === undefined) {
    if (binding !== undefined) core.noteMissing();
    return;
  }
  const { encoded, digest, digestKey, value } = kept;
  instance.proposedIn = regency;
  instance.writtenIn = regency;
  const signature = core.pen.write(instance.cid, regency, digest);
  if (signature === undefined) return;
  const { authorityHash } = core.installed;
  const message = {
    type: "propose",
    regency,
    cid: instance.cid,
    value: encoded,
    authorityHash,
    fast: mayOfferFast(core, bodies),
    signature,
  } as const;
  sendAhead(core, bodies);
  core.ownVotes.propose = core.broadcast(message);
  const ballot = instance.ballot(regency);
  const { fast } = message;
  ballot.proposal = {
    encoded,
    digest,
    digestKey,
    value,
    authorityHash,
    fast,
    signature,
    verdict: "valid",
  };
  ballot.writes.add(digest, { member: core.self, signature, logged: undefined });
  instance.proposalSeenAtMs = core.monotonicMs;
  // The PROPOSE need not wait for the disk: it is no logged WRITE, and the leader sends one of those besides.
  if (fast) logWrite(core, ballot, kept, bodies);
}

function takeBundles(core: Core): BundleReference[] {
  const { pool, pace, options } = core;
  const mayGo = limitAhead(core);
  const isReady = (bundle: Bundle) =>
    pace.pausesUntilMs(bundle.origin) <= core.monotonicMs && isSpread(core, bundle) && mayGo(bundle);
  return pool.take(options.batchBundlesMax, options.batchSizeBytesMax, isReady);
}

/** What the leader would propose now, or undefined while nobody asks for anything. */
function nextValue(core: Core): KeptValue | undefined {
  if (outrunsClock(core)) return undefined;
  const bundles = core.pool.hasProposable() ? takeBundles(core) : [];
  if (findsUnsigned(core, bundles)) return nextValue(core);
  if (bundles.length === 0 && !core.application.timeIsDue(core.timeMs)) return undefined;
  const value: Value = {
    cid: core.instance.cid,
    previousDigest: core.lastDigest,
    timestampMs: Math.max(core.lastTimestampMs + 1, core.timeMs),
    bundles,
  };
  const kept = keepValue(core, encodeValue(value), value);
  // The digest does not cover the signature: by a value of its own a liar can have left another copy here than the one that was checked.
  for (const { digest } of bundles) {
    const key = toByteString(digest);
    core.instance.bodies.set(key, core.pool.get(key)!);
  }
  return kept;
}

/**
 * Whether the origin of one of these has not signed it; its bundles are checked from then on, so this is true once for each. Looked at only
 * until a new leader has decided something: a liar could else have each hand over with nothing done (`onUnsigned`), and lead again with longer timeouts.
 */
function findsUnsigned(core: Core, references: Value["bundles"]): boolean {
  if (core.installed.hasDecided || core.regency === 1) return false;
  const unsigned = references.find(({ origin, digest }) => {
    const bundle = core.pool.get(toByteString(digest))!;
    return !core.peers[origin]!.suspect && core.direct.has(bundle) && !core.validAtOriginsCost(bundle);
  });
  if (unsigned !== undefined) core.suspect(unsigned.origin, "bad signature on a bundle");
  return unsigned !== undefined;
}

// ---- WRITE

function considerWrite(core: Core): void {
  const { instance, regency } = core;
  const ballot = instance.find(regency);
  const proposal = ballot?.proposal;
  if (ballot === undefined || proposal === undefined) return;
  if (instance.writtenIn >= regency) return;
  // Also while this member may not vote, or it would blame the leader for its own slow link (kept-values.ts).
  if (ballot.writes.count(proposal.digestKey) > core.membership.f)
    ballot.bodiesVouchedAtMs ||= core.monotonicMs;
  // Once is enough: a liar can take back a vote that it did not sign (second-votes.ts).
  const isVouched = ballot.bodiesVouchedAtMs > 0;
  if (!core.mayWrite) return;
  if (proposal.verdict === "unchecked") {
    const fault = faultOf(core, proposal);
    const doubt = fault ?? doubtAbout(core, proposal);
    proposal.verdict = fault !== undefined ? "invalid" : doubt !== undefined ? "doubtful" : "valid";
    if (fault !== undefined) refuse(core, proposal, fault);
    if (doubt === undefined) noteTime(core, proposal);
    else instance.wasDoubtful = true;
  }
  // The leader could else pick who may vote, and where it keeps its own vote back the others would wait for that.
  if (proposal.verdict === "doubtful") {
    const isSettled = isVouched ? !isLeap(core, proposal) : doubtAbout(core, proposal) === undefined;
    if (isSettled) proposal.verdict = "valid";
    // Where others were first it may be this member's clock that is wrong.
    if (isSettled && !isVouched && instance.proposalSeenAtMs > 0) {
      core.watch.heldBackMs += core.monotonicMs - instance.proposalSeenAtMs;
    }
  }
  if (proposal.verdict !== "valid") return;
  const kept = instance.values.get(proposal.digestKey)!;
  const bodies = core.bodiesOf(kept.value);
  const fault = faultOfBodies(kept, bodies);
  if (fault !== undefined) {
    unsoundProposal(core, core.leader, `PROPOSE ${fault}`, asProposed(core, proposal));
    refuse(core, proposal, fault);
    return;
  }
  if (bodies === undefined) {
    core.noteMissing();
    return;
  }
  // A leader can guess a bundle that is not sent yet, such as the next renewal of a lease: its time must be right once that is here.
  if (!isVouched && doubtAbout(core, proposal) !== undefined) {
    proposal.verdict = "doubtful";
    instance.wasDoubtful = true;
    return;
  }
  instance.writtenIn = regency;
  showLeftOut(core, kept, bodies);
  if (isFast(core, ballot)) {
    logWrite(core, ballot, kept, bodies);
    return;
  }
  const signature = core.pen.write(instance.cid, regency, proposal.digest);
  if (signature === undefined) return;
  core.ownVotes.write = core.broadcast({
    type: "write",
    regency,
    cid: instance.cid,
    digest: proposal.digest,
    signature,
    logged: undefined,
  });
  ballot.writes.add(proposal.digest, { member: core.self, signature, logged: undefined });
}

function asProposed({ instance, regency }: Core, { encoded, signature }: Proposal): Proposed {
  return { cid: instance.cid, regency, value: encoded, signature };
}

// ---- ACCEPT

function considerAccept(core: Core): void {
  const { instance, regency } = core;
  if (instance.accepted !== undefined && instance.accepted.regency >= regency) return;
  if (core.disk.durableSequence < core.promises.regencySequence || core.onProbation || core.isEnding) return;
  const ballot = instance.find(regency);
  const winner = ballot?.writes.winner(core.quorum);
  if (ballot === undefined || winner === undefined) return;
  if (waitsForAll(core, ballot, winner.digestKey)) return;
  const complete = completeValue(core, winner.digestKey);
  if (complete === undefined) {
    core.noteMissing();
    return;
  }
  const { cid } = instance;
  const { digest, digestKey } = winner;
  const writes = ballot.writes.for(digestKey);
  const sequence = appendVote(core, { type: "accept", regency, writes }, complete.kept, complete.bundles);
  const sinceMs = core.monotonicMs;
  const accepted: OwnAccept = { sinceMs, regency, digest, digestKey, writes, sequence, durable: false };
  instance.accepted = accepted;
  // ACCEPT leaves only when it is on disk with its bodies and with the signed WRITEs behind it.
  sendOnceDurable(core, accepted, () => sendAccept(core, cid, accepted));
}

/** Signs the ACCEPT that waits for the disk, so that signing and syncing overlap. */
export function presign(core: Core): void {
  const { accepted, cid } = core.instance;
  if (accepted !== undefined && !accepted.durable) signAccept(core, cid, accepted);
}

/** Sends the own ACCEPT, which is on disk, and counts it. */
export function sendAccept(core: Core, cid: number, own: OwnAccept): void {
  const { regency, digest } = own;
  const signed = signAccept(core, cid, own);
  if (signed === undefined) return;
  const { accept, message } = signed;
  const bytes = core.broadcast(message);
  if (cid === core.instance.cid) {
    core.ownVotes.accept = bytes;
    core.instance.ballot(regency).accepts.add(digest, accept);
  } else {
    core.history.addAccept(cid, digest, accept, regency);
  }
}
