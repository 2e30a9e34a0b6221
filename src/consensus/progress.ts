/**
 * Time: heartbeats, sending again, and when a leader has had long enough: one that is silent, or leaves requests waiting
 * (leader-watch.ts).
 */
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { medianAhead } from "./agreed-clock.ts";
import { CAUGHT, type Core } from "./core.ts";
import { spread } from "./late-bodies.ts";
import { noteLateness } from "./lateness.ts";
import { askNext, sendStopData } from "./leader-change.ts";
import { handOverUntold, noteNeglect, onLeaderHolds, witness } from "./leader-holds.ts";
import { complaint, noteOutage } from "./leader-watch.ts";
import type { Message } from "./messages.ts";
import { memberInTurn } from "./missing-parts.ts";
import { laneForMessage } from "./outbox.ts";
import { remind } from "./reminder.ts";
import { sendStop, wantsStop } from "./stops.ts";

type Heartbeat = Extract<Message, { type: "heartbeat" }>;

/** What a member whose link comes up is told takes about as long as so many signature checks, where it has not voted lately. */
const LINK_UP_UNITS = 64;
/** A quiet second halves the back-off. */
const RELAX_INTERVAL_MS = 1000;
/** So long after the last decision a member for which nothing waits is at rest. */
const REST_AFTER_MS = 1000;
/** Heartbeats of the leader that may be late before it is watched closely again. */
const LATE_HEARTBEATS_MAX = 3;
/** So much of the time between two ticks counts, so that also a member that is always late finds a silent leader out. */
const TICK_GAP_MAX_MS = 300;
/** Ticks may come that much before the time for which they were planned. */
const EARLY_MS = 5;
/** So long a member stays suspect, and twice as long with each relapse: with an unsigned bundle it can make a leader that trusts it hand over. */
export const SUSPECT_MS = 3_600_000;
const SUSPECT_MAX_MS = 7 * 24 * SUSPECT_MS;

/** By how much each member heard of lately is ahead of one of this member's clocks. */
function othersAheadMs(core: Core, clock: "clockAheadMs" | "machineAheadMs"): number[] {
  const recent = core.peers.filter(
    ({ heardAtMs: at }, member) =>
      member !== core.self && at > 0 && core.monotonicMs - at <= core.options.leaderTimeoutMs,
  );
  return recent.map((peer) => peer[clock]);
}

/** By how much the clock of this machine is behind those of the others (below 0: ahead). */
export function machineBehindMs(core: Core): number {
  return medianAhead(othersAheadMs(core, "machineAheadMs"), core.membership.f);
}

/** Nearly always there is none, and no median to look for at each tick. */
function hasClockBeyond({ peers }: Core, limitMs: number): boolean {
  for (const { clockAheadMs } of peers) if (Math.abs(clockAheadMs) > limitMs) return true;
  return false;
}

/** Half the bound is left for what differs while a vote is on its way. */
function followClocks(core: Core): void {
  const limitMs = core.options.clockBoundMs / 2;
  const { f } = core.membership;
  const ownMachineAheadMs = core.machineMs - core.timeMs;
  if (ownMachineAheadMs <= limitMs && !hasClockBeyond(core, limitMs)) return;
  const backMaxMs = Math.max(0, core.timeMs - core.clock.earliestMs(f));
  let behindMs = Math.max(medianAhead(othersAheadMs(core, "clockAheadMs"), f), -backMaxMs);
  // Nobody stays behind both its machine's clock and that of a correct member: who was misled by late heartbeats would else
  // stay there for ever, or until a liar chooses.
  const otherMachineAheadMs = othersAheadMs(core, "machineAheadMs").sort((a, b) => b - a)[f];
  if (otherMachineAheadMs !== undefined)
    behindMs = Math.max(behindMs, ownMachineAheadMs + Math.min(0, otherMachineAheadMs));
  if (Math.abs(behindMs) <= limitMs) return;
  core.clock.step(behindMs, core.machineMs);
  core.timeMs += behindMs;
  for (const peer of core.peers) peer.clockAheadMs -= behindMs;
}

/** A member that stood still itself has its tick before it reads what came meanwhile: that time is no silence of the leader. */
function excuseOwnStall(core: Core): void {
  const now = core.monotonicMs;
  const { tickedAtMs } = core.timers;
  core.timers.tickedAtMs = now;
  const stalledMs = now - tickedAtMs - TICK_GAP_MAX_MS;
  if (tickedAtMs > 0 && stalledMs > 0)
    core.timers.leaderHeardAtMs = Math.min(now, core.timers.leaderHeardAtMs + stalledMs);
}

