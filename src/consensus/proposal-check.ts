/** Whether a correct leader can have sent a proposal, and whether this member's clock agrees with it. */

import { equalBytes } from "../base/bytes.ts";
import { MAX_BODIES_SIZE_BYTES } from "../base/limits.ts";
import { type Bundle, loadBytesOf } from "./bundle.ts";
import type { Core } from "./core.ts";
import { isOversized } from "./flaws.ts";
import type { KeptValue, Proposal } from "./instance.ts";
import { hasTooManyOfOne } from "./unfit-values.ts";

/**
 * Each value adds a millisecond at least, so that more than 1,000 a second would drive agreed time ahead of the clocks without end.
 * A leader waits once it has gained so much on them, which is more than the time between two ticks.
 */
const LEADER_GAIN_MAX_MS = 50;
/** Voters allow more, for decisions reach them in bursts. */
const VOTER_GAIN_MAX_MS = 250;

/** A value of this time is decided. */
export function spendTime({ timers, monotonicMs: now, timeMs }: Core, timestampMs: number): void {
  if (timestampMs <= timeMs) return;
  timers.timeSpentUntilMs = Math.min(Math.max(timers.timeSpentUntilMs, now), now + VOTER_GAIN_MAX_MS) + 1;
}

/** Whether the leader has to wait for its clock before it proposes. */
export function outrunsClock({ timers, monotonicMs, timeMs, lastTimestampMs }: Core): boolean {
  return lastTimestampMs >= timeMs && timers.timeSpentUntilMs > monotonicMs + LEADER_GAIN_MAX_MS;
}

/** Why a correct leader cannot have sent this proposal, or undefined. */
export function faultOf(core: Core, proposal: Proposal): string | undefined {
  const { value } = proposal;
  if (value === undefined) return "not a value";
  if (value.cid !== core.instance.cid) return "value of another instance";
  if (isOversized(value)) return "of more bytes than a value may have";
  const binding = core.installed.sync?.bindings.get(value.cid);
  if (binding !== undefined) {
    return binding.digestKey === proposal.digestKey ? undefined : "the leader change bound another value";
  }
  if (!equalBytes(value.previousDigest, core.lastDigest)) return "does not follow the decision before";
  if (!core.table.accepts(value.bundles, value.timestampMs))
    return "repeats or leaves out bundles of an origin";
  if (hasTooManyOfOne(value)) return "of more bundles than one origin has on their way";
  return value.timestampMs <= core.lastTimestampMs ? "time does not grow" : undefined;
}

/** Why this member votes for the proposal only where others do, or undefined. */
export function doubtAbout(core: Core, { value, authorityHash }: Proposal): string | undefined {
  // It does not prove a fault: the own certificate of authority may be another valid one.
  if (!equalBytes(authorityHash, core.installed.authorityHash)) return "another certificate of authority";
  if (value === undefined || core.installed.sync?.bindings.has(value.cid)) return undefined;
  const { clockBoundMs } = core.options;
  if (value.timestampMs < core.timeMs - clockBoundMs) return "time is too far behind this member's clock";
  if (value.timestampMs <= core.timeMs + clockBoundMs) return undefined;
  // Where agreed time is ahead of the clocks already, it can only go on from there: by the least step, and no faster than they go.
  const isLeastStep = value.timestampMs === core.lastTimestampMs + 1;
  const isSpent = core.timers.timeSpentUntilMs > core.monotonicMs + VOTER_GAIN_MAX_MS;
  return isLeastStep && !isSpent ? undefined : "time is too far ahead of this member's clock";
}

/**
 * Asks for another leader where nobody else finds the proposal right either. A member whose own clock is wrong would otherwise
 * accuse each leader for each value, and one faulty member could depose them all with it. Called on ticks.
 */
export function accuseDoubtful(core: Core): void {
  const proposal = core.instance.find(core.regency)?.proposal;
  if (proposal?.verdict !== "doubtful") return;
  if (core.monotonicMs - core.instance.proposalSeenAtMs <= core.watch.agreementMs) return;
  const doubt = doubtAbout(core, proposal);
  if (doubt !== undefined) core.accuse(`invalid PROPOSE: ${doubt}`);
}

export function noteTime(core: Core, { value }: Proposal): void {
  if (value === undefined || Math.abs(value.timestampMs - core.timeMs) > core.options.clockBoundMs) return;
  core.timeFoundRight = { timestampMs: value.timestampMs, atMs: core.monotonicMs };
}

/**
 * Whether agreed time would leap ahead, which no votes make right: one master with a wrong clock and a faulty member that votes
 * for it could else end all leases. By how time has gone on here, for it may be this member's clock that is wrong.
 */
export function isLeap(core: Core, { value }: Proposal): boolean {
  const { timeFoundRight: right, monotonicMs, options } = core;
  if (right === undefined || value === undefined || core.installed.sync?.bindings.has(value.cid))
    return false;
  return value.timestampMs > right.timestampMs + (monotonicMs - right.atMs) + 2 * options.clockBoundMs;
}

/** Why the bodies of a value show that no correct leader proposed it, or undefined; all of them may not be here yet. */
export function faultOfBodies(
  { value, fetchedSizeBytes }: KeptValue,
  bodies: readonly Bundle[] | undefined,
): string | undefined {
  let sizeBytes = bodies === undefined ? fetchedSizeBytes : 0;
  let loadBytes = 0;
  for (const [i, body] of bodies?.entries() ?? []) {
    const { origin, incarnation, seq, sizeBytes: named } = value.bundles[i]!;
    if (body.origin !== origin || body.incarnation !== incarnation || body.seq !== seq) {
      return "names a bundle by another origin or seq than its own";
    }
    if (body.encoded.length !== named) return "names a bundle by another size than its own";
    sizeBytes += body.encoded.length;
    loadBytes += loadBytesOf(body);
  }
  if (sizeBytes > MAX_BODIES_SIZE_BYTES) return "of more bytes than a value may have";
  return loadBytes > MAX_BODIES_SIZE_BYTES ? "of more operations than a value may have" : undefined;
}
