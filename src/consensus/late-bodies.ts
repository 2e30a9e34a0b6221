/**
 * Origins whose bodies come late. One that gives its bundles to the leader alone, or later to the others, would make every
 * instance wait until they have asked for the bodies; so they ask at once, and the leader then sends them ahead.
 */
import { toByteString } from "../base/bytes.ts";
import {
  BUNDLES_IN_FLIGHT_MAX,
  MAX_BODIES_SIZE_BYTES,
  OPERATION_LOAD_BYTES,
  RATION_BYTES_PER_SECOND,
  VOTE_LANE_SIZE_BYTES,
} from "../base/limits.ts";
import { type Bundle, loadBytesOf } from "./bundle.ts";
import type { Core } from "./core.ts";
import { laneFor, lateMs, transferMs } from "./outbox.ts";
import { Fading, Patience, REQUESTS_HALVE_MS, REQUESTS_MAX } from "./patience.ts";
import type { Peer } from "./peer.ts";
import { UNITS_PER_SECOND, WorkBudget } from "./work-budget.ts";

/** A large bundle that came to the leader is on its way to the others for so long before it hands it on. */
const HAND_ON_AFTER_MS = 100;
const HAND_ON_AGAIN_MS = 500;
/** What is kept of bodies that came ahead: two values full. */
const AHEAD_LOAD_BYTES = 2 * MAX_BODIES_SIZE_BYTES;
/**
 * What a value has of an origin's small bundles that must be handed on: so much for each millisecond that an instance takes, and so
 * much at least. Where more than f lack them the leader is blamed for their way, so it is half of what the slowest link carries.
 */
const AHEAD_FOR_MANY = { bytesPerMs: 512, leastBytes: VOTE_LANE_SIZE_BYTES };
/** Fewer may all lie, to slow a correct origin down: the four bundles that it has under way still fit. */
const AHEAD_FOR_FEW = { bytesPerMs: 2048, leastBytes: 4 * VOTE_LANE_SIZE_BYTES };

/** An empty bundle counts, too. */
function roomFor(bundle: Bundle): number {
  return Math.max(loadBytesOf(bundle), OPERATION_LOAD_BYTES);
}

export class LateBodies {
  /** With each origin, for its bodies. */
  readonly patience: Patience;
  /** By origin and member: how many of the origin's bodies that has asked for. */
  readonly #requests: Fading[][];
  /** By digest, the oldest first. */
  readonly #ahead = new Map<string, Bundle>();
  #aheadBytes = 0;
  /** Bundles that were decided here. */
  orderedCount = 0;
  /** By member: the checks of what it hands on unasked, and how many ordered bundles have made up for those. */
  readonly #aheadChecks: WorkBudget;
  readonly #refundedCounts: number[];

