/**
 * Learning what others have decided: runs of decided instances from the log of others (giving-decisions.ts). What the instance in
 * progress lacks is in missing-parts.ts; whole states are the replica's part (replica/state-sync.ts).
 */

import { equalBytes } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { isHistoryFull } from "./alone.ts";
import { type Bundle, decodeBundle } from "./bundle.ts";
import { asProof } from "./certifying.ts";
import { compareCertified } from "./contradictions.ts";
import type { Core } from "./core.ts";
import { adopt, tellDecided } from "./decision.ts";
import { DECISIONS_COUNT, DECISIONS_INTERVAL_MS } from "./giving-decisions.ts";
import { decidedByOthers } from "./lateness.ts";
import type { DecisionCertificate, Message } from "./messages.ts";
import { missingSizeBytes } from "./missing-parts.ts";
import { lateMs } from "./outbox.ts";
import { DECISIONS_WAIT_MAX_MS } from "./sources.ts";
import { decodeValue, type Value, valueDigest } from "./value.ts";

/** What a run costs its sender that is not taken, in signature checks: to find that out may take 8 MiB of hashing. */
const UNUSED_RUN_UNITS = 128;
/** A member this far behind asks at once. */
const FAR_BEHIND = 64;
/** So does one that trails for so many times its usual wait: a liar can feed it one decision at a time. */
const TRAILING_WAITS = 5;

/** Asks for decisions when others are ahead. Called on ticks. */
export function askForDecisions(core: Core): void {
  const { monotonicMs: now, options } = core;
  const ahead = decidedByOthers(core);
  const isBehind = ahead > core.lastDecided;
  if (!isBehind || !hearsEnoughAhead(core)) core.sources.unstretch();
  // One correct member may be alone in knowing a decision. So whoever says that he is ahead is asked, where nothing is
  // decided for longer: a lie costs a small message now and then.
  const mayBeBehind = core.peers.some(
    (peer, member) => member !== core.self && peer.decided > core.lastDecided,
  );
  if (!(isBehind || mayBeBehind) || core.disk.isBehind) {
    core.lag.behindSinceMs = 0;
    core.sources.isPutOff = false;
    return;
  }
  askSigners(core);
  if (core.lag.behindSinceMs === 0) core.lag.behindSinceMs = now;
  const delays = !isBehind ? 2 : core.lag.isRejoining ? 0 : 1;
  const waitMs = delays * options.catchUpDelayMs + lateMs(missingSizeBytes(core));
  const stalled = now - Math.max(core.lag.behindSinceMs, core.timers.lastDecidedAtMs) >= waitMs;
  const trails = core.lag.trailingMs(core.lastDecided, ahead, now) > TRAILING_WAITS * waitMs;
  if (!stalled && !trails && !core.sources.isPutOff && ahead - core.lastDecided < FAR_BEHIND) return;
  if (!core.lag.awaitsDisk && !awaitsAnswer(core)) askDecisions(core);
}

/**
 * All may wait for a member that lacks what a SYNC shows to be decided, and a wait for each liar would use up the new leader's time.
 * Of f + 1 signers one is correct. Once only, and not while slow runs come: so many copies would fill the link.
 */
function askSigners(core: Core): void {
  const certificate = core.change.lacked;
  core.change.lacked = undefined;
  if (certificate === undefined || certificate.cid <= core.lastDecided) return;
  const signers = certificate.accepts.filter(({ member }) => member !== core.self);
  for (const { member } of signers.slice(0, core.membership.f + 1)) {
    // Liars may have given it false ACCEPTs, and without a proof it hands nothing out.
    core.send(member, asProof(certificate));
    if (core.sources.awaitsSlowRun(membersAhead(core))) continue;
    core.send(member, { type: "decisionsRequest", from: core.lastDecided + 1 });
    core.sources.noteAsked(member, core.monotonicMs);
  }
}

/** Whether a correct member is among those that are heard, and say that they are ahead. Heartbeats do not wait behind runs. */
function hearsEnoughAhead({ peers, lastDecided, monotonicMs, membership, options }: Core): boolean {
  const heard = peers.filter(
    ({ decided, heardAtMs }) => decided > lastDecided && monotonicMs - heardAtMs < options.leaderTimeoutMs,
  );
  return heard.length > membership.f;
}

