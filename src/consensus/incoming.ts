/**
 * What members send for an instance: PROPOSE, WRITE, ACCEPT, DECIDED and bundles. It is recorded here, looked at for lies, and not
 * acted upon: `advance` (agreement.ts) does whatever the state allows then, so that the order of arrival does not matter.
 */

import { equalBytes, toByteString } from "../base/bytes.ts";
import { isAwaited } from "./awaited.ts";
import { type Bundle, decodeBundle } from "./bundle.ts";
import {
  compareWithReport,
  falseProposal,
  twoBundles,
  unsoundProposal,
  type VoteMessage,
} from "./contradictions.ts";
import type { Core } from "./core.ts";
import { atCostOf } from "./costs.ts";
import { compareExecution } from "./dissent.ts";
import { isEndorsed } from "./endorsed.ts";
import { helpLate } from "./fast-path.ts";
import type { Ballot, EarlyMessage } from "./instance.ts";
import { keepBundle, keepEncodedValue, keepForValues } from "./kept-values.ts";
import { noteProposal } from "./leader-watch.ts";
import { noteLateProposal, onValue } from "./left-out.ts";
import type { AcceptSignature, Message } from "./messages.ts";
import { INCARNATION_AHEAD_MAX_MS } from "./origin-table.ts";
import { compareDecided, keepAccept, keepWrite } from "./second-votes.ts";
import { readShown, showOther } from "./shown-votes.ts";
import { HANDING_OVER } from "./turns.ts";
import { valueDigest } from "./value.ts";
import { voteForDecided } from "./vote-again.ts";

/** Instances ahead of the one in progress whose messages are kept. */
const INSTANCES_AHEAD = 8;
/** Messages of one member that are kept for one instance ahead. */
const KEPT_PER_MEMBER_AHEAD = 8;
/**
 * A run of decisions is a round trip old when it comes: who has dropped what was voted meanwhile must ask again, and never votes.
 * So the room for what lies behind a state goes, while none is on its way, to further instances: two votes a member,
 * and the value that comes with them for one that the leader leaves out.
 */
const FURTHER = { instances: 32, keptPerMember: 3, valueSizeBytes: 4096 };
/** Regencies ahead of the own whose votes are kept. */
const REGENCIES_AHEAD = 3;
const NO_HASH = new Uint8Array(32);

type Propose = Extract<Message, { type: "propose" }>;
type Votes = Pick<Ballot, "regency" | "writes" | "logged" | "accepts">;
type InstanceMessage = Extract<Message, { type: "propose" | "write" | "accept" | "decided" | "value" }>;

/**
 * Takes a PROPOSE, WRITE, ACCEPT or DECIDED, or a value that comes with a vote or was asked for.
 *
 * @param isShown whether another member showed this vote, to all
 */
export function onInstanceMessage(core: Core, from: number, message: InstanceMessage, isShown = false): void {
  const { cid } = message;
  // A correct member votes in an instance only when it has decided the one before. Heartbeats alone would tell
  // too late for a member that catches up under load: it would follow at their pace and never vote again.
  const decided = message.type === "decided" ? cid : cid - 1;
  if (decided > core.peers[from]!.decided) core.peers[from]!.decided = decided;
  if (message.type !== "propose" && message.type !== "value") reportExecution(core, from, message);
  if (message.type === "decided" && !core.isLearner) compareDecided(core, from, message);
  if (message.type === "write" || message.type === "accept") compareWithReport(core, from, message);
  // Whatever becomes of it: many are dropped, or never voted on.
  if (message.type === "propose") falseProposal(core, from, message);
  if (cid < core.instance.cid) {
    if (message.type !== "decided" && message.type !== "value") compareLate(core, from, message, isShown);
    if (message.type === "accept" || message.type === "decided") lateAccept(core, from, message);
    if (message.type === "propose") voteForDecided(core, from, message);
    return;
  }
  if (cid > core.instance.cid) {
    const places = placesAhead(core, message, isShown);
    if (places === 0) return;
    let waiting = core.future.get(cid);
    if (waiting === undefined) core.future.set(cid, (waiting = []));
    // Anybody can show a member's vote, and must not fill its places with it.
    if (isShown && waiting.some((kept) => kept.from === from && isSameVote(kept.message, message))) return;
    // Three messages a member and ballot, with room for one leader change: beyond that, resending helps. The
    // bound is each member's own, so that nobody takes the others' places.
    const own = waiting.reduce((count, kept) => (kept.from === from ? count + 1 : count), 0);
    if (own < places) waiting.push({ from, message, atMs: core.monotonicMs });
    return;
  }
  record(core, from, message, isShown);
}

