/** Which bundles the leader is known to have, so that it owes them (leader-watch.ts). What it lacks it is given from here. */
import { BUNDLES_IN_FLIGHT_MAX, RATION_BYTES_PER_SECOND } from "../base/limits.ts";
import type { Pooled } from "./bundle-pool.ts";
import type { Core } from "./core.ts";
import { isNearEnough } from "./kept-values.ts";
import type { HeldRun } from "./messages.ts";
import { laneFor, transferMs } from "./outbox.ts";
import { Fading } from "./patience.ts";

/** A bundle that came here and not to the leader is on its way there for so long before it is handed over. */
const HAND_OVER_AFTER_MS = 100;
/** Where the leader says that it lacks what it was given or had before, it is given that again after so long. */
const HAND_OVER_AGAIN_MS = 500;
/**
 * An origin has witnesses for so long after its last STOP. Each of its bundles costs them a signature check, and a STOP after one
 * hiccup stays as long as the leader. A leader that waits for the end of it gains what it may hold back once.
 */
const WITNESSED_MS = 20_000;
/** One that trails gets them once its bundles were overdue for so long: a sixth of the last seconds. */
const NEGLECTED_MS = 250;
const NEGLECT_HALVES_MS = 1_000;
/** So much of the time since the last tick counts for that: more is a stall here. */
const TICK_COUNTED_MS = 50;
/** Bytes that one heartbeat of the leader makes this member hand over at most, unless one bundle is larger. */
const HAND_OVER_SIZE_BYTES = 1 << 20;
/**
 * What one counts for at least, for each origin that needs it: all of the liars' are then 256 a second, a quarter of what this
 * member may make the leader check (work-budget.ts). An origin can bring about any number of heartbeats.
 */
const HANDED_OVER_SIZE_MIN_BYTES = 8 << 10;
/** The leader's own bundles are gone through so often at most: it can have thousands wait, and heartbeats are always heard. */
const OWN_HELD_INTERVAL_MS = 10;
/** More than go by while a link is down for as long as it may be: what is handed over then is lost, and owed all the same. */
const UNTOLD_HEARTBEATS = 5;

/** Notes since when the leader has this bundle for certain, and gives that time. A PROPOSE may take `wayMs` more to get here. */
export function noteHas(core: Core, pooled: Pooled, sinceMs: number, wayMs = 0): number {
  pooled.leaderHas = { regency: core.regency, sinceMs, dueAtMs: sinceMs + wayMs };
  return sinceMs;
}

/** Of another origin no more than a correct one has on their way: a liar can make the leader drop hundreds, and they come back slowly. */
function* owed({ pool, leader }: Core, origin: number): Iterable<Pooled> {
  let count = 0;
  for (const pooled of pool.run(origin)) {
    if (origin !== leader && ++count > BUNDLES_IN_FLIGHT_MAX) return;
    yield pooled;
  }
}

/** The leader says how far it holds each origin's bundles. What it lacks, and has been here for a while, it is given. */
export function onLeaderHolds(core: Core, held: readonly HeldRun[]): void {
  if (held.length >= core.membership.n) core.timers.leaderToldAtMs = core.monotonicMs;
  for (const [origin, upTo] of held.entries()) {
    if (origin >= core.membership.n) return;
    if (origin === core.leader && !core.mayAnswer("holds", origin, OWN_HELD_INTERVAL_MS)) continue;
    for (const pooled of owed(core, origin)) {
      const { incarnation, seq } = pooled.bundle;
      if (incarnation !== upTo.incarnation || seq > upTo.seq) break;
      const { regency, sinceMs } = pooled.leaderHas;
      if (regency !== core.regency || sinceMs > core.monotonicMs) noteHas(core, pooled, core.monotonicMs);
    }
    if (origin !== core.self && origin !== core.leader) handOver(core, origin, HAND_OVER_AFTER_MS);
  }
}

/**
 * A leader that does not say what it holds gets large bundles as one that says that it lacks them. Else only their origin would time it,
 * which gives it all the time again after each new connection. Called on ticks.
 */
export function handOverUntold(core: Core): void {
  const { monotonicMs: now, options, timers } = core;
  const untoldMs = now - Math.max(timers.leaderToldAtMs, core.installed.readyAtMs);
  if (untoldMs <= UNTOLD_HEARTBEATS * options.heartbeatIntervalMs) return;
  for (let origin = 0; origin < core.membership.n; origin++) {
    if (origin === core.self || origin === core.leader) continue;
    const next = core.pool.next(origin);
    if (next === undefined || laneFor(next.bundle.encoded) === "vote") continue;
    if (core.mayAnswer("untold", origin, options.heartbeatIntervalMs))
      handOver(core, origin, HAND_OVER_AFTER_MS);
  }
}

/**
 * An origin that trails cannot time the leader, and so never asks for another one that is only slow to it. A leader can keep it so.
 * Called on ticks.
 */