/** Whether the member that was asked still has time. */
function awaitsAnswer(core: Core): boolean {
  const { question } = core.sources;
  if (question === undefined || question.isStanding) return false;
  const waitedMs = core.monotonicMs - question.atMs;
  // It still asks now and then: the answer may be a checkpoint.
  if (isHistoryFull(core)) return waitedMs < DECISIONS_WAIT_MAX_MS;
  if (question.isHearsay && decidedByOthers(core) > core.lastDecided) return false;
  // One that cannot prove the decision has said what it is: more than f that say so will do, and the next is asked at once.
  return waitedMs < core.sources.waitMs(membersAhead(core)) && !saysDecided(core, question.member);
}

/** Whether a member has said what the instance in progress comes to. */
function saysDecided(core: Core, member: number): boolean {
  return core.instance.decided.votes[member] !== undefined;
}

/** Those that may have the next decision; another one is the first each time. */
function membersAhead({ peers, self, lag, knownDecision, lastDecided }: Core): number[] {
  return peers
    .map((_, i) => (lag.catchUpTurn + i) % peers.length)
    .filter((member) => member !== self && !peers[member]!.isShutOut)
    .filter((member) => Math.max(peers[member]!.decided, knownDecision?.cid ?? 0) > lastDecided);
}

/** Those at which a learner's question may wait. */
function membersHeard({ peers, lastDecided, monotonicMs, options }: Core): number[] {
  return [...peers.keys()].filter((member) => {
    const { linked, isShutOut, heardAtMs, decided } = peers[member]!;
    const isNear = lastDecided - decided <= DECISIONS_COUNT;
    return linked && !isShutOut && isNear && monotonicMs - heardAtMs < options.leaderTimeoutMs;
  });
}

/** Asks the member for decisions whose turn it is (sources.ts). */
export function askDecisions(core: Core): void {
  const { monotonicMs: now, sources } = core;
  const ahead = membersAhead(core);
  if (sources.question !== undefined) {
    const tookMs = now - sources.question.atMs;
    // It may be a question of long ago, that nobody has waited for since: that counts for one wait, too.
    if (tookMs >= sources.waitMs(ahead)) sources.missTurn(ahead);
    else sources.endTurn(tookMs);
  }
  const turn = core.lag.catchUpTurn++;
  if (ahead.length === 0) return;
  sources.level(ahead);
  const unheard = ahead.filter((member) => !saysDecided(core, member));
  // One that was asked in vain may know no more than how this view ended, and that takes more than f to believe.
  const isNew = unheard.some((member) => sources.askedAtMs(member) <= core.timers.lastDecidedAtMs);
  const target = sources.next(isNew || (unheard.length > 0 && turn % 2 === 0) ? unheard : ahead);
  // Else it would not answer; the next tick asks.
  sources.isPutOff = now - sources.askedAtMs(target) < DECISIONS_INTERVAL_MS && !core.isLearner;
  if (!sources.isPutOff) askFor(core, target, false);
}

function askFor(core: Core, member: number, isStanding: boolean): void {
  const first = core.lastDecided + 1;
  const isHearsay = !isStanding && decidedByOthers(core) < first;
  core.sources.beginTurn({ member, first, atMs: core.monotonicMs, isStanding, isHearsay });
  // Of a state that a crash has taken. The others may have the decisions up to there, and no proof of them.
  const certificate = core.checkpointDecision;
  if (certificate !== undefined && certificate.cid >= first && !core.isLearner)
    core.send(member, asProof(certificate));
  core.send(member, { type: "decisionsRequest", from: first });
}

/** Takes a run of decisions: checked against the one certificate, from its end backwards. */
export function onDecisions(
  core: Core,
  from: number,
  message: Extract<Message, { type: "decisions" }>,
): void {
  const { first, instances, certificate } = message;
  compareCertified(core, certificate);
  const last = first + instances.length - 1;
  const isNews = instances.length > 0 && last > core.lastDecided;
  if (!isNews) takeProof(core, certificate);
  if (instances.length === 0) return;
  const { sources } = core;
  const { question } = sources;
  sources.noteRun(from, first, core.monotonicMs);
  if (isNews && !takeRun(core, from, message)) return;
  // Only the member that was asked ends its turn, and it does so also where another one has brought the same before.
  // A turn on hearsay ends with anybody's news.
  const goesOn =
    question === undefined
      ? isNews || core.isLearner
      : (question.member === from && last >= question.first) || (question.isHearsay && isNews);
  if (!goesOn || core.lag.awaitsDisk) return;
  // More may be there; ask on without waiting for a tick, but for the disk: what waits for that lies in memory.
  core.lag.awaitsDisk = true;
  core.disk.whenDurable(core.promises.previousSequence, () => {
    core.lag.awaitsDisk = false;
    if (sources.question !== question) return;
    if (question !== undefined) sources.endAnswered(core.monotonicMs - question.atMs);
    sources.question = undefined;
    if (decidedByOthers(core) > core.lastDecided) askDecisions(core);
    else if (core.isLearner) askFor(core, sources.nextStanding(from, membersHeard(core)), true);
  });
}

