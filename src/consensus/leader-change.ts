/**
 * The synchronisation phase of Mod-SMaRt: STOPDATA and SYNC (docs/protocol.md, "Leader change"). How it comes to one is in
 * stops.ts.
 */
import { equalBytes } from "../base/bytes.ts";
import { DecodeError, readIf } from "../base/codec.ts";
import { STOP_DATA_SIZE_BYTES, SYNC_AMONG_VOTES_SIZE_BYTES } from "../base/limits.ts";
import { hasVoteFor, settledBy } from "./bindings.ts";
import type { CheckedCollect } from "./change.ts";
import { compareReports, compareWithVotes, falseReport, isFirstSync, unsoundSync } from "./contradictions.ts";
import type { Core } from "./core.ts";
import { falsePartOf, nameOfPart } from "./flaws.ts";
import { holdsValue } from "./kept-values.ts";
import {
  type AuthorityCertificate,
  type Collect,
  decodeStopDataBody,
  encodeMessage,
  encodeStopDataBody,
  encodeSyncContent,
  type Message,
  type StopDataBody,
  type SyncBody,
} from "./messages.ts";
import { withoutLostValues } from "./selection.ts";
import { showUnvoted } from "./shown-votes.ts";
import { stopDataStatement } from "./statements.ts";
import { composeStopData } from "./stop-data.ts";
import { beginTurn, endTurn, isMoving } from "./turns.ts";

/** The search for a member's newest votes takes about as long as so many signature checks, where it has not voted lately. */
const STRAY_REPORT_UNITS = 64;

/** Shows a member in an earlier regency why that is over. */
export function sendAuthority(core: Core, to: number): void {
  if (core.installed.authority !== undefined)
    core.send(to, { type: "authority", authority: core.installed.authority });
}

/** Asks a member that seems to be in a later regency for its certificate. */
export function askAuthority(core: Core, from: number): void {
  if (core.mayAnswer("askAuthority", from)) askNext(core, from);
}

/** Asks for what comes next in a leader change: a later regency, or else the SYNC of this one. */
export function askNext(core: Core, from: number): void {
  core.send(from, { type: "authorityRequest", regency: core.regency });
}

export function onAuthorityRequest(
  core: Core,
  from: number,
  message: Extract<Message, { type: "authorityRequest" }>,
): void {
  if (message.regency < core.regency) {
    if (core.mayAnswer("authority", from)) sendAuthority(core, from);
  } else if (
    message.regency === core.regency &&
    core.installed.sync !== undefined &&
    core.mayAnswer("sync", from)
  ) {
    core.sendBytes(from, core.installed.sync.message, syncLane(core.installed.sync.message));
  }
}

export function onAuthority(core: Core, from: number, authority: AuthorityCertificate): void {
  if (authority.regency <= core.regency) return;
  if (!core.checker.authority(authority)) {
    core.report("unsound", from, "certificate of authority that is none");
    return;
  }
  installRegency(core, authority);
  // Where this member comes late the others have had the SYNC long ago.
  askNext(core, from);
}

// ---- installing a regency

/** Enters a regency on its (checked) certificate of authority. */
export function installRegency(core: Core, authority: AuthorityCertificate): void {
  // Else a liar could name another one that comes many turns later, and all would have patience with that for a minute.
  const keepsTimeouts = core.installed.hasDecided || isMoving(core) || endsEarly(core);
  showUnvoted(core);
  endTurn(core, authority.regency);
  setRegency(core, authority);
  core.timers.timeoutFactor = keepsTimeouts
    ? core.timers.timeoutFactor
    : Math.min(core.timers.timeoutFactor * 2, core.options.timeoutFactorMax);
  core.timers.leaderHeardAtMs = core.monotonicMs;
  core.instance.awaitNewLeader();
  // A PROPOSE that came before its regency is timed from here: its leader could else keep the bodies back without blame.
  if (core.instance.find(core.regency)?.proposal !== undefined)
    core.instance.proposalSeenAtMs = core.monotonicMs;
  core.promises.regencySequence = core.disk.append({ type: "regency", authority }, true);
  core.effects.push({
    type: "trace",
    event: { kind: "regency", regency: core.regency, leader: core.leader },
  });
  // Everyone else can enter on the same certificate.
  core.broadcast({ type: "authority", authority });
  reportStopData(core);
  beginTurn(core);
}