function trustAgain({ peers, monotonicMs }: Core): void {
  for (const peer of peers) {
    if (!peer.suspect) continue;
    const termMs = Math.min(SUSPECT_MS * 2 ** (peer.suspicions - 1), SUSPECT_MAX_MS);
    peer.suspect = monotonicMs - peer.suspectedAtMs < termMs;
  }
}

export function tick(core: Core): void {
  noteNeglect(core, core.monotonicMs - core.timers.tickedAtMs);
  excuseOwnStall(core);
  noteLateness(core);
  trustAgain(core);
  followClocks(core);
  heartbeat(core);
  resend(core);
  spread(core);
  watchLeader(core);
}

/**
 * Whether nothing was decided for a while, nothing waits, and the leader is heard of: followers say less often then that they
 * are alive, and ticks may be rare. The leader says it as often as ever, and its silence is noticed as soon.
 */
export function isAtRest(core: Core): boolean {
  const { monotonicMs: now, options, instance, lastDecided, leader, peers } = core;
  const isQuiet = now - Math.max(core.timers.lastDecidedAtMs, core.installed.readyAtMs) > REST_AFTER_MS;
  if (!isQuiet || core.installed.isSyncing || core.promises.probation !== undefined || wantsStop(core))
    return false;
  if (core.pool.hasProposable() || core.outbox.sizeBytes > 0 || instance.proposalSeenAtMs > 0) return false;
  if (peers.some(({ decided }) => decided > lastDecided)) return false;
  const silentMs = now - core.timers.leaderHeardAtMs;
  const isHeard = peers[leader]!.linked && silentMs < LATE_HEARTBEATS_MAX * options.heartbeatIntervalMs;
  return core.isLeader || isHeard;
}

function heartbeat(core: Core): void {
  const { heartbeatIntervalMs, leaderTimeoutMs } = core.options;
  const isSeldom = !core.isLeader && isAtRest(core);
  const intervalMs = isSeldom ? Math.max(heartbeatIntervalMs, leaderTimeoutMs / 2) : heartbeatIntervalMs;
  if (core.monotonicMs - core.timers.heartbeatAtMs < intervalMs - EARLY_MS) return;
  core.timers.heartbeatAtMs = core.monotonicMs;
  const bytes = broadcastHeartbeat(core);
  // They ask for the rest.
  for (let i = 0; i < core.learners.length; i++) {
    if (core.membership.n + i !== core.self) core.sendBytes(core.membership.n + i, bytes);
  }
}

function broadcastHeartbeat(core: Core): Uint8Array {
  const heartbeat = ownHeartbeat(core);
  if (!core.isLearner) core.peers[core.self]!.held = heartbeat.held;
  return core.broadcast(heartbeat);
}

/** Votes report the execution two instances back, and only while there are any: this tells the rest. */
function ownHeartbeat(core: Core): Heartbeat {
  const { regency, lastDecided: decided } = core;
  const execution = core.isObserver ? undefined : core.application.newestExecution();
  const { timeMs, machineMs } = core;
  return { type: "heartbeat", regency, decided, timeMs, machineMs, execution, held: core.pool.held() };
}

/**
 * A large bundle has come: the leader proposes it when a quorum says so, and the others see when it could (late-bodies.ts).
 */
export function sayHeld(core: Core, sizeBytes: number): void {
  if (sizeBytes > VOTE_LANE_SIZE_BYTES) broadcastHeartbeat(core);
}

/** Links lose what was queued when they break, and receivers drop what they cannot keep (W18). */
function resend(core: Core): void {
  const { monotonicMs: now, options } = core;
  for (let peer = 0; peer < core.membership.n; peer++) {
    if (peer === core.self || !core.peers[peer]!.linked) continue;
    const bundles = core.outbox.again(peer, core.peers[peer]!.held[core.self], now);
    for (const bundle of bundles) core.sendBytes(peer, bundle, laneForMessage(bundle));
  }
  const quietSince = Math.max(
    core.timers.lastDecidedAtMs,
    core.instance.proposalSeenAtMs,
    core.timers.resentAtMs,
  );
  if (now - quietSince >= options.resendIntervalMs) {
    core.timers.resentAtMs = now;
    resendVotes(core);
  }
  if (now - core.change.stopSentAtMs >= options.resendIntervalMs && wantsStop(core)) sendStop(core);
  if (core.installed.isSyncing && now - core.installed.installedAtMs >= options.resendIntervalMs) {
    if (core.mayAnswer("resync", core.self)) {
      sendStopData(core);
      askNext(core, memberInTurn(core, core.leader + core.change.syncTurn++));
    }
  }
}

