/** What the messages of a peer cost it, and whether it is still heard (work-budget.ts). */

import type { Core } from "./core.ts";
import type { SignedStatement } from "./fault.ts";
import type { Message } from "./messages.ts";

const COSTS_NOTHING: ReadonlySet<Message["type"]> = new Set([
  "propose",
  "write",
  "accept",
  "heartbeat",
  "fence",
  "fenceReply",
]);
/**
 * Units for messages that make this member read what it holds, beside those for long answers. A member that the leader leaves
 * out, or an origin, has to ask for parts in every instance.
 */
const ANSWER_UNITS: Partial<Record<Message["type"], number>> = {
  // What is read for it is paid apart (replica/state-server.ts). An old state has a part or two for each key.
  stateRequest: 0.25,
  decisionsRequest: 1,
  acceptRequest: 1,
  // Its certificate has the votes of an old instance unpacked (vote-archive.ts).
  decisions: 0.5,
  bundleRequest: 0.25,
  valueRequest: 0.25,
  // Of a learner: as much as any client may ask of a master in a second, and more.
  request: 0.1,
};
/** Each is looked for, and answered in a message of its own. */
const ASKED_BUNDLE_UNITS = 1 / 16;
/** An answer costs one unit more for so many bytes: a part of a state (256 KiB and a little) is one. */
export const ANSWER_BYTES_PER_UNIT = 300_000;
/** The same of what a correct member needs little of, or can wait for: what is read from the log, or given a second time. */
export const DEAR_BYTES_PER_UNIT: number = 32 * 1024;

/**
 * Whether to look at a message: not when the peer has caused more work than it may. Votes of members that were
 * never caught with a bad signature are always taken, for they cost next to nothing.
 */
export function admits(core: Core, from: number, { type }: Message): boolean {
  if (isAlwaysHeard(core, from, type)) return true;
  const allows = type !== "bundle" || core.originBudget.allows(from, core.monotonicMs);
  if (allows && core.budget.allows(from, core.monotonicMs)) return true;
  overspent(core, from);
  return false;
}

function overspent(core: Core, member: number): void {
  if (core.mayAnswer("overspent", member, 1000)) core.report("overspent", member, "causes too much work");
}

function isAlwaysHeard(core: Core, from: number, type: Message["type"]): boolean {
  // A learner is no peer.
  return COSTS_NOTHING.has(type) && core.peers[from]?.suspect === false;
}

/** Notes what a message that was looked at has cost: signatures checked, and an answer of so many bytes. */
export function chargeMessage(
  core: Core,
  from: number,
  message: Message,
  signatures: number,
  answeredSizeBytes: number,
): void {
  const units = ANSWER_UNITS[message.type];
  const isDear = message.type === "valueRequest";
  const long = answeredSizeBytes / (isDear ? DEAR_BYTES_PER_UNIT : ANSWER_BYTES_PER_UNIT);
  // What is rounded off must not be more than the question costs.
  const answer = units === undefined ? 0 : Math.max(units + Math.floor(long), long);
  // Else it could have as much again of bundles and decisions. Values never wait for that budget.
  if (isDear) core.logBudget.charge(from, long);
  const asked = message.type === "bundleRequest" ? message.digests.length * ASKED_BUNDLE_UNITS : 0;
  if (isAlwaysHeard(core, from, message.type)) core.budget.chargeWithoutDebt(from, signatures);
  else core.budget.charge(from, signatures + answer + asked);
}

/** Looks at a message that was kept for later: its sender pays now, whoever brings that about. */
export function atCostOf(core: Core, from: number, message: Message, look: () => void): void {
  if (core.peers[from]!.suspect && !admits(core, from, message)) return;
  const checkedBefore = core.checkedForSenders;
  look();
  const signatures = core.checkedForSenders - checkedBefore;
  core.checkedForOthers += signatures;
  chargeMessage(core, from, message, signatures, 0);
}

/**
 * Whether its member signed what came over its own link. It pays for the check, whoever's message brings that about; undefined
 * where it has nothing left to pay with.
 */
export function signedAtOwnCost(
  core: Core,
  { member, statement, signature }: SignedStatement,
): boolean | undefined {
  if (!core.budget.allows(member, core.monotonicMs)) {
    overspent(core, member);
    return undefined;
  }
  core.budget.charge(member, 1);
  core.checkedForOthers += 1;
  return core.checker.signedBy(member, statement, signature);
}