  constructor(n: number) {
    this.patience = new Patience(n);
    this.#aheadChecks = new WorkBudget(n, UNITS_PER_SECOND);
    this.#refundedCounts = new Array(n).fill(0);
    this.#requests = Array.from({ length: n }, () =>
      Array.from({ length: n }, () => new Fading(REQUESTS_HALVE_MS)),
    );
  }

  /**
   * Whether to check one more bundle that this member hands on before a value waits for it; counts it. A correct one hands on what
   * is then ordered, and few others (`spread`). That the origin pays is no bound: a liar among them need not be heard itself.
   */
  mayCheckAhead(member: number, nowMs: number): boolean {
    this.#aheadChecks.refund(member, this.orderedCount - this.#refundedCounts[member]!);
    this.#refundedCounts[member] = this.orderedCount;
    if (!this.#aheadChecks.allows(member, nowMs)) return false;
    this.#aheadChecks.charge(member, 1);
    return true;
  }

  /** Keeps what the leader hands on for its PROPOSE. Beside the pool, for the origin can see to it that that refuses it. */
  keepAhead(bundle: Bundle): void {
    const digestKey = toByteString(bundle.digest);
    if (this.#ahead.has(digestKey)) return;
    this.#ahead.set(digestKey, bundle);
    this.#aheadBytes += roomFor(bundle);
    for (const [key, oldest] of this.#ahead) {
      if (this.#aheadBytes <= AHEAD_LOAD_BYTES) break;
      this.#ahead.delete(key);
      this.#aheadBytes -= roomFor(oldest);
    }
  }

  /** The body with this digest, where a leader has handed it on lately. */
  ahead(digestKey: string): Bundle | undefined {
    return this.#ahead.get(digestKey);
  }

  /** A member had to ask for a body of this origin. */
  noteRequest(origin: number, member: number, nowMs: number): void {
    this.#requests[origin]![member]!.add(1, nowMs);
  }

  /** Members that get this origin's bodies ahead. */
  lackedBy(origin: number, nowMs: number): number[] {
    const members: number[] = [];
    const requests = this.#requests[origin]!;
    for (let member = 0; member < requests.length; member++) {
      if (requests[member]!.at(nowMs) > REQUESTS_MAX) members.push(member);
    }
    return members;
  }
}

/**
 * An incarnation begins with a small bundle. That displaces the older ones at the leader, for which others may wait, so that the
 * leader must be able to propose it at once.
 */
export function isLargeFirst(seq: number, sizeBytes: number): boolean {
  return seq === 1 && sizeBytes > VOTE_LANE_SIZE_BYTES;
}

/** Whether this member says that it holds the bundle. */
function holds({ held }: Peer, { origin, incarnation, seq }: Bundle): boolean {
  const run = held[origin];
  return run !== undefined && run.incarnation === incarnation && run.seq >= seq;
}

/**
 * Members that a large bundle may still have to reach, as the leader can know it: so a follower counts itself only once it has said so.
 * Never the leader, whatever it says: it owes only what it is known to have.
 */
function lacking(core: Core, bundle: Bundle): number[] {
  const members: number[] = [];
  for (const [member, peer] of core.peers.entries()) {
    const hasIt = member === bundle.origin || member === core.leader || holds(peer, bundle);
    if (!hasIt) members.push(member);
  }
  return members;
}

/**
 * Whether the leader may propose a bundle: a large one when a quorum holds it. Else all would wait for it; and where a leader
 * or an origin keeps it back, it would look as if links were slow.
 */
export function isSpread(core: Core, bundle: Bundle): boolean {
  if (bundle.encoded.length <= VOTE_LANE_SIZE_BYTES) return true;
  return core.membership.n - lacking(core, bundle).length >= core.membership.quorum;
}

/**
 * From when a correct leader sees a large bundle spread, by what is said here; undefined before a quorum holds it. Liars beside its
 * origin may say so to followers alone: where that could make the difference, the leader has the time to hand it on. Never are more
 * waited for than the correct members and the leader, or a lying leader could have that time with each bundle.
 */
export function spreadForLeaderAtMs(core: Core, bundle: Bundle): number | undefined {
  const { n, f, quorum } = core.membership;
  const holders = n - lacking(core, bundle).length;
  if (holders < quorum) return undefined;
  if (core.isLeader || holders >= Math.min(quorum + f - 1, n - f + 1)) return core.monotonicMs;
  return core.monotonicMs + 2 * HAND_ON_AGAIN_MS + transferMs(bundle.encoded.length);
}

/**
 * The leader hands on large bundles that wait for others to have them: their origin's links may be slow or broken. To members
 * that it had to help before at once.
 */
export function spread(core: Core): void {
  if (!core.isLeader || core.installed.isSyncing) return;
  const { monotonicMs: now } = core;
  for (let origin = 0; origin < core.membership.n; origin++) {
    const next = core.pool.next(origin);
    // Own ones are sent again anyhow (outbox.ts).
    if (origin === core.self || next === undefined || isSpread(core, next.bundle)) continue;
    const { bundle, arrivedAtMs, handedAtMs } = next;
    const { length } = bundle.encoded;
    const isLate = now - arrivedAtMs >= HAND_ON_AFTER_MS + lateMs(length);
    const known = core.lateBodies.lackedBy(origin, now);
    const members = lacking(core, bundle).filter((member) => isLate || known.includes(member));
    if (members.length === 0 || (handedAtMs > 0 && now - handedAtMs < HAND_ON_AGAIN_MS + transferMs(length)))
      continue;
    // An origin must not use up this member's ration with the others by what is never decided (rations.ts).
    const { handedOnBytes } = core.peers[origin]!;
    if (handedOnBytes.at(now) > RATION_BYTES_PER_SECOND / 2) continue;
    if (!core.validAtOriginsCost(bundle)) {
      if (core.direct.has(bundle)) core.suspect(origin, "bad signature on a bundle");
      continue;
    }
    next.handedAtMs = now;
    handedOnBytes.add(length, now);
    for (const member of members) {
      core.lateBodies.noteRequest(origin, member, now);
      core.send(member, { type: "bundle", bundle: bundle.encoded }, "bulk");
    }
  }
}

/**
 * The leader, before it proposes these bundles: sends them to the members that would have to ask for them. Few go before the PROPOSE
 * in its lane, for the leader answers for the time that it takes.
 */
export function sendAhead(core: Core, bundles: readonly Bundle[]): void {
  const sentBytes: number[] = [];
  for (const bundle of bundles) {
    const { origin, encoded } = bundle;
    if (origin === core.self) continue;
    const members = core.lateBodies.lackedBy(origin, core.monotonicMs);
    if (members.length === 0 || !core.validForLacking(bundle)) continue;
    sentBytes[origin] = (sentBytes[origin] ?? 0) + smallSizeOf(bundle);
    const lane = sentBytes[origin] <= VOTE_LANE_SIZE_BYTES ? laneFor(encoded) : "bulk";
    for (const member of members) {
      if (member !== origin) core.send(member, { type: "bundle", bundle: encoded }, lane);
    }
  }
}

/** A large one counts as nothing: a quorum holds it before it is proposed. */
function smallSizeOf({ encoded }: Bundle): number {
  return encoded.length <= VOTE_LANE_SIZE_BYTES ? encoded.length : 0;
}

/**
 * Gives what says whether the next value may have a bundle. An origin that gives many small ones to the leader alone would else
 * have each instance wait until they are handed on.
 */
export function limitAhead(core: Core): (bundle: Bundle) => boolean {
  const lastSeqs: number[] = [];
  // The first that is asked for is the next of its origin.
  return ({ origin, seq }) =>
    seq <= (lastSeqs[origin] ??= Math.min(seq + BUNDLES_IN_FLIGHT_MAX - 1, lastSeqAhead(core, origin)));
}

function lastSeqAhead(core: Core, origin: number): number {
  const lackers = origin === core.self ? 0 : core.lateBodies.lackedBy(origin, core.monotonicMs).length;
  if (lackers === 0) return Infinity;
  const { bytesPerMs, leastBytes } = lackers > core.membership.f ? AHEAD_FOR_MANY : AHEAD_FOR_FEW;
  let leftBytes = Math.max(leastBytes, bytesPerMs * core.watch.agreementMs);
  for (const { bundle } of core.pool.run(origin)) {
    leftBytes -= smallSizeOf(bundle);
    if (leftBytes < 0) return bundle.seq - 1;
  }
  return Infinity;
}