/** Of its member, in an instance ahead, that this message may take one of. */
function placesAhead(core: Core, message: InstanceMessage, isShown: boolean): number {
  if (isNear(core, message.cid)) return KEPT_PER_MEMBER_AHEAD;
  if (isShown || core.stateComing > 0) return 0;
  if ("value" in message && message.value.length > FURTHER.valueSizeBytes) return 0;
  return message.cid - core.instance.cid <= INSTANCES_AHEAD + FURTHER.instances ? FURTHER.keptPerMember : 0;
}

function isSameVote(a: Message, b: InstanceMessage): boolean {
  if ((a.type !== "write" && a.type !== "accept") || (b.type !== "write" && b.type !== "accept"))
    return false;
  return equalBytes(a.signature, b.signature);
}

/** Where a state is on its way, what comes behind it is near, too: it would be missing once the state is here. */
function isNear({ instance, stateComing }: Core, cid: number): boolean {
  return [instance.cid, stateComing].some((from) => cid > from && cid - from <= INSTANCES_AHEAD);
}

/** A state that reaches up to `cid` is on its way, or none any more (0): what came for what lies behind another one is forgotten. */
export function expectState(core: Core, cid: number): void {
  core.stateComing = cid;
  for (const ahead of core.future.keys()) if (!isNear(core, ahead)) core.future.delete(ahead);
}

function record(core: Core, from: number, message: InstanceMessage, isShown: boolean): void {
  if (message.type === "value") {
    onValue(core, from, message.value);
    return;
  }
  if (message.type === "decided") {
    const known = acceptOf(from, message);
    if (core.peers[from]!.suspect && !core.checker.accept({ ...message, regency: 0 }, known)) return;
    core.instance.decided.add(message.digest, known);
    return;
  }
  const { regency } = message;
  if (regency < 1 || regency > core.regency + REGENCIES_AHEAD) return;
  const ballot = core.instance.ballot(regency);
  if (message.type === "propose") {
    // Votes of an older ballot can still decide, and then its value is asked for; its proposal is a WRITE and no more.
    if (regency < core.regency) compareProposal(core, from, message, ballot);
    else recordProposal(core, from, message, ballot);
    return;
  }
  const isChecked = message.type === "accept" && core.peers[from]!.suspect;
  if (isChecked && !core.checker.accept(message, acceptOf(from, message))) return;
  recordVote(core, from, message, ballot, isShown);
}

function recordVote(
  core: Core,
  from: number,
  message: Extract<Message, { type: "write" | "accept" }>,
  ballot: Votes,
  isShown: boolean,
): void {
  const way = isShown ? "shown" : "link";
  const counts =
    message.type === "write"
      ? keepWrite(core, from, message, toByteString(message.digest), ballot, way)
      : keepAccept(core, acceptOf(from, message), message, ballot, way);
  if (counts && !isShown) showOther(core, from, message, ballot);
}

/** A vote for a decided instance is looked at for what it may contradict: one that is shown nearly always comes so late. */
function compareLate(
  core: Core,
  from: number,
  message: Extract<Message, { type: "propose" | "write" | "accept" }>,
  isShown: boolean,
): void {
  if (message.regency < 1) return;
  const ballot = core.archive.open(message.cid, message.regency, isShown ? undefined : from);
  if (ballot === undefined) return;
  if (message.type === "propose") compareProposal(core, from, message, ballot);
  else recordVote(core, from, message, ballot, isShown);
}

/** A PROPOSE that nobody will vote for here: it comes late, or is not the first. */
function compareProposal(core: Core, from: number, message: Propose, ballot: Votes): void {
  if (from !== core.membership.leaderOf(message.regency)) return;
  const digest = valueDigest(core.hasher, message.value);
  recordLeadersWrite(core, from, message, digest, toByteString(digest), ballot);
}

function recordLeadersWrite(
  core: Core,
  leader: number,
  { cid, regency, signature }: Propose,
  digest: Uint8Array,
  digestKey: string,
  ballot: Votes,
): void {
  const write = { type: "write", regency, cid, digest, signature, logged: undefined } as const;
  if (!keepWrite(core, leader, write, digestKey, ballot, "proposal")) return;
  // The others' votes may have been faster.
  for (const vote of ballot.writes.votes) {
    if (vote === undefined || vote.digestKey === digestKey) continue;
    const { member, ...signed } = vote.vote;
    showOther(core, member, { type: "write", regency, cid, digest: vote.digest, ...signed }, ballot);
  }
}