/** Sends the own messages (`Core.ownVotes`) again, to all or to one member. */
function resendVotes(core: Core, to?: number): void {
  const { propose, write, accept } = core.ownVotes;
  const behind = core.peers.some(({ decided }, member) => member !== core.self && decided < core.lastDecided);
  const again = behind ? (core.ownVotes.again ?? []) : [];
  for (const bytes of [...again, propose, write, accept]) {
    if (bytes === undefined) continue;
    if (to === undefined) core.broadcastBytes(bytes);
    else core.sendBytes(to, bytes);
  }
}

/** The newest regency in which a correct member is: a learner takes no part in how they change. */
export function regencyOfOthers({ peers, membership, regency }: Core): number {
  return Math.max(regency, peers.map((peer) => peer.regency).sort((a, b) => b - a)[membership.f]!);
}

/** Whether a correct member goes on with the leader: that can say nothing to f members and all learners, and stay. */
function isFollowed(core: Core, limitMs: number): boolean {
  const { monotonicMs: now, change, self } = core;
  const current = core.isLearner ? regencyOfOthers(core) : core.regency;
  const content = core.peers.filter(({ heardAtMs, regency }, member) => {
    const asksForAnother = now - (change.stops.get(member)?.heardAtMs ?? Number.NEGATIVE_INFINITY) <= limitMs;
    return member !== self && regency === current && now - heardAtMs <= limitMs && !asksForAnother;
  });
  return content.length > core.membership.f;
}

/** The leader, while it and a quorum were heard of lately. */
export function heardLeader(core: Core): number | undefined {
  if (core.installed.isSyncing) return undefined;
  const limitMs = core.options.leaderTimeoutMs * Math.max(2, core.timers.timeoutFactor);
  const leader = core.isLearner ? core.membership.leaderOf(regencyOfOthers(core)) : core.leader;
  const heardAtMs = core.isLearner ? core.peers[leader]!.heardAtMs : core.timers.leaderHeardAtMs;
  if (!core.isLeader && core.monotonicMs - heardAtMs > limitMs && !isFollowed(core, limitMs))
    return undefined;
  const heard = core.peers.filter(
    ({ heardAtMs: at }, member) => member === core.self || (at > 0 && core.monotonicMs - at <= limitMs),
  );
  return heard.length >= core.membership.quorum ? leader : undefined;
}

/** A link came up: the peer may have missed everything that was on its way. */
export function linkUp(core: Core, peer: number): void {
  if (core.peers[peer]!.isShutOut) return;
  const { linked, linkedAtMs } = core.peers[peer]!;
  if (!linked && peer === core.leader) noteOutage(core);
  if (!linked && linkedAtMs > 0) core.peers[peer]!.returnedAtMs = core.monotonicMs;
  core.peers[peer]!.linked = true;
  core.peers[peer]!.linkedAtMs = core.monotonicMs;
  core.peers[peer]!.isHeardSinceLinked = false;
  // A faulty member may come and go fifty times a second, and have all that looked up and sent each time.
  const mayCost = core.budget.allows(peer, core.monotonicMs);
  if (mayCost) remind(core, peer);
  core.send(peer, ownHeartbeat(core));
  // After a restart this member is in a regency of which it does not know what that began with.
  if (core.installed.isSyncing) askNext(core, peer);
  if (!mayCost) return;
  core.budget.charge(peer, LINK_UP_UNITS);
  for (const bundle of core.outbox.all(peer, core.monotonicMs))
    core.sendBytes(peer, bundle, laneForMessage(bundle));
  resendVotes(core, peer);
}

/** At a peer's first heartbeat: when its link came up it may have been in an earlier view, and dropped the reminder. */
function remindAgain(core: Core, peer: number): void {
  if (core.peers[peer]!.isHeardSinceLinked || !core.budget.allows(peer, core.monotonicMs)) return;
  core.budget.charge(peer, LINK_UP_UNITS);
  remind(core, peer);
}

