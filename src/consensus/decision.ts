/** What an instance comes to, and how that becomes part of what is decided: here, from a certificate, or from the log. */
import { toByteString } from "../base/bytes.ts";
import { isHistoryFull } from "./alone.ts";
import type { Bundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import type { DecidedEntry } from "./decision-history.ts";
import { acceptedIn, learnedValue } from "./endorsed.ts";
import { decidedByAll, noteOutcome, waitedForLeaderMs } from "./fast-path.ts";
import { replayFuture } from "./incoming.ts";
import type { Instance, KeptValue } from "./instance.ts";
import { noteLateBody } from "./kept-values.ts";
import { noteLateness } from "./lateness.ts";
import { isAmong, noteDecision } from "./leader-watch.ts";
import { noteLateProposal } from "./left-out.ts";
import type { AcceptSignature, DecisionCertificate } from "./messages.ts";
import { spendTime } from "./proposal-check.ts";
import { bodyToLog, broadcastDecided, signDecided } from "./votes.ts";

/** Value and bodies of the instance in progress, when all are here. */
export function completeValue(
  core: Core,
  digestKey: string,
): { readonly kept: KeptValue; readonly bundles: Bundle[] } | undefined {
  const kept = core.instance.values.get(digestKey);
  const bundles = kept && core.bodiesOf(kept.value);
  return kept === undefined || bundles === undefined ? undefined : { kept, bundles };
}

/** What an instance comes to, and what shows it. */
interface Outcome {
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly digestKey: string;
  /** By member, as received. */
  readonly accepts: (AcceptSignature | undefined)[];
  readonly certificate?: DecisionCertificate;
  readonly fast?: boolean;
}

export function considerDecision(core: Core): boolean {
  const { instance, knownDecision: certificate } = core;
  if (core.disk.isBehind || core.isEnding || isHistoryFull(core)) return false;
  // The certificate is the proof, whoever showed it: perhaps nobody else that is correct can make one.
  if (certificate?.cid === instance.cid) {
    const { regency, digest } = certificate;
    const accepts = new Array<undefined>(core.membership.n).fill(undefined);
    return decide(core, { regency, digest, digestKey: toByteString(digest), accepts, certificate });
  }
  for (const ballot of instance.ballots()) {
    const byAll = decidedByAll(core, ballot);
    const winner = byAll ?? acceptedIn(core, ballot);
    if (winner === undefined) continue;
    const { digest, digestKey } = winner;
    const accepts = instance.acceptsFor(ballot, digestKey);
    return decide(core, { regency: ballot.regency, digest, digestKey, accepts, fast: byAll !== undefined });
  }
  const learned = learnedValue(core);
  if (learned === undefined) return false;
  // ACCEPTs for it help to prove it. Where none came its ballot is not known, and DECIDEDs alone will.
  const { digest, digestKey } = learned;
  const accepted = instance.ballots().find((ballot) => ballot.accepts.count(digestKey) > 0);
  const ballot = accepted ?? instance.ballot(core.regency);
  const accepts = instance.acceptsFor(ballot, digestKey);
  return decide(core, { regency: ballot.regency, digest, digestKey, accepts });
}

function decide(core: Core, outcome: Outcome): boolean {
  const { accepted } = core.instance;
  const { fast } = outcome;
  const entry = decidedEntry(core, outcome);
  if (entry === undefined) {
    core.noteMissing();
    return false;
  }
  noteOutcome(core);
  core.lag.isRejoining = false;
  adopt(core, entry, fast);
  // Its ACCEPT will never come: where a faulty member gave its votes to this one alone, the others are one short.
  // One in an older ballot is of no use to those who go on in this one.
  const votedIn = fast ? outcome.regency : accepted?.regency;
  if (votedIn !== core.regency) tellDecided(core, entry.cid);
  return true;
}

/** The instance in progress with that outcome, and the own votes for it; undefined while its value or a body is missing. */
export function decidedEntry(core: Core, outcome: Outcome): DecidedEntry | undefined {
  const { instance } = core;
  const { regency, digest, digestKey, accepts, certificate } = outcome;
  const complete = completeValue(core, digestKey);
  if (complete === undefined) return undefined;
  const { accepted, logged } = instance;
  const own = accepted !== undefined && accepted.digestKey === digestKey ? accepted : undefined;
  return {
    cid: instance.cid,
    regency,
    digest,
    encodedValue: complete.kept.encoded,
    value: complete.kept.value,
    bundles: complete.bundles,
    accepts,
    claim: own === undefined ? undefined : { regency: own.regency, writes: own.writes },
    loggedIn: logged?.digestKey === digestKey ? logged.regency : 0,
    certificate,
  };
}

/** Says to all that the instance is decided, once that is on disk. */
export function tellDecided(core: Core, cid: number): void {
  core.disk.whenDurable(core.promises.previousSequence, () => {
    const message = signDecided(core, cid);
    if (message !== undefined) broadcastDecided(core, message);
  });
}

/**
 * Takes over a decision: made here, or learned from a member with its certificate. When the own log does not
 * hold it yet, it is written out before this member votes in the next instance.
 */
export function adopt(core: Core, entry: DecidedEntry, fast = false): void {
  const digestKey = toByteString(entry.digest);
  const promised = promisedIn(core.instance, digestKey);
  noteNeverCame(core, entry.bundles, digestKey);
  const { proposalSeenAtMs, bodiesHereAtMs, wasKeptBack, wasDoubtful } = core.instance;
  const leadersVoteMs = waitedForLeaderMs(core);
  const isFromLeader = core.instance.find(core.regency)?.proposal?.signature !== undefined;
  const body = bodyToLog(core, digestKey, entry.encodedValue, entry.bundles);
  const sequence = core.disk.append(
    { type: "decision", certificate: entry.certificate ?? rawCertificate(entry), body },
    promised === undefined,
  );
  core.disk.noteRecord(entry.cid, sequence);
  // The log has a later one where a crash has taken the state.
  if (entry.certificate !== undefined && entry.cid > core.promises.loggedCertificate)
    core.promises.loggedCertificate = entry.cid;
  core.promises.previousSequence = promised ?? sequence;
  keepOtherVotes(core, digestKey);
  core.lateBodies.orderedCount += entry.bundles.length;
  core.done.instances += 1;
  core.done.bundles += entry.bundles.length;
  for (const bundle of entry.bundles) {
    core.done.operations += bundle.operations.length;
    const peer = core.peers[bundle.origin]!;
    peer.decidedSizeBytes += bundle.encoded.length;
    peer.handedOnBytes.takeOff(bundle.encoded.length, core.monotonicMs);
  }
  install(core, entry, body === undefined ? core.instance.bodyLogged!.sequence : sequence);
  spendTime(core, entry.value.timestampMs);
  core.effects.push({
    type: "trace",
    event: { kind: "decided", cid: entry.cid, regency: entry.regency, digest: entry.digest, fast },
  });
  noteDecision(core, entry, {
    seenAtMs: proposalSeenAtMs,
    bodiesHereAtMs,
    wasKeptBack,
    wasDoubtful,
    leadersVoteMs,
  });
  // What was only learned from others makes up for nothing.
  if (promised !== undefined) noteGiven(core, entry.bundles, isFromLeader);
  measureProgress(core);
  replayFuture(core);
}

/**
 * Counts the wait for what came only with the decision. Where the first that are asked for it keep silent, that is so in every
 * instance, and this member would never lose its patience with them.
 */
function noteNeverCame(core: Core, bundles: readonly Bundle[], digestKey: string): void {
  const { instance, monotonicMs: now } = core;
  const ballot = instance.find(core.regency);
  if (ballot === undefined || instance.missingSinceMs === 0) return;
  if (ballot.proposal === undefined) noteLateProposal(core, ballot, digestKey);
  for (const bundle of bundles) {
    if (!core.wanted.has(toByteString(bundle.digest))) continue;
    core.lateBodies.patience.noteWait(bundle.origin, instance.missingSinceMs, now);
    // Else a leader could hold a body back for as long as it likes, and then give it in a run of decisions.
    if (ballot.proposal?.digestKey === digestKey) noteLateBody(core, ballot, bundle);
  }
}

/**
 * A value that voters gave makes up for nothing of the leader's. They stop when they are not asked any more (left-out.ts), and
 * this member would each time wait for the PROPOSE with new patience.
 */
function noteGiven(core: Core, bundles: readonly Bundle[], isFromLeader: boolean): void {
  const { lateProposals, lateBodies, leader, watch } = core;
  if (isFromLeader) lateProposals.noteDecision(leader, watch.unstretchedMs);
  // Once an instance: an origin could else make up for any wait with a few more bundles.
  for (let origin = 0; origin < core.membership.n; origin++) {
    if (isAmong(origin, bundles)) lateBodies.patience.noteDecision(origin, watch.unstretchedMs);
  }
}

/**
 * An ACCEPT or logged WRITE for another value than was decided is reported until a certificate covers the instance, as
 * any: who compares the report with the vote does not know of the decision.
 */
function keepOtherVotes(core: Core, digestKey: string): void {
  const { cid, accepted, logged } = core.instance;
  if (accepted !== undefined && accepted.digestKey !== digestKey) {
    const { regency, digest, writes } = accepted;
    core.promises.looseClaims.set(cid, { cid, regency, digest, writes });
  }
  if (logged !== undefined && logged.digestKey !== digestKey) {
    const { regency, digest } = logged;
    core.promises.looseLogged.set(cid, { cid, regency, digest });
  }
}

/** Log sequence of the first record with which this member has vouched for the value; undefined without one. */
function promisedIn({ logged, accepted }: Instance, digestKey: string): number | undefined {
  if (logged?.digestKey === digestKey) return logged.sequence;
  return accepted?.digestKey === digestKey ? accepted.sequence : undefined;
}

function rawCertificate(entry: DecidedEntry): DecisionCertificate {
  const { cid, regency, digest } = entry;
  return { cid, regency, digest, accepts: entry.accepts.filter((accept) => accept !== undefined) };
}

/** The part of a decision that recovery repeats from the log, which has its bodies in the record `bodySequence`. */
export function install(core: Core, entry: DecidedEntry, bodySequence: number): void {
  core.history.add(entry, bodySequence);
  core.pastBodies.release(core.disk.durableSequence);
  core.table.advance(entry.value.bundles);
  core.pool.prune(entry.value.bundles);
  core.lastDecided = entry.cid;
  core.lastDigest = entry.digest;
  core.lastTimestampMs = entry.value.timestampMs;
  core.isEnding = core.application.mayEndView(entry.bundles);
  for (const { origin, incarnation, seq, digest } of entry.value.bundles) {
    if (origin !== core.self || incarnation !== core.incarnation) continue;
    // Another life of this member sent that under the same incarnation, and this one started from an older disk.
    if (!core.outbox.holds(seq, digest)) core.isOutlived = true;
    core.outbox.remove(seq);
  }
  const { proposalSeenAtMs } = core.instance;
  core.nextInstance();
  core.application.decided(entry, proposalSeenAtMs);
}

function measureProgress(core: Core): void {
  core.timers.lastDecidedAtMs = core.monotonicMs;
  core.installed.noteDecision();
  noteLateness(core);
  // Timeouts come down when something progresses.
  core.timers.timeoutFactor = Math.max(1, core.timers.timeoutFactor / 2);
}