export function noteNeglect(core: Core, sinceTickMs: number): void {
  const { monotonicMs: now, watch } = core;
  if (core.isLeader) return;
  for (let origin = 0; origin < core.membership.n; origin++) {
    if (origin === core.self || origin === core.leader) continue;
    if (core.peers[origin]!.decided >= core.lastDecided - 1) continue;
    const next = core.pool.next(origin);
    if (next === undefined) continue;
    // The instance that was in progress, the PROPOSE, and its own instance.
    const dueMs = 2 * watch.agreementMs + watch.usualMs(now) + transferMs(next.bundle.encoded.length);
    if (now - Math.max(next.arrivedAtMs, core.pace.pausesUntilMs(origin)) <= dueMs) continue;
    const { neglects } = core.change;
    const neglect = neglects.get(origin) ?? { overdueMs: new Fading(NEGLECT_HALVES_MS), witnessedUntilMs: 0 };
    neglects.set(origin, neglect);
    neglect.overdueMs.add(Math.min(sinceTickMs, TICK_COUNTED_MS), now);
    if (neglect.overdueMs.at(now) > NEGLECTED_MS) neglect.witnessedUntilMs = now + WITNESSED_MS;
  }
}

/**
 * An origin that asks for another leader, or is neglected, gets witnesses: its bundles are handed over as they come, so that this
 * member knows how long the leader takes for them.
 */
export function witness(core: Core, origin: number): void {
  if (core.isLeader || origin === core.leader) return;
  const stop = core.change.stops.get(origin);
  const hasAsked = stop !== undefined && core.monotonicMs - stop.heardAtMs <= WITNESSED_MS;
  if (!hasAsked && core.monotonicMs >= (core.change.neglects.get(origin)?.witnessedUntilMs ?? 0)) return;
  if (core.mayAnswer("witness", origin, 10)) handOver(core, origin, 0);
}

/** Whether the leader says that it lacks a bundle that it should have: it was lost, or was a false copy that it dropped. */
function hasLost(core: Core, { bundle, leaderHas, handedAtMs, wasHandedEarly }: Pooled): boolean {
  const held = core.peers[core.leader]!.held[bundle.origin];
  if (held === undefined || (held.incarnation === bundle.incarnation && held.seq >= bundle.seq)) return false;
  // A second copy of what is still on its way would hold up the next ones, and the leader be blamed for that.
  const hasArrived = core.monotonicMs >= leaderHas.sinceMs;
  if (wasHandedEarly && hasArrived && !isLeaderBehind(core, bundle.origin)) return true;
  return core.monotonicMs - Math.max(leaderHas.sinceMs, handedAtMs) > HAND_OVER_AGAIN_MS;
}

/** Whether the leader says that it lacks bundles of this origin that are decided here. Its pool may then refuse the next ones. */
function isLeaderBehind(core: Core, origin: number): boolean {
  const held = core.peers[core.leader]!.held[origin];
  return held !== undefined && core.table.isPast(origin, held.incarnation, held.seq + 1);
}

/**
 * Gives the leader an origin's bundles that it is not known to have and that came here so long ago. What it gets again it
 * owes since the first time, or it could put a request off for ever.
 */
function handOver(core: Core, origin: number, afterMs: number): void {
  let sizeBytes = 0;
  for (const pooled of owed(core, origin)) {
    const { bundle, arrivedAtMs, leaderHas } = pooled;
    const isKnown = leaderHas.regency === core.regency;
    if (isKnown && !hasLost(core, pooled)) continue;
    // This member may have taken it while it led.
    if (!isNearEnough(core, bundle)) return;
    const { length } = bundle.encoded;
    if (core.monotonicMs - arrivedAtMs < afterMs + transferMs(length)) return;
    if (sizeBytes > 0 && sizeBytes + length > HAND_OVER_SIZE_BYTES) return;
    // An origin must not use up this member's ration with the leader (rations.ts).
    const { handedOverBytes } = core.peers[origin]!;
    if (handedOverBytes.at(core.monotonicMs) > RATION_BYTES_PER_SECOND / 2) return;
    // Else the leader would pay, whose heartbeat this is.
    if (!core.validAtOriginsCost(bundle)) {
      if (core.direct.has(bundle)) core.suspect(origin, "bad signature on a bundle");
      return;
    }
    core.send(core.leader, { type: "bundle", bundle: bundle.encoded }, laneFor(bundle.encoded));
    handedOverBytes.add(Math.max(length, handedOverSizeMinBytes(core, origin)), core.monotonicMs);
    sizeBytes += length;
    pooled.handedAtMs = core.monotonicMs;
    pooled.wasHandedEarly = isLeaderBehind(core, origin);
    if (!isKnown) noteHas(core, pooled, core.monotonicMs + transferMs(sizeBytes), core.watch.wayMs);
  }
}

/** An origin that the leader alone ignores shares with nobody, and none with more than there may be liars. */
function handedOverSizeMinBytes({ peers, membership, monotonicMs }: Core, origin: number): number {
  const needy = peers.filter(
    (peer, member) =>
      member === origin || peer.handedOverBytes.at(monotonicMs) > HANDED_OVER_SIZE_MIN_BYTES / 2,
  );
  return Math.min(needy.length, membership.f) * HANDED_OVER_SIZE_MIN_BYTES;
}