/**
 * Whether the regency ends before its shortest timeout: then none was too short. A liar can have each correct leader hand over at
 * once (`onUnsigned`), and would have the longest timeouts in its own turn.
 */
function endsEarly({ installed, options, timers, monotonicMs }: Core): boolean {
  return monotonicMs - installed.installedAtMs < options.leaderUnlinkedTimeoutMs * timers.timeoutFactor;
}

/** The part that recovery repeats from the log. */
export function setRegency(core: Core, authority: AuthorityCertificate): void {
  core.installed.install(authority, core.monotonicMs);
  core.change.clear();
  // The own votes of the regency before are of no use any more; ACCEPT still may complete a decision.
  delete core.ownVotes.again;
  delete core.ownVotes.propose;
  delete core.ownVotes.write;
}

function reportStopData(core: Core): void {
  // A member on probation may have forgotten an ACCEPT: its report would hide it, and convict it.
  if (core.promises.probation !== undefined) return;
  const report = composeStopData(core);
  // Only damaged memory, or more than f that sign wrongly, bring that about. Nobody would take it, and it would convict.
  const part = falsePartOf(report, core.checker);
  if (part !== undefined) {
    core.effects.push({
      type: "trace",
      event: { kind: "refused", what: `a STOPDATA with ${nameOfPart(part)}` },
    });
    return;
  }
  const body = encodeStopDataBody(report);
  const { regency } = core;
  const signature = core.pen.stopData(regency, body);
  if (signature === undefined) return;
  const sequence = core.disk.append({ type: "stopData", regency, body, signature }, true);
  core.change.ownStopData = { regency, body, signature, sequence };
  // On disk before it leaves: what it says nothing of can never be claimed later.
  core.disk.whenDurable(sequence, () => sendStopData(core));
}

/** Sends the own STOPDATA to the leader of the regency (again). */
export function sendStopData(core: Core): void {
  const own = core.change.ownStopData;
  // Nor while it does not know whether that is all that it has promised.
  if (own === undefined || own.regency !== core.regency || core.promises.probation !== undefined) return;
  if (core.disk.durableSequence < Math.max(core.promises.regencySequence, own.sequence)) return;
  const { body, signature } = own;
  if (!core.isLeader) {
    core.send(core.leader, { type: "stopData", body, signature });
    return;
  }
  core.change.collects.set(core.self, {
    collect: { member: core.self, body, signature },
    report: decodeStopDataBody(body),
  });
  trySync(core);
}

// ---- collecting and synchronising

export function onStopData(core: Core, from: number, message: Extract<Message, { type: "stopData" }>): void {
  let regency: number;
  try {
    regency = decodeStopDataBody(message.body).regency;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    core.report("malformed", from, "STOPDATA that is none");
    return;
  }
  if (regency > core.regency) askAuthority(core, from);
  const collect = { member: from, body: message.body, signature: message.signature };
  // One that comes in another regency, or not to its leader, is of no use, and may be a lie all the same.
  const isStray = regency !== core.regency || !core.isLeader;
  const peer = core.peers[from]!;
  // A correct member repeats its report until it has a SYNC, and a link that was stalled brings all those copies at once.
  if (isStray && peer.strayReport !== undefined && equalBytes(peer.strayReport, message.body)) return;
  const before = isStray ? undefined : core.change.collects.get(from);
  if (before !== undefined) {
    compareReports(core, regency, before.collect, collect);
    return;
  }
  if (!isSigned(core, collect)) {
    core.report("falseSignature", from, "STOPDATA with a bad signature");
    return;
  }
  const report = checkCollect(core, collect, regency);
  if (report === undefined) return;
  compareWithVotes(core, collect, report);
  if (isStray) {
    // Only the last one is kept, so that two may come in turn again and again.
    peer.strayReport = message.body;
    core.budget.charge(from, STRAY_REPORT_UNITS);
    return;
  }
  core.change.collects.set(from, { collect, report });
  // Also where it comes too late for the SYNC: perhaps nobody else that is correct can prove this decision.
  if (report.decided !== undefined) core.learnDecision(report.decided);
  trySync(core);
}

function isSigned({ checker, membership }: Core, { member, body, signature }: Collect): boolean {
  return checker.signedBy(member, stopDataStatement(membership.digest, body), signature);
}

