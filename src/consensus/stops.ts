/**
 * STOP: who asks for the next regency, for how long, and whom the others join (docs/protocol.md, "Leader change").
 */
import { areOfOneTime, STOPS_APART_MAX } from "./certificates.ts";
import type { HeardStop } from "./change.ts";
import type { Core } from "./core.ts";
import { decidedByOthers } from "./lateness.ts";
import { askAuthority, installRegency, sendAuthority } from "./leader-change.ts";
import type { Message, StopSignature } from "./messages.ts";
import { PROBATION_WAITS } from "./needed-change.ts";
import { transferMs } from "./outbox.ts";
import { stopStatement } from "./statements.ts";
import { BARRED } from "./turns.ts";

/** A STOP counts for as long as five sendings of it take: whoever still wants the change has sent it again by then. */
const STOP_FRESH_RESENDS = 5;
/** For so long after its link came up a member may be one that has just restarted. */
const RESTART_SEEN_MS = 5_000;
/**
 * After so long without the votes that a value needs this member joins any other one that asks for another leader: f may keep
 * theirs back while one restarts again and again.
 */
const STUCK_MS = 250;
/** Pauses between two leader changes on the word of one member: short for the first few, as in a rolling upgrade. */
const HEARD_OFTEN_MS = 5_000;
const HEARD_OFTEN_TIMES = 4;
const HEARD_SELDOM_MS = 300_000;
const OWN_VOTE_MISSING = "the vote that this member may not give after its restart is missing";
/** Reasons of a follower that are not the leader's doing. */
const BLAMELESS: ReadonlySet<string> = new Set([OWN_VOTE_MISSING, BARRED, PROBATION_WAITS]);

/** Acts on an accusation made during the step: asks for the next regency, once. */
export function settleAccusation(core: Core): void {
  const reason = core.change.accusation;
  if (reason === "") return;
  core.change.accusation = "";
  const isFirst = core.change.stopTarget <= core.regency;
  if (!core.isLeader && !BLAMELESS.has(reason)) {
    core.turns.failing = { regency: core.regency, atMs: core.monotonicMs };
    if (isFirst) core.complain(core.leader, "leading", reason);
  }
  stop(core, reason);
}

function stop(core: Core, reason: string): void {
  const target = core.regency + 1;
  core.change.stopWantedAtMs = core.monotonicMs;
  if (core.change.stopTarget >= target) return;
  core.change.stopTarget = target;
  const sequence = core.disk.append({ type: "stop", regency: target }, true);
  core.change.stopSequence = sequence;
  core.effects.push({ type: "trace", event: { kind: "stop", regency: target, reason } });
  // STOP is on disk before it leaves: a member that restarts still knows what it left.
  core.disk.whenDurable(sequence, () => sendStop(core));
}

/**
 * Whether this member still wants the leader replaced: it found a reason lately, or nothing was decided since it did. Else
 * it stops saying so, and a disturbance that is over does not help a faulty member to depose the leader later.
 */
export function wantsStop(core: Core): boolean {
  if (core.change.stopTarget !== core.regency + 1) return false;
  const now = core.monotonicMs;
  // One that is late knows of decisions that it has not seen.
  const lastDecidedAtMs = core.isLate ? now : core.timers.lastDecidedAtMs;
  const { stopWantedAtMs } = core.change;
  return stopWantedAtMs >= lastDecidedAtMs || now - stopWantedAtMs < core.options.resendIntervalMs;
}

/** Sends the own STOP (again). */
export function sendStop(core: Core): void {
  if (core.change.stopTarget !== core.regency + 1 || core.disk.durableSequence < core.change.stopSequence)
    return;
  const { lastDecided: decided, self: member } = core;
  const { stopTarget: regency } = core.change;
  const signature = core.pen.stop(regency, decided);
  const mayNotVote = core.pen.isBurned(core.regency, core.instance.cid);
  core.change.stopSentAtMs = core.monotonicMs;
  core.broadcast({ type: "stop", regency, decided, mayNotVote, signature });
  addStop(core, { member, decided, mayNotVote, signature });
}

export function onStop(core: Core, from: number, message: Extract<Message, { type: "stop" }>): void {
  const { regency, decided, mayNotVote, signature } = message;
  if (regency <= core.regency) {
    if (core.mayAnswer("authority", from)) sendAuthority(core, from);
    return;
  }
  if (regency > core.regency + 1) {
    askAuthority(core, from);
    return;
  }
  const before = core.change.stops.get(from);
  if (before?.decided === decided) {
    addStop(core, { ...before, mayNotVote });
    return;
  }
  if (!core.checker.signedBy(from, stopStatement(core.membership.digest, regency, decided), signature)) {
    core.report("falseSignature", from, "STOP with a bad signature");
    return;
  }
  addStop(core, { member: from, decided, mayNotVote, signature });
}

function addStop(core: Core, stop: Omit<HeardStop, "heardAtMs">): void {
  const { monotonicMs: now, options } = core;
  const { member } = stop;
  core.change.stops.set(member, { ...stop, heardAtMs: now });
  const fresh = [...core.change.stops.values()].filter(
    ({ heardAtMs }) => now - heardAtMs <= STOP_FRESH_RESENDS * options.resendIntervalMs,
  );
  if (member !== core.self && canJudge(core, stop))
    considerJoining(core, member, fresh.filter((each) => canJudge(core, each)).length);
  const stops = quorumOf(fresh, core.quorum);
  if (stops !== undefined) installRegency(core, { regency: core.regency + 1, stops });
}