function recordProposal(core: Core, from: number, message: Propose, ballot: Ballot): void {
  if (from !== core.membership.leaderOf(message.regency)) {
    unsoundProposal(core, from, `PROPOSE in regency ${message.regency}, which it does not lead`, message);
    return;
  }
  if (core.peers[from]!.suspect) {
    const write = { member: from, signature: message.signature, logged: undefined };
    const digest = valueDigest(core.hasher, message.value);
    if (!core.checker.write({ ...message, digest }, write)) return;
  }
  if (ballot.proposal !== undefined) {
    const { encoded, signature } = ballot.proposal;
    const isSame = equalBytes(encoded, message.value);
    if (isSame && signature !== undefined && equalBytes(signature, message.signature)) return;
    if (!isSame && signature === undefined)
      unsoundProposal(core, from, "PROPOSE for another value than the one that others voted for", message);
    // Also where the others' votes were faster: it is its WRITE, too.
    compareProposal(core, from, message, ballot);
    if (!isSame && message.regency === core.regency) core.accuse("the leader proposed two values");
    return;
  }
  // One value a ballot is kept: a leader that proposes without end fills nobody's memory.
  const kept = keepEncodedValue(core, message.value);
  const { value: encoded, authorityHash, fast, signature } = message;
  ballot.proposal = {
    encoded,
    digest: kept?.digest ?? NO_HASH,
    digestKey: kept?.digestKey ?? "",
    value: kept?.value,
    authorityHash,
    fast,
    signature,
    verdict: "unchecked",
  };
  if (message.regency === core.regency) {
    noteLateProposal(core, ballot, kept?.digestKey);
    core.instance.proposalSeenAtMs = core.monotonicMs;
  }
  if (kept === undefined) {
    compareProposal(core, from, message, ballot);
    return;
  }
  if (message.regency === core.regency && ballot.vouchedAtMs === 0) noteProposal(core, kept.value);
  recordLeadersWrite(core, from, message, kept.digest, kept.digestKey, ballot);
}

/** Another member shows votes that it got and that are not for the same value. Throws DecodeError. */
export function onShown(core: Core, from: number, message: Extract<Message, { type: "shown" }>): void {
  for (const { member, vote } of readShown(core, from, message.votes)) {
    onInstanceMessage(core, member, vote, true);
  }
}

function acceptOf(
  member: number,
  message: Extract<Message, { type: "accept" | "decided" }>,
): AcceptSignature {
  const { type, signature, executedCid, executionHash } = message;
  return { member, signature, executedCid, executionHash, late: type === "decided" };
}

function lateAccept(
  core: Core,
  from: number,
  message: Extract<Message, { type: "accept" | "decided" }>,
): void {
  const { type, cid, digest } = message;
  const regency = type === "accept" ? message.regency : 0;
  const accept = acceptOf(from, message);
  if (core.peers[from]!.suspect && !core.checker.accept({ cid, digest, regency }, accept)) return;
  core.history.addAccept(cid, digest, accept, regency);
  // An ACCEPT is of a member that has not decided; a DECIDED asks for nothing.
  if (type === "accept") helpLate(core, from, message);
}

function reportExecution(core: Core, from: number, vote: VoteMessage): void {
  const report = vote.type === "write" ? vote.logged : vote;
  if (report === undefined || report.executedCid === 0) return;
  core.application.executionReported(from, report.executedCid, report.executionHash);
  compareExecution(core, from, vote, report);
}