export function linkDown(core: Core, peer: number): void {
  core.peers[peer]!.linked = false;
  core.peers[peer]!.unlinkedAtMs = core.monotonicMs;
}

/** A learner says how far it is. */
export function onLearnerHeartbeat(core: Core, from: number, { execution }: Heartbeat): void {
  const learner = core.learners[from - core.membership.n]!;
  learner.heardAtMs = core.monotonicMs;
  learner.executed = execution?.executedCid ?? 0;
}

export function onHeartbeat(core: Core, from: number, message: Heartbeat): void {
  const { regency, decided, execution, held } = message;
  if (execution !== undefined) {
    core.application.executionReported(from, execution.executedCid, execution.executionHash);
  }
  if (core.viewStart > 0) remindAgain(core, from);
  core.peers[from]!.decided = decided;
  core.peers[from]!.regency = regency;
  core.peers[from]!.heardAtMs = core.monotonicMs;
  core.peers[from]!.isHeardSinceLinked = true;
  core.peers[from]!.execution = execution;
  core.peers[from]!.held = held;
  core.clock.heard(from, message.timeMs);
  core.peers[from]!.clockAheadMs = message.timeMs - core.timeMs;
  core.peers[from]!.machineAheadMs = message.machineMs - core.machineMs;
  if (from !== core.leader || regency !== core.regency) return;
  core.timers.leaderHeardAtMs = core.monotonicMs;
  onLeaderHolds(core, held);
}

// ---- the leader's performance

function watchLeader(core: Core): void {
  const { monotonicMs: now, options } = core;
  const factor = core.timers.timeoutFactor;
  if (core.peers[core.leader]!.isShutOut) core.accuse(CAUGHT);
  if (core.installed.isSyncing) {
    if (now - core.installed.installedAtMs > options.syncTimeoutMs * factor) core.accuse("no SYNC in time");
    return;
  }
  if (!core.isLate) accuseWaiting(core, now, factor);
  relax(core, now);
  if (core.isLeader) return;
  // The leader need send no heartbeat, and an origin whose bundles all wait sends no further one.
  for (let origin = 0; origin < core.membership.n; origin++) if (origin !== core.self) witness(core, origin);
  const unlinked = !core.peers[core.leader]!.linked;
  const silentMs = now - core.timers.leaderHeardAtMs;
  if (silentMs > options.leaderTimeoutMs * factor) core.accuse("the leader is silent");
  else if (
    unlinked &&
    silentMs > options.leaderUnlinkedTimeoutMs * factor &&
    now - core.peers[core.leader]!.unlinkedAtMs > options.leaderUnlinkedTimeoutMs * factor
  ) {
    core.accuse("the link to the leader is down");
  } else handOverUntold(core);
}

/** Timeouts come down, too, while a leader is heard of and nothing waits. */
function relax(core: Core, now: number): void {
  if (core.timers.timeoutFactor === 1 || now - core.timers.relaxedAtMs < RELAX_INTERVAL_MS) return;
  if (now - core.installed.readyAtMs < RELAX_INTERVAL_MS || core.pool.hasProposable()) return;
  core.timers.relaxedAtMs = now;
  core.timers.timeoutFactor = Math.max(1, core.timers.timeoutFactor / 2);
}

/** A request, or a value that a leader change bound, waits too long. */
function accuseWaiting(core: Core, now: number, factor: number): void {
  const limitMs = core.options.requestTimeoutMs * factor;
  const reason = complaint(core);
  if (reason !== undefined) core.accuse(reason);
  // Agreed time that stands still is a request of all members that waits: leases must expire.
  if (!core.application.timeIsDue(core.timeMs)) core.timers.timeDueSinceMs = now;
  // Each decision has moved it: where leases expire all the time, a member whose clock is ahead always sees one that is due.
  if (
    now - Math.max(core.timers.timeDueSinceMs, core.installed.readyAtMs, core.timers.lastDecidedAtMs) >
    limitMs
  )
    core.accuse("a lease waits for its expiry");
  const bound = core.installed.sync?.bindings.has(core.instance.cid) ?? false;
  if (bound && now - Math.max(core.installed.readyAtMs, core.timers.lastDecidedAtMs) > limitMs) {
    core.accuse("a bound value waits for its decision");
  }
}