/**
 * Takes a certificate for what is decided here, or about to be, and has none. Without it this member cannot leave a view that the
 * others have left, nor hand those decisions out.
 */
function takeProof(core: Core, certificate: DecisionCertificate): void {
  const { cid } = certificate;
  const kept = core.history.get(cid);
  // One that covers it may be too far on for a run to lead there: a liar's runs are as long as it likes.
  const isLacking =
    kept === undefined
      ? cid > core.history.covered && cid <= core.instance.cid
      : kept.certificate === undefined;
  if (!isLacking || !core.checker.decision(certificate)) return;
  core.history.prove(certificate);
  core.learnDecision(certificate);
}

/** Adopts a run that goes beyond what is decided here. Returns whether it did. */
function takeRun(core: Core, from: number, message: Extract<Message, { type: "decisions" }>): boolean {
  const { first, links, certificate } = message;
  if (first > core.lastDecided + 1 || core.disk.isBehind) return false;
  const run = checkRun(core, message);
  if (run === undefined) core.report("unsound", from, "run of decisions that is none");
  if (run === undefined || isHistoryFull(core, core.application.mayEndView(run.at(-1)!.bundles))) {
    core.budget.charge(from, UNUSED_RUN_UNITS);
    return false;
  }
  // It is not of an instance that the history will hold now, and covers what is adopted all the same.
  if (links.length > 0) core.learnDecision(certificate);
  for (const [i, { encodedValue, value, digest, bundles }] of run.entries()) {
    const isLast = links.length === 0 && i === run.length - 1;
    adopt(core, {
      cid: value.cid,
      regency: certificate.regency,
      digest,
      encodedValue,
      value,
      bundles,
      accepts: new Array(core.membership.n).fill(undefined),
      claim: undefined,
      loggedIn: 0,
      certificate: isLast ? certificate : undefined,
    });
  }
  // Its ACCEPT will never come, and a liar may have had the certificate before anybody else.
  if (links.length === 0) tellDecided(core, core.lastDecided);
  return true;
}

interface CheckedInstance {
  readonly encodedValue: Uint8Array;
  readonly value: Value;
  readonly digest: Uint8Array;
  readonly bundles: readonly Bundle[];
}

/** The run from the instance in progress on. Certificate, then values, then bodies: a liar's may be millions of empty operations. */
function checkRun(
  core: Core,
  message: Extract<Message, { type: "decisions" }>,
): CheckedInstance[] | undefined {
  const { first, links, certificate } = message;
  if (certificate.cid !== first + message.instances.length + links.length - 1) return undefined;
  if (!core.checker.decision(certificate)) return undefined;
  const instances = message.instances.slice(core.lastDecided + 1 - first);
  const chain: Omit<CheckedInstance, "bundles">[] = [];
  const run: CheckedInstance[] = [];
  let expected = certificate.digest;
  try {
    for (const lent of [...instances.map(({ value }) => value), ...links].reverse()) {
      const digest = valueDigest(core.hasher, lent);
      if (!equalBytes(digest, expected)) return undefined;
      const encodedValue = lent.slice();
      const value = decodeValue(encodedValue);
      if (value.cid !== certificate.cid - chain.length) return undefined;
      chain.push({ encodedValue, value, digest });
      expected = value.previousDigest;
    }
    if (!equalBytes(expected, core.lastDigest)) return undefined;
    for (const { bundles: bodies } of instances) {
      const checked = chain.pop()!;
      if (bodies.length !== checked.value.bundles.length) return undefined;
      const bundles: Bundle[] = [];
      for (const [i, body] of bodies.entries()) {
        const bundle = decodeBundle(core.hasher, core.membership.digest, body.slice());
        if (!equalBytes(bundle.digest, checked.value.bundles[i]!.digest)) return undefined;
        bundles.push(bundle);
      }
      run.push({ ...checked, bundles });
    }
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
  return run;
}