/** Takes a bundle from its origin or forwarded by another member. Returns false when it was refused, or was here before. */
export function onBundle(core: Core, from: number, encoded: Uint8Array): boolean {
  const bundle = decodeBundle(core.hasher, core.membership.digest, encoded);
  if (bundle.origin >= core.membership.n) return false;
  if (core.table.isPast(bundle.origin, bundle.incarnation, bundle.seq)) return false;
  const key = toByteString(bundle.digest);
  const held = core.pool.get(key);
  if (held !== undefined) {
    if (from !== bundle.origin || equalBytes(held.signature, bundle.signature)) return false;
    // One that is not signed would keep the signed one from meeting a rival.
    if (core.validBundle(held)) return false;
    core.suspect(from, "bad signature on a bundle");
  }
  // No correct member may propose it; where one's clock is ahead of this one's, or one does not know yet that its origin is
  // shut out, its value asks for it.
  const isProposable =
    bundle.incarnation <= core.timeMs + INCARNATION_AHEAD_MAX_MS && !core.peers[bundle.origin]!.isShutOut;
  if (!isProposable && !core.wanted.has(key)) return false;
  // The link proves who sent it; the signature counts where another member forwards the body.
  const direct = bundle.origin === from && !core.peers[from]!.suspect;
  if (direct) core.direct.add(bundle);
  // The leader hands bundles on before it proposes them (late-bodies.ts), and voters the leader's own (left-out.ts).
  const isAhead = from !== bundle.origin && (from === core.leader || bundle.origin === core.leader);
  // Those had to come, as has what a value waits for. They are checked once: the pool may refuse a bundle, which could then be
  // sent again and again at its origin's cost, or at that of a second correct member that hands it on.
  const before = core.lateBodies.ahead(key);
  const isUnasked = isAhead && before === undefined && !isAwaited(core, key);
  // Without blame: it may be this member that is behind. It asks for what it turns out to need.
  if (isUnasked && !core.lateBodies.mayCheckAhead(from, core.monotonicMs)) return false;
  const isValid = () => {
    if (before !== undefined)
      return equalBytes(before.signature, bundle.signature) || core.validBundle(bundle);
    return isAhead || isAwaited(core, key) ? core.validAtOriginsCost(bundle) : core.validBundle(bundle);
  };
  if (!direct && !isValid()) {
    // That does not matter for a body that a correct member took from its origin, in the value that names it and no other.
    if (isEndorsed(core, key)) return keepForValues(core, bundle);
    if (bundle.origin === from) core.report("falseSignature", from, "bad signature on a bundle");
    else checkOwnCopy(core, bundle);
    return false;
  }
  if (isAhead) core.lateBodies.keepAhead(bundle);
  const rival = core.pool.rivalOf(bundle);
  const isKept = keepBundle(core, bundle);
  if (rival === undefined) return isKept;
  // This may end the trust in their origin, and then all that was taken unchecked is checked: nothing unchecked may come after that.
  twoBundles(core, rival, bundle);
  const hasGivenWay = core.pool.rivalOf(bundle) === undefined;
  return (hasGivenWay && core.validBundle(bundle) && keepBundle(core, bundle)) || isKept;
}

/**
 * Another member hands on a bundle that its origin did not sign. If that member is correct, the origin sends bundles
 * unsigned, and perhaps each member another one: what came here is checked before it is proposed.
 */
function checkOwnCopy(core: Core, handedOn: Bundle): void {
  const own = core.pool.rivalOf(handedOn);
  if (own !== undefined && !core.validBundle(own)) core.suspect(own.origin, "bad signature on a bundle");
}

/**
 * This member learns that the origin of a bundle did not sign it. Where it has proposed that as leader, the others may
 * never take it, and there is but one PROPOSE a ballot: it hands over at once, before anybody's time runs out.
 */
export function onUnsigned(core: Core, bundle: Bundle): void {
  if (!core.peers[bundle.origin]!.suspect) core.suspect(bundle.origin, "bad signature on a bundle");
  const ballot = core.instance.find(core.regency);
  if (!core.isLeader || ballot?.proposal === undefined || ballot.writes.winner(core.quorum)) return;
  // All take the bodies of a bound value by their digests, and the next leader would have to propose it again.
  if (core.installed.sync?.bindings.has(core.instance.cid)) return;
  const { value } = ballot.proposal;
  if (value?.bundles.some(({ digest }) => equalBytes(digest, bundle.digest))) {
    core.accuse(HANDING_OVER.deceived);
  }
}

/** Notes when ACCEPTs of more than f members had come: a correct one had seen a quorum vote for the leader's value by then. */
function noteAccepted(core: Core, early: readonly EarlyMessage[]): void {
  const members = new Set<number>();
  for (const { from, message, atMs } of early) {
    if (message.type !== "accept" || message.regency !== core.regency) continue;
    if (members.add(from).size <= core.membership.f) continue;
    core.instance.ballot(core.regency).acceptedEarlyAtMs = atMs;
    return;
  }
}

/** Takes the messages that came for the instance in progress while it lay ahead. */
export function replayFuture(core: Core): void {
  if (core.future.size === 0) return;
  const { cid } = core.instance;
  for (const past of core.future.keys()) if (past < cid) core.future.delete(past);
  const waiting = core.future.get(cid);
  if (waiting === undefined) return;
  core.future.delete(cid);
  noteAccepted(core, waiting);
  for (const { from, message } of waiting)
    atCostOf(core, from, message, () => record(core, from, message as InstanceMessage, false));
}
