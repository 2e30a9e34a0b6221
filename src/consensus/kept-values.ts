/** Values of the instance in progress and their bodies: what of them is kept. */

import { toByteString } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import { MAX_BODIES_SIZE_BYTES } from "../base/limits.ts";
import { type Bundle, decodeBundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import type { Ballot, KeptValue } from "./instance.ts";
import { isLargeFirst } from "./late-bodies.ts";
import type { InstanceBody } from "./log-records.ts";
import { INCARNATION_AHEAD_MAX_MS } from "./origin-table.ts";
import { laneFor } from "./outbox.ts";
import { decodeValue, type Value, valueDigest } from "./value.ts";

/** To make room in a full pool takes as long as some signature checks, and two small bundles in turn can ask for it each time. */
const SEARCH_UNITS = 8;

/** Keeps a value of the instance in progress; undefined when the bytes are none. */
export function keepEncodedValue(core: Core, encoded: Uint8Array): KeptValue | undefined {
  const value = readIf(decodeValue, encoded);
  return value && keepValue(core, encoded, value);
}

/** Keeps a value of the instance in progress. */
export function keepValue(core: Core, encoded: Uint8Array, value: Value): KeptValue {
  const digest = valueDigest(core.hasher, encoded);
  const digestKey = toByteString(digest);
  const before = core.instance.values.get(digestKey);
  if (before !== undefined) return before;
  const kept: KeptValue = { encoded, value, digest, digestKey, fetchedSizeBytes: 0 };
  core.instance.values.set(digestKey, kept);
  for (const reference of value.bundles) {
    const key = toByteString(reference.digest);
    if (core.instance.bodies.has(key)) continue;
    const pooled = core.pool.get(key) ?? core.lateBodies.ahead(key);
    if (pooled !== undefined) core.instance.bodies.set(key, pooled);
    else core.wanted.getOrInsertComputed(key, () => new Set()).add(kept);
  }
  return kept;
}

/**
 * Whether a bundle's incarnation is near enough to be proposed. The leader goes by its own clock, so a follower leaves a margin: what it
 * could not hand over (leader-holds.ts) would only keep the origin's other bundles out of its pool.
 */
export function isNearEnough({ timeMs, isLeader, options }: Core, { incarnation }: Bundle): boolean {
  return incarnation <= timeMs + INCARNATION_AHEAD_MAX_MS - (isLeader ? 0 : 2 * options.clockBoundMs);
}

/** Keeps a bundle for the values at hand that name it, and for values to come. */
export function keepBundle(core: Core, bundle: Bundle): boolean {
  const isNamed = keepForValues(core, bundle);
  // It is good for the value that names it alone.
  if (!isNearEnough(core, bundle)) return isNamed;
  if (core.peers[bundle.origin]!.isShutOut) return isNamed;
  if (isLargeFirst(bundle.seq, bundle.encoded.length)) return isNamed;
  // Of an earlier life: nobody waits for it, and the outbox does not send it, so that no leader need have it (leader-watch.ts).
  if (bundle.origin === core.self && bundle.incarnation < core.incarnation) return isNamed;
  const { searches } = core.pool;
  const isPooled = core.pool.add(bundle, core.monotonicMs);
  // Anybody can hand on those of a correct origin, and pays for a signature check then.
  if (core.pool.searches > searches && core.direct.has(bundle))
    core.originBudget.charge(bundle.origin, SEARCH_UNITS);
  return isPooled || isNamed;
}

/**
 * Keeps the bundle for the instance in progress, where a value names it that may still be voted for. No correct member
 * votes for one of more bytes, and no leader may fill memory with what none may decide. Each value answers for its own
 * bytes: a faulty member could else name a body first, in a value that is too large, and so keep it from all others.
 */
export function keepForValues(core: Core, bundle: Bundle): boolean {
  const key = toByteString(bundle.digest);
  const values = core.wanted.get(key);
  if (values === undefined) return false;
  const { missingSinceMs } = core.instance;
  const ballot = core.instance.find(core.regency);
  let mayBeVotedFor = false;
  for (const value of values) {
    // What a value of another regency names says nothing of this leader.
    if (value.digestKey === ballot?.proposal?.digestKey) noteLateBody(core, ballot, bundle);
    value.fetchedSizeBytes += bundle.encoded.length;
    if (value.fetchedSizeBytes <= MAX_BODIES_SIZE_BYTES) mayBeVotedFor = true;
  }
  if (missingSinceMs > 0) {
    core.lateBodies.patience.noteWait(bundle.origin, missingSinceMs, core.monotonicMs);
  }
  if (!mayBeVotedFor) return false;
  core.wanted.delete(key);
  core.instance.bodies.set(key, bundle);
  return true;
}

/** A body of the ballot's proposal is here that was not with it: the leader answers for that (leader-watch.ts). */
export function noteLateBody(core: Core, { proposal, bodiesVouchedAtMs }: Ballot, bundle: Bundle): void {
  const { instance } = core;
  // Where others had it before, the leader has given it to them, and it is the link to this member that is slow.
  // Not so for a small one of its own: that goes before the PROPOSE, in the same lane.
  // But a value that came with the others' votes may overtake both.
  const isOwnSmall = bundle.origin === core.leader && laneFor(bundle.encoded) === "vote";
  instance.wasKeptBack ||= isOwnSmall && proposal?.signature !== undefined;
  instance.bodiesHereAtMs = (!instance.wasKeptBack && bodiesVouchedAtMs) || core.monotonicMs;
}

/** Whether a value of the instance in progress is here with all bodies. */
export function holdsValue(core: Core, digestKey: string): boolean {
  const kept = core.instance.values.get(digestKey);
  return kept !== undefined && core.bodiesOf(kept.value) !== undefined;
}

/** Keeps a value of the instance in progress with its bodies, as the own log held them. */
export function restoreBody(core: Core, { value, bundles }: InstanceBody): void {
  keepEncodedValue(core, value);
  for (const encoded of bundles) {
    keepForValues(core, decodeBundle(core.hasher, core.membership.digest, encoded));
  }
}
