/**
 * What the leader does with the requests that it is known to have. Another member's request counts from when the leader
 * says that it holds it, or was given it from here: else an origin that hides its bundles from the leader could depose it.
 */

import { MAX_BODIES_SIZE_BYTES, VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { type Bundle, loadBytesOf } from "./bundle.ts";
import { isLight, type Pooled } from "./bundle-pool.ts";
import type { Core } from "./core.ts";
import type { DecidedEntry } from "./decision-history.ts";
import { spreadForLeaderAtMs } from "./late-bodies.ts";
import { noteHas } from "./leader-holds.ts";
import { lateMs, transferMs } from "./outbox.ts";
import { RoundTrips } from "./round-trips.ts";
import type { Value } from "./value.ts";

/** What a leader may take to propose beside the time that the members take to agree. */
const PROPOSE_MS = 2;
/** A leader sees at its next tick that an origin's pause is over. */
const WAKE_MS = 25;
/** Instances over which that time is averaged. */
const AGREEMENT_INSTANCES = 32;
/** So often counts the wait for a leader's own small bundle: it could else keep them from each member in turn, and make up between. */
const KEPT_BACK_WEIGHT = 4;
const TOLERANCE_MAX = 64;
/** The leader may be so much farther away than the others, and answers are timed by the quickest. */
const ROUND_TRIP_FACTOR = 1.25;
/**
 * What a quick proposal makes up for at most, of the usual time: a request that waited for long is often followed by several that
 * had come with it, and did not.
 */
const MADE_UP_SHARE = 1 / 2;
/**
 * So many times the limit is held against a leader, and no more: who could hear nobody for a while would else go on complaining for
 * as long again.
 */
const HELD_BACK_MAX = 1.5;
/**
 * Of the time in which a leader owes nothing so much makes up for what is held against it. An origin can have it blamed for a round
 * trip now and then, by a body that comes late; a faulty leader gains nothing, for it can make up by requests of its own.
 */
const IDLE_MADE_UP_SHARE = 1 / 10;
/** After so long without another complaint a member is half as tolerant. */
const TOLERANCE_HALVES_MS = 60_000;
/** So is one that has seen so many proposals of a leader that was as quick as usual: then all are not slow. */
const QUICK_PROPOSALS = 64;

/** What this member remembers of the leader. */
export class LeaderWatch {
  #regency = 0;
  /** Since when the leader owes each origin's next bundle, where it has decided others instead; 0 where it has not. */
  readonly passedOverMs: number[];
  /** Full values in a row that left that bundle out, and the origins that had something in them. */
  readonly fullValues: number[];
  readonly preferred: Set<number>[];
  /** For how long the leader has held requests back in all, beyond what is usual; a quick one makes up for it. */
  heldBackMs = 0;
  /** Whether that was more than it may be, and is not made up for yet. */
  wasTooSlow = false;
  /** Whether it was so at any time under this leader. */
  #hasComplained = false;
  /** What instances take from the PROPOSE to the decision, on average; a guess at first. */
  agreementMs = 50;
  /** Instances behind that average. */
  agreements = 0;
  readonly roundTrips: RoundTrips;
  /**
   * How many times longer than usual a leader may take. Doubles with each that fell after it was too slow, for all may be.
   * One that stays teaches nobody patience, or it could go on ever slower.
   */
  #tolerance = 1;
  #toleranceAtMs = 0;
  /** This leader's proposals since that was last looked at, and how long they were waited for in all. */
  #proposals = 0;
  #waitedMs = 0;
  #tickedAtMs = 0;

  constructor(n: number) {
    this.passedOverMs = new Array(n).fill(0);
    this.roundTrips = new RoundTrips(n);
    this.fullValues = new Array(n).fill(0);
    this.preferred = Array.from({ length: n }, () => new Set());
  }

  /** A new leader owes nothing yet. */
  begin(regency: number, nowMs: number): void {
    if (regency === this.#regency) return;
    this.#regency = regency;
    if (this.#hasComplained) {
      this.#tolerance = Math.min(TOLERANCE_MAX, 2 * this.#tolerance);
      this.#toleranceAtMs = nowMs;
    }
    this.#hasComplained = false;
    this.passedOverMs.fill(0);
    this.fullValues.fill(0);
    this.heldBackMs = 0;
    this.wasTooSlow = false;
    this.#proposals = 0;
    this.#waitedMs = 0;
  }

  /** The leader owed a PROPOSE for so long. */
  noteWait(waitedMs: number, nowMs: number): void {
    const usualMs = this.usualMs(nowMs);
    const beyondMs = Math.max(waitedMs - usualMs, -MADE_UP_SHARE * usualMs);
    this.heldBackMs = Math.max(0, this.heldBackMs + beyondMs);
    this.#waitedMs += waitedMs;
    if (++this.#proposals < QUICK_PROPOSALS) return;
    const isQuick = this.#waitedMs <= this.#proposals * (this.agreementMs + PROPOSE_MS);
    if (isQuick && !this.#hasComplained) this.#tolerance = Math.max(1, this.#tolerance / 2);
    this.#proposals = 0;
    this.#waitedMs = 0;
  }

  /** A tick, at which the leader owes nothing or does. */
  noteTick(isIdle: boolean, nowMs: number): void {
    if (isIdle)
      this.heldBackMs = Math.max(0, this.heldBackMs - IDLE_MADE_UP_SHARE * (nowMs - this.#tickedAtMs));
    this.#tickedAtMs = nowMs;
  }

  complain(): void {
    this.wasTooSlow = true;
    this.#hasComplained = true;
  }

  /** What a leader may take beyond the usual time for a bundle that is sent to it now: that has to get there, and the PROPOSE here. */
  get wayMs(): number {
    return Math.max(0, ROUND_TRIP_FACTOR * this.roundTrips.usualMs - this.agreementMs);
  }

  /**
   * What any leader may take for a request without blame: the instance in progress, the usual time for a PROPOSE, and its own instance.
   * Not by `agreementMs`, which a leader can stretch.
   */
  get requestMs(): number {
    return 3 * this.unstretchedMs + PROPOSE_MS;
  }

  /** As much of what instances take as no liar can have caused, by keeping one member after the other waiting. */
  get unstretchedMs(): number {
    return Math.min(this.agreementMs, Math.max(PROPOSE_MS, this.roundTrips.usualMs));
  }

  /** What a correct leader takes for a PROPOSE at most, on average. */
  usualMs(nowMs: number): number {
    if (this.#tolerance > 1 && nowMs - this.#toleranceAtMs > TOLERANCE_HALVES_MS) {
      this.#tolerance /= 2;
      this.#toleranceAtMs = nowMs;
    }
    return (this.agreementMs + PROPOSE_MS) * this.#tolerance;
  }
}

/** Since when the leader can propose this bundle for certain, or undefined. */
function proposableSince(core: Core, pooled: Pooled): number | undefined {
  const since = spreadSince(core, pooled);
  const pausesUntilMs = core.pace.pausesUntilMs(pooled.bundle.origin);
  return since === undefined || pausesUntilMs === 0 ? since : Math.max(since, pausesUntilMs + WAKE_MS);
}

/** A large one waits until a quorum holds it. */
function spreadSince(core: Core, pooled: Pooled): number | undefined {
  const since = leaderHasSince(core, pooled);
  const { length } = pooled.bundle.encoded;
  if (since === undefined || length <= VOTE_LANE_SIZE_BYTES) return since;
  if (pooled.spreadAtMs === 0 || pooled.spreadAtMs > core.monotonicMs) {
    const atMs = spreadForLeaderAtMs(core, pooled.bundle);
    if (atMs !== undefined) pooled.spreadAtMs = Math.min(atMs, pooled.spreadAtMs || atMs);
  }
  // Faulty members may have told the leader that they lack it: then it waits for correct ones with slower links.
  return pooled.spreadAtMs === 0 ? undefined : Math.max(since, pooled.spreadAtMs + lateMs(length));
}

/** Since when the leader has this bundle for certain, or undefined. */
function leaderHasSince(core: Core, pooled: Pooled): number | undefined {
  if (core.isLeader) return pooled.arrivedAtMs;
  if (pooled.leaderHas.regency === core.regency) return pooled.leaderHas.sinceMs;
  if (pooled.bundle.origin !== core.self) return undefined;
  // Behind a link that is down a silent leader answers for the outage instead. One that talks on the other lane is timed as ever.
  // At a start the time at which it was heard lies ahead.
  const { leaderHeardAtMs } = core.timers;
  const isHeard = leaderHeardAtMs > pooled.arrivedAtMs && leaderHeardAtMs <= core.monotonicMs;
  if (!core.peers[core.leader]!.linked && !isHeard) return undefined;
  // An own one went to all, behind those before it.
  const sizeBytes = pooled.bundle.encoded.length;
  const aheadBytes = sizeBytes <= VOTE_LANE_SIZE_BYTES ? 0 : core.outbox.sizeBytes;
  const sentAtMs = Math.max(pooled.arrivedAtMs, core.peers[core.leader]!.linkedAtMs);
  return noteHas(core, pooled, sentAtMs + transferMs(Math.max(sizeBytes, aheadBytes)), core.watch.wayMs);
}

/**
 * The link to the leader is about to be up again: it answers for the time that an own bundle has waited for that, for a liar can close
 * a link whenever it likes. Of a long outage only the beginning counts: this member has asked for another leader during the rest.
 */
export function noteOutage(core: Core): void {
  const { watch, monotonicMs: now } = core;
  if (core.isLearner || core.installed.isSyncing || !timesLeader(core)) return;
  const own = core.pool.next(core.self);
  if (own === undefined || own.leaderHas.regency === core.regency) return;
  watch.begin(core.regency, now);
  const sinceMs = Math.max(own.arrivedAtMs, core.peers[core.leader]!.unlinkedAtMs, core.installed.readyAtMs);
  const countedMaxMs = core.options.leaderUnlinkedTimeoutMs * core.timers.timeoutFactor;
  watch.heldBackMs += Math.min(Math.max(0, now - sinceMs), countedMaxMs);
}

/** How long the leader has owed an origin's next bundle a PROPOSE; 0 where it owes none. */
function owedMs(core: Core, origin: number): number {
  const next = core.pool.next(origin);
  const since = next && proposableSince(core, next);
  // A PROPOSE or a decision can overtake the SYNC. The time before that went by under other leaders, or has a limit of its own.
  if (since === undefined || core.installed.isSyncing) return 0;
  const passedOverMs = core.watch.passedOverMs[origin]!;
  const owedSinceMs = passedOverMs > 0 ? passedOverMs : Math.max(since, core.timers.lastDecidedAtMs);
  const dueAtMs = Math.max(owedSinceMs, next!.leaderHas.dueAtMs, core.installed.readyAtMs);
  return Math.max(0, core.monotonicMs - dueAtMs);
}

/**
 * Whether short waits here are the leader's doing. One that catches up has long turns, and sees old values leave new requests out.
 * It serves no client, and still accuses for a request that waits for long.
 */
function timesLeader(core: Core): boolean {
  return !core.isLate && core.application.isCaughtUp();
}

/** Whether one of the bundles is of this origin. */
export function isAmong(origin: number, bundles: readonly { readonly origin: number }[]): boolean {
  for (const bundle of bundles) if (bundle.origin === origin) return true;
  return false;
}

/** The leader's first PROPOSE for the instance in progress is here, or the others' votes in its place: notes how long that took it. */
export function noteProposal(core: Core, value: Pick<Value, "cid" | "bundles">): void {
  const { watch } = core;
  watch.begin(core.regency, core.monotonicMs);
  if (core.isLeader || !timesLeader(core) || core.installed.sync?.bindings.has(value.cid) === true) return;
  // Bundles that are not here yet were proposed at once: that makes up for the moment by which their origin can have them come late.
  let waitedMs = value.bundles.length > 0 ? 0 : -1;
  // Where this member trails the leader owed the PROPOSE until others accepted it, at most. The rest is the own lag.
  const lagMs = core.monotonicMs - (core.instance.find(core.regency)?.acceptedEarlyAtMs || core.monotonicMs);
  for (let origin = 0; origin < core.membership.n; origin++) {
    if (core.pool.next(origin) === undefined) continue;
    // A full value excuses that a bundle is left out, and not the time before it.
    const owed = Math.max(0, owedMs(core, origin) - lagMs);
    if (owed > 0 || isAmong(origin, value.bundles)) waitedMs = Math.max(waitedMs, owed);
  }
  if (waitedMs >= 0) watch.noteWait(waitedMs, core.monotonicMs);
}

/**
 * An instance is decided, and `lastDecidedAtMs` is still that of the one before: notes what the leader could have proposed
 * and did not.
 *
 * @param proposal when it was seen here, 0 where it was not; when the last body came that was not here then, or 0; whether
 * this member's vote waited for its clock, or for others who found the time right; and how long the leader's own vote was waited for
 */
export function noteDecision(
  core: Core,
  { bundles, value }: DecidedEntry,
  proposal: {
    readonly seenAtMs: number;
    readonly bodiesHereAtMs: number;
    readonly wasKeptBack: boolean;
    readonly wasDoubtful: boolean;
    readonly leadersVoteMs: number;
  },
): void {
  const { watch, options, monotonicMs: now } = core;
  const before = core.timers.lastDecidedAtMs;
  watch.begin(core.regency, core.monotonicMs);
  const loadBytes = bundles.reduce((sum, bundle) => sum + loadBytesOf(bundle), 0);
  const isTimed = proposal.seenAtMs > 0 && timesLeader(core);
  if (isTimed) {
    // A leader sees to it that bodies are there (late-bodies.ts): what they are late is its doing, not the others'.
    const bodiesLateMs = Math.max(0, proposal.bodiesHereAtMs - proposal.seenAtMs);
    watch.heldBackMs += proposal.wasKeptBack ? KEPT_BACK_WEIGHT * bodiesLateMs : bodiesLateMs;
    const tookMs = Math.max(0, now - proposal.seenAtMs - bodiesLateMs - proposal.leadersVoteMs);
    // With a time that is just too far ahead a leader could else stretch the measure by which it is judged, or keep it stretched.
    if (!proposal.wasDoubtful || tookMs < watch.agreementMs) {
      watch.agreements = Math.min(watch.agreements + 1, AGREEMENT_INSTANCES);
      watch.agreementMs += (tookMs - watch.agreementMs) / watch.agreements;
    }
  }
  for (let origin = 0; origin < core.membership.n; origin++) {
    const next = core.pool.next(origin);
    const since = next && proposableSince(core, next);
    if (next === undefined || since === undefined || isAmong(origin, bundles)) {
      watch.passedOverMs[origin] = 0;
      watch.fullValues[origin] = 0;
      continue;
    }
    // It came to the leader when that had proposed already.
    if (since > before) continue;
    const isFull =
      bundles.length >= options.batchBundlesMax ||
      loadBytes + loadBytesOf(next.bundle) > options.batchSizeBytesMax;
    if (isFull && isExcused(core, next.bundle, bundles)) {
      watch.passedOverMs[origin] = 0;
    } else if (watch.passedOverMs[origin] === 0) {
      watch.passedOverMs[origin] = before;
    }
  }
  // What the leader lets through in a pause keeps everybody else waiting.
  const earlyMs = core.pace.note(bundles, value.timestampMs, now);
  if (isTimed) watch.heldBackMs += earlyMs;
  for (let origin = 0; origin < core.membership.n; origin++) {
    if (core.pace.pausesUntilMs(origin) > now) watch.passedOverMs[origin] = 0;
  }
}

/** Counts a full value that leaves the bundle out; whether a correct leader may have done so. */
function isExcused({ watch, membership, options }: Core, left: Bundle, taken: readonly Bundle[]): boolean {
  const count = ++watch.fullValues[left.origin]!;
  const preferred = watch.preferred[left.origin]!;
  if (count === 1) preferred.clear();
  for (const { origin } of taken) preferred.add(origin);
  if (isLight(left, membership.n, options.batchBundlesMax, options.batchSizeBytesMax)) return count === 1;
  // It is overdue after n values, and then waits two at most for each other origin (BundlePool.take).
  return count <= membership.n + 2 * preferred.size;
}

/** Whether the wait for this instance's value is counted already. */
function isProposed({ instance, regency }: Core): boolean {
  const ballot = instance.find(regency);
  return ballot !== undefined && (ballot.proposal !== undefined || ballot.vouchedAtMs > 0);
}

/** How long the proposal has lacked bodies that no correct member is known to have. That would count at its decision, which need never come. */
function bodiesOwedMs(core: Core): number {
  const ballot = core.instance.find(core.regency);
  const value = ballot?.bodiesVouchedAtMs === 0 ? ballot.proposal?.value : undefined;
  if (value === undefined || core.bodiesOf(value) !== undefined) return 0;
  if (core.installed.sync?.bindings.has(core.instance.cid)) return 0;
  return core.monotonicMs - Math.max(core.instance.proposalSeenAtMs, core.installed.readyAtMs);
}

/** Whether the leader has held requests back for more than half as long as it may. */
export function isDragging(core: Core): boolean {
  const { watch, monotonicMs: now } = core;
  if (core.installed.isSyncing || !timesLeader(core)) return false;
  watch.begin(core.regency, now);
  const owed = isProposed(core)
    ? []
    : core.peers.map((_, origin) => owedMs(core, origin) - watch.usualMs(now));
  return (
    watch.heldBackMs + Math.max(0, ...owed) > (core.options.heldBackLimitMs * core.timers.timeoutFactor) / 2
  );
}

/** Why the leader should be replaced for what it does with requests, or undefined. Called on ticks. */
export function complaint(core: Core): string | undefined {
  const { watch, options } = core;
  const { timeoutFactor } = core.timers;
  watch.begin(core.regency, core.monotonicMs);
  const proposal = core.instance.find(core.regency)?.proposal;
  let owed = 0;
  for (let origin = 0; origin < core.membership.n; origin++) owed = Math.max(owed, owedMs(core, origin));
  watch.noteTick(proposal === undefined && owed === 0, core.monotonicMs);
  // What is proposed takes the time that its bodies take. Only with all of them is it known that the value names each truly, and once.
  const bodies = (proposal?.value && core.bodiesOf(proposal.value)) ?? [];
  const heldBytes = bodies.reduce((sum, { encoded }) => sum + encoded.length, 0);
  const sizeBytes = Math.min(heldBytes, MAX_BODIES_SIZE_BYTES);
  if (owed > options.requestTimeoutMs * timeoutFactor + transferMs(sizeBytes)) {
    return "a request waits for its decision";
  }
  // One that is behind does not see what the leader proposes now.
  const ahead = core.peers.filter(
    (peer, member) => member !== core.self && peer.decided > core.lastDecided + 1,
  );
  if (core.isLeader || !timesLeader(core) || ahead.length > core.membership.f) return undefined;
  const limitMs = options.heldBackLimitMs * timeoutFactor;
  watch.heldBackMs = Math.min(watch.heldBackMs, HELD_BACK_MAX * limitMs);
  const heldBackMs =
    watch.heldBackMs +
    (isProposed(core) ? bodiesOwedMs(core) : Math.max(0, owed - watch.usualMs(core.monotonicMs)));
  // One that was too slow has to make up for all of it, or this member goes on asking for another one.
  if (heldBackMs <= (watch.wasTooSlow ? 0 : limitMs)) {
    watch.wasTooSlow = false;
    return undefined;
  }
  watch.complain();
  return "the leader is slow";
}
