/** What a member answers to one that is behind (catch-up.ts): a run of decisions that a certificate proves, or else a checkpoint. */
import { DECISIONS_SIZE_BYTES, MAX_CLAIMS } from "../base/limits.ts";
import { completeCertificate, LEARNER_INTERVAL_MS } from "./certifying.ts";
import type { Core } from "./core.ts";
import { chargeMessage, DEAR_BYTES_PER_UNIT } from "./costs.ts";
import type { KeptDecision } from "./decision-history.ts";
import { endsGap } from "./log-gap.ts";
import type { DecidedInstance, DecisionCertificate } from "./messages.ts";
import { signDecided } from "./votes.ts";

/** Of one run at most. */
export const DECISIONS_COUNT = 256;
/** A member answers no two questions for decisions of one peer within so long. */
export const DECISIONS_INTERVAL_MS = 5;
/** In signature checks: what it takes to read a decision from the log, beside its bytes, for which the disk may be waited. */
const LOG_READ_UNITS = 1 / 2;

/** Shows a member that is too far behind for the log the checkpoint that it can take over from here. */
export function offerCheckpoint(core: Core, to: number): void {
  if (core.offered !== undefined) core.send(to, { type: "checkpointCertificate", ...core.offered });
}

export function onDecisionsRequest(core: Core, from: number, first: number): void {
  const isMember = from < core.membership.n;
  if (isMember && (first > core.lastDecided || !core.mayAnswer("decisions", from, DECISIONS_INTERVAL_MS)))
    return;
  core.askedFrom[from] = first;
  answer(core, from);
}

/**
 * Answers the question of this seat, or lets it wait: for its budget of reads, and a learner's also for a decision that can be
 * proven. So that one hears of it at once, and members that nobody follows do nothing.
 */
function answer(core: Core, to: number): void {
  const first = core.askedFrom[to]!;
  const learner = core.learners[to - core.membership.n];
  if (first > core.lastDecided) return;
  if (learner !== undefined && (first === 0 || core.monotonicMs - learner.answeredAtMs < LEARNER_INTERVAL_MS))
    return;
  if (waitsForLog(core, to, first)) return;
  if (giveDecisions(core, to, first)) {
    if (learner !== undefined) learner.answeredAtMs = core.monotonicMs;
  } else if (learner === undefined) {
    completeCertificate(core);
    sayDecided(core, to, first);
  } else {
    completeCertificate(core, LEARNER_INTERVAL_MS);
    return;
  }
  core.askedFrom[to] = 0;
}

/** Whether decisions from `first` on count as read from the log, and that peer has had its share of that for now. */
function waitsForLog(core: Core, to: number, first: number): boolean {
  const kept = core.history.get(first) ?? core.history.get(first + 1);
  return kept !== undefined && countsAsRead(core, to, kept) && !core.logBudget.allows(to, core.monotonicMs);
}

/** One that is in memory is free once: a liar could else have a large one copied, encrypted and written all the time. */
function countsAsRead({ givenUpTo }: Core, to: number, { cid, bodies }: KeptDecision): boolean {
  return bodies === undefined || cid <= (givenUpTo[to] ?? 0);
}

/** Answers the questions that wait here, from this seat on, where that can be done by now. */
export function answerWaiting(core: Core, firstSeat = 0): void {
  for (let to = firstSeat; to < core.askedFrom.length; to++) {
    const from = core.askedFrom[to]!;
    if (from === 0 || core.peers[to]?.isShutOut) continue;
    const sentBefore = core.sentSizeBytes;
    answer(core, to);
    if (core.sentSizeBytes > sentBefore)
      chargeMessage(core, to, { type: "decisionsRequest", from }, 0, core.sentSizeBytes - sentBefore);
  }
}

/** Sends decisions from `first` on, or a checkpoint behind them; false while there is no certificate for any. */
function giveDecisions(core: Core, from: number, first: number): boolean {
  if (endsGap(core, first) && giveDecisions(core, from, first + 1)) return true;
  // A view goes on from a state: who asks for more is new in it.
  if (first < core.history.first || first <= core.viewStart) {
    offerCheckpoint(core, from);
    // Executed, and the log did not survive: its digest is all that is known of it.
    if (first === core.lastDecided) sayDecided(core, from, first);
    return true;
  }
  let last = first;
  let sizeBytes = 0;
  for (; last <= core.lastDecided && last - first < DECISIONS_COUNT; last++) {
    const { encodedValue, bodiesSizeBytes } = core.history.get(last)!;
    sizeBytes += encodedValue.length + bodiesSizeBytes;
    if (sizeBytes > DECISIONS_SIZE_BYTES && last > first) break;
  }
  // The certificate is of the last instance; values are chained to it. Walk back to one that is complete.
  for (let end = last - 1; end >= first; end--) {
    const certificate = core.history.certify(end);
    if (certificate === undefined) continue;
    sendDecisions(core, from, first, end, certificate);
    return true;
  }
  // Large fast instances: the next certificate is beyond what one message holds, but the values lead there.
  for (let cid = last; cid <= core.lastDecided && cid - last < MAX_CLAIMS; cid++) {
    const certificate = core.history.certify(cid);
    if (certificate === undefined) continue;
    sendDecisions(core, from, first, last - 1, certificate);
    return true;
  }
  // No new certificate will lead back so far, and the others may lack one, too.
  if (core.lastDecided - last >= MAX_CLAIMS && (core.offered?.certificate.cid ?? 0) >= first) {
    offerCheckpoint(core, from);
    return true;
  }
  return false;
}

function sayDecided(core: Core, to: number, cid: number): void {
  const message = signDecided(core, cid);
  if (message !== undefined) core.send(to, message);
}

/** Sends the instances from `first` to `end`, and the values from there on to the certificate's; a checkpoint where the log has lost one. */
function sendDecisions(
  core: Core,
  to: number,
  first: number,
  end: number,
  certificate: DecisionCertificate,
): void {
  const instances: DecidedInstance[] = [];
  for (let cid = first; cid <= end; cid++) {
    const kept = core.history.get(cid)!;
    if (countsAsRead(core, to, kept))
      core.logBudget.charge(to, LOG_READ_UNITS + kept.bodiesSizeBytes / DEAR_BYTES_PER_UNIT);
    const bundles = core.pastBodies.of(kept);
    if (bundles === undefined) {
      offerCheckpoint(core, to);
      return;
    }
    instances.push({ value: kept.encodedValue, bundles });
  }
  core.givenUpTo[to] = Math.max(core.givenUpTo[to] ?? 0, end);
  const links: Uint8Array[] = [];
  for (let cid = end + 1; cid <= certificate.cid; cid++) links.push(core.history.get(cid)!.encodedValue);
  core.send(to, { type: "decisions", first, instances, links, certificate }, "bulk");
}