/**
 * A follower that is far behind and hears too few to know it (lateness.ts) blames each leader. Nobody joins it: its STOP
 * would make no certificate with theirs anyhow.
 */
function canJudge({ leader, lastDecided }: Core, { member, decided }: StopSignature): boolean {
  return member === leader || lastDecided - decided <= STOPS_APART_MAX;
}

/** So many STOPs that make a certificate together, if there are. Members that are far behind come closer before theirs count. */
function quorumOf(stops: readonly StopSignature[], quorum: number): StopSignature[] | undefined {
  const newestFirst = stops.toSorted((a, b) => b.decided - a.decided || a.member - b.member);
  for (let first = 0; first + quorum <= stops.length; first++) {
    const chosen = newestFirst.slice(first, first + quorum);
    if (!areOfOneTime(chosen)) continue;
    return chosen
      .map(({ member, decided, signature }) => ({ member, decided, signature }))
      .sort((a, b) => a.member - b.member);
  }
  return undefined;
}

/** Asks for the next regency, too, where others do. */
function considerJoining(core: Core, member: number, stops: number): void {
  // More than f members: at least one correct one sees a reason. A leader that hands over (it restarted) needs no
  // second accuser.
  if (stops > core.membership.f) join(core, "others ask for it");
  else if (member === core.leader) join(core, "the leader hands over");
  else if (isOverdue(core, 2 * core.options.fastWaitMs) && isHeardAlone(core, member)) {
    join(core, "a restarted member may not vote");
  } else if (isOverdue(core, STUCK_MS * core.timers.timeoutFactor)) {
    join(core, "votes are missing, and another member asks for it");
  }
}

/**
 * A member that has restarted may not vote in the ballot in which it may have voted before (`Core.mayWrite`). Where a faulty
 * one keeps its votes back, too, they are short of a quorum: it asks for the next regency as soon as it sees that.
 */
export function askForUnburned(core: Core): void {
  const { instance, regency } = core;
  if (core.installed.isSyncing || !core.pen.isBurned(regency, instance.cid)) return;
  const isMissedHere =
    instance.writtenIn !== regency &&
    instance.find(regency)?.writes.winner(core.quorum) === undefined &&
    isOverdue(core, 2 * core.options.fastWaitMs);
  if (!isMissedHere && !isMissedBehind(core)) return;
  core.accuse(OWN_VOTE_MISSING);
}

/** Whether a correct member has long been short of the last decision, which is voted on again (vote-again.ts). */
function isMissedBehind(core: Core): boolean {
  const { lastDecided, installed, timers } = core;
  if (!installed.sync?.bindings.has(lastDecided) || lastDecided <= core.history.covered) return false;
  const waitedMs = core.monotonicMs - Math.max(installed.readyAtMs, timers.lastDecidedAtMs);
  // Of one that has not been heard since the restart nothing is known.
  const behind = core.peers.filter(({ decided, heardAtMs }) => heardAtMs > 0 && decided < lastDecided);
  return behind.length > core.membership.f && waitedMs >= STUCK_MS * timers.timeoutFactor;
}

/**
 * Whether the value that is proposed has waited for its decision for so much longer than usual. All correct members are a quorum,
 * so that a faulty one cannot bring that about alone, unless it leads.
 */
function isOverdue(core: Core, byMs: number): boolean {
  const { instance, regency, monotonicMs, watch } = core;
  const value = instance.find(regency)?.proposal?.value;
  // Where the next one is decided, too, no vote is missing: this member trails.
  if (value === undefined || decidedByOthers(core) > instance.cid) return false;
  const sizeBytes = value.bundles.reduce((sum, reference) => sum + reference.sizeBytes, 0);
  return monotonicMs - instance.proposalSeenAtMs >= watch.agreementMs + transferMs(sizeBytes) + byMs;
}

/**
 * Whether to join one member that is not the leader: it says that it has restarted, and its link came up lately. It may lie, and
 * the others cannot tell. So each is heard alone a few times, and then seldom. One that only has trouble with its links asks for
 * another leader, too, and would get one after the other.
 */
function isHeardAlone(core: Core, member: number): boolean {
  const now = core.monotonicMs;
  const { linked, returnedAtMs } = core.peers[member]!;
  if (core.change.stops.get(member)?.mayNotVote !== true) return false;
  if (!linked || returnedAtMs === 0 || now - returnedAtMs >= RESTART_SEEN_MS) return false;
  return now >= (core.change.heardAlone[member]?.untilMs ?? 0);
}

function join(core: Core, reason: string): void {
  const now = core.monotonicMs;
  // Whoever joined first, all note on whose word, or a liar would go on with the next leader and those who did not.
  for (const member of core.change.stops.keys()) {
    if (member === core.self || member === core.leader || !isHeardAlone(core, member)) continue;
    const { untilMs, times } = core.change.heardAlone[member] ?? { untilMs: 0, times: 0 };
    const forgiven = Math.floor((now - untilMs) / HEARD_SELDOM_MS);
    const before = Math.max(0, times - forgiven);
    const pauseMs = before < HEARD_OFTEN_TIMES ? HEARD_OFTEN_MS : HEARD_SELDOM_MS;
    core.change.heardAlone[member] = { untilMs: now + pauseMs, times: before + 1 };
  }
  stop(core, reason);
}