/** The report inside a signed collect, or undefined when a correct member cannot have made it. */
function checkCollect(core: Core, collect: Collect, regency: number): StopDataBody | undefined {
  const body = readIf(decodeStopDataBody, collect.body);
  if (body === undefined) return undefined;
  // Bound to this regency: a report of another one says nothing about this one (W2).
  if (body.regency !== regency) return undefined;
  const part = falsePartOf(body, core.checker);
  if (part === undefined) return body;
  falseReport(core, collect, part);
  return undefined;
}

/** The leader: as soon as the reports at hand settle every open instance, tells everyone. */
function trySync(core: Core): void {
  if (!core.installed.isSyncing || core.change.collects.size < core.membership.quorum) return;
  // Else it could crash, know nothing of this regency, and make another SYNC in it. The own STOPDATA is there after that.
  if (core.promises.regencySequence > core.disk.durableSequence) return;
  // A leader that restarted in this regency may have sent a SYNC already; it hands over instead.
  if (core.pen.isBurned(core.regency) || core.onProbation) return;
  const used =
    chooseCollects(core, false) ?? (core.change.isOverdue ? chooseCollects(core, true) : undefined);
  if (used === undefined) return;
  const reports = used.map(({ report }) => report);
  const content = { authority: core.installed.authority!, collects: used.map(({ collect }) => collect) };
  const signature = core.pen.sync(core.regency, core.hasher.hash(encodeSyncContent(content)));
  if (signature === undefined) return;
  const sync: SyncBody = { ...content, signature };
  const message = encodeMessage({ type: "sync", sync });
  core.broadcastBytes(message, syncLane(message));
  acceptSync(core, sync, reports, message);
}

/** The leader goes on with its SYNC when something has come that it lacked for it, or half of its time is over. */
export function resumeSync(core: Core): void {
  if (core.change.sought.length === 0) return;
  const waitedMs = core.monotonicMs - core.installed.installedAtMs;
  if (!core.change.isOverdue && 2 * waitedMs > core.options.syncTimeoutMs * core.timers.timeoutFactor) {
    core.change.isOverdue = true;
    trySync(core);
  } else if (core.change.sought.some((value) => isAtHand(core, value))) trySync(core);
  // A value of an instance to come is asked for once this member is there.
  else if (core.change.sought.some(({ cid }) => cid === core.instance.cid)) core.noteMissing();
}

/**
 * Those of the collects that settle every open instance for values that can be had, or undefined.
 *
 * @param trustsAhead whether a value counts as such that cannot be asked for until this SYNC has had the instance before it decided.
 * If it is lost that costs this leader its place, but the next one begins in its instance.
 */
function chooseCollects(core: Core, trustsAhead: boolean): readonly CheckedCollect[] | undefined {
  const { quorum, f } = core.membership;
  const all = [...core.change.collects.values()].sort((a, b) => a.collect.member - b.collect.member);
  const sought: BoundValue[] = [];
  const canBeHad = (value: BoundValue) =>
    // One of more than f members that vouched for it is correct, and has it on disk.
    all.filter(({ report }) => names(report, value)).length > f || isAtHand(core, value);
  const used = withoutLostValues(
    all,
    quorum,
    (collects) => {
      const derived = settledBy(
        core.membership,
        collects.map(({ report }) => report),
      );
      if (derived === undefined) return undefined;
      const bound = [...derived.bindings].map(([cid, { digestKey }]) => ({ cid, digestKey }));
      const isTrusted = ({ cid }: BoundValue) =>
        trustsAhead && cid > core.instance.cid && derived.bindings.has(cid - 1);
      const lost = bound.filter((value) => !canBeHad(value) && !isTrusted(value));
      for (const value of lost) sought.push(value);
      return lost;
    },
    // So few logged WRITEs bind nothing. One may be of a correct member that alone has come to that instance.
    ({ report }, value) => hasVoteFor(report.claims, value),
  );
  if (used !== undefined) core.change.sought = [];
  else if (!trustsAhead) core.change.sought = sought;
  return used;
}

interface BoundValue {
  readonly cid: number;
  readonly digestKey: string;
}

function names({ claims, logged }: StopDataBody, value: BoundValue): boolean {
  return hasVoteFor(claims, value) || hasVoteFor(logged, value);
}

/** Whether this member can hand out the value that reports bind in an instance. */
function isAtHand(core: Core, { cid, digestKey }: BoundValue): boolean {
  // What reports bind in a decided instance is what was decided. To those ahead this member must come first.
  return cid <= core.lastDecided || (cid === core.instance.cid && holdsValue(core, digestKey));
}

/** In a large cluster with much to report a SYNC fits no message among the votes. */
function syncLane(message: Uint8Array): "vote" | "bulk" {
  return message.length <= SYNC_AMONG_VOTES_SIZE_BYTES ? "vote" : "bulk";
}

export function onSync(core: Core, from: number, sync: SyncBody): void {
  const { regency } = sync.authority;
  const checkedBefore = core.checkedForSenders;
  // Regency 0 has no leader.
  if (regency < 1 || !isFirstSync(core, from, sync)) return;
  const message = encodeMessage({ type: "sync", sync });
  judgeSync(core, sync, message);
  // A leader can sign for any number of turns: only its last and its next one are worth anything to the others.
  if (Math.abs(regency - core.regency) >= core.membership.n) return;
  // Nor is one of a turn that never came, or megabytes that no reports can have: who passes them on pays with its ration.
  const fits =
    sync.collects.length <= core.membership.n &&
    sync.collects.every(({ body }) => body.length <= STOP_DATA_SIZE_BYTES);
  if (!fits || !core.checker.authority(sync.authority)) return;
  // One is judged in a regency, and what it costs is up to its leader and those who reported: liars could use up a correct
  // sender's budget.
  core.budget.refund(from, core.checkedForSenders - checkedBefore);
  passOn(core, regency, message);
}

/** Takes a signed SYNC if it is sound and comes in time. */
function judgeSync(core: Core, sync: SyncBody, message: Uint8Array): void {
  const { regency } = sync.authority;
  if (core.regency > regency || (regency === core.regency && !core.installed.isSyncing)) return;
  if (!core.checker.authority(sync.authority)) {
    unsoundSync(core, "SYNC without authority", sync);
    return;
  }
  if (regency > core.regency) installRegency(core, sync.authority);
  const members = new Set(sync.collects.map((collect) => collect.member));
  const sound = members.size === sync.collects.length && members.size >= core.membership.quorum;
  // Else one long report, repeated, would have thousands of signatures checked in one step.
  const reports = (sound ? sync.collects : []).map((collect) =>
    isSigned(core, collect) ? checkCollect(core, collect, regency) : undefined,
  );
  if (!sound || reports.includes(undefined)) {
    unsoundSync(core, "SYNC that no correct leader sends", sync);
    core.accuse("unsound SYNC");
    return;
  }
  for (const [i, collect] of sync.collects.entries()) compareWithVotes(core, collect, reports[i]!);
  acceptSync(core, sync, reports as StopDataBody[], message);
}

/** To the next f followers, sound or not: where the leader lies, a correct one is among them, so that two SYNCs meet. */
function passOn(core: Core, regency: number, sync: Uint8Array): void {
  const { n, f } = core.membership;
  const leader = core.membership.leaderOf(regency);
  const others = Array.from({ length: n - 1 }, (_, i) => (core.self + 1 + i) % n);
  for (const to of others.filter((member) => member !== leader).slice(0, f)) core.sendBytes(to, sync, "bulk");
}

function acceptSync(core: Core, sync: SyncBody, reports: readonly StopDataBody[], message: Uint8Array): void {
  const derived = settledBy(core.membership, reports);
  if (derived === undefined) {
    unsoundSync(core, "SYNC that leaves an instance open", sync);
    core.accuse("SYNC leaves an instance open");
    return;
  }
  const { highest, bindings } = derived;
  if (highest !== undefined) core.learnDecision(highest);
  if (highest !== undefined && highest.cid > core.lastDecided) core.change.lacked = highest;
  const lastBound = Math.max(0, ...bindings.keys());
  const holders = new Map<number, number[]>();
  for (const [cid, { digestKey }] of bindings) {
    const naming = sync.collects.filter((_, i) => names(reports[i]!, { cid, digestKey }));
    holders.set(
      cid,
      naming.slice(0, core.membership.f + 1).map(({ member }) => member),
    );
  }
  core.installed.synchronise(sync.authority, { message, bindings, holders, lastBound }, core.monotonicMs);
  core.timers.leaderHeardAtMs = core.monotonicMs;
}
