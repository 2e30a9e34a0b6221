/**
 * What one seed means: size of the cluster, kinds and weights of faults, workload, times. Swarm testing: each
 * feature is often switched off completely, and the weights of the rest differ wildly, so that runs differ in
 * kind and not only in detail.
 */
import { Prng } from "../../src/base/prng.ts";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { type ConsensusOptions, DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import { type Focus, focusOf } from "../mutants/catalogue.ts";
import { AMBUSHES, type AmbushKind } from "./ambush.ts";
import { BEHAVIOURS, type BehaviourName } from "./byzantine/catalogue.ts";
import type { ClockOptions } from "./clock.ts";
import { drawConsensus } from "./consensus-options.ts";
import { type DiskDamage, type DiskOptions, drawDisk } from "./disk.ts";
import { logarithmic } from "./logarithmic.ts";
import type { LossOptions } from "./losses.ts";
import { CALM_NETWORK, type NetworkOptions } from "./network.ts";
import type { SiegePlan } from "./occasions.ts";
import { drawScheme, type SchemeName } from "./schemes/catalogue.ts";
import type { TwinRounds } from "./twins.ts";

export const REQUEST_KINDS = [
  "put",
  "compareAndPut",
  "deleteOne",
  "deleteRange",
  "readOne",
  "readAll",
  "readPast",
  "readLocal",
  "leaseGrant",
  "leasedPut",
  "leaseKeepAlive",
  "leaseRevoke",
  "compact",
  "noop",
] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** As on a real master. */
export const DEFAULT_TIMEOUT_MS = 7_000;

export interface WorkloadOptions {
  readonly clientsPerMember: number;
  /** The only member that has clients; left out, all have. */
  readonly onlyAt?: number;
  /** Clients that send each request to all members (broadcaster.ts). */
  readonly broadcasters: number;
  /** Mean pause of a client between an answer and its next request. */
  readonly thinkMeanMs: number;
  /** Keys that all clients fight over. */
  readonly keys: number;
  readonly valueSizeBytesMax: number;
  /** After this long a client gives up on an answer and goes on. */
  readonly patienceMs: number;
  /** A member's time for a write while there are faults (`requestTimeoutMs` of a master's configuration). */
  readonly timeoutMs: number;
  readonly weights: Readonly<Record<RequestKind, number>>;
  readonly leaseTtlSecondsMax: number;
  /** Whether clients try ways round rules: puts in nested transactions, objects of other names, leases of others. */
  readonly triesRules?: true;
}

/** Mean times between two faults of a kind, over the cluster; 0 switches the kind off. */
export interface FaultOptions {
  readonly crashMeanMs: number;
  /** Mean time that a crashed member stays down. */
  readonly downMeanMs: number;
  readonly crashAllMeanMs: number;
  readonly partitionMeanMs: number;
  readonly partitionLengthMeanMs: number;
  readonly oneWayCutMeanMs: number;
  readonly pauseMeanMs: number;
  readonly pauseLengthMeanMs: number;
  readonly slowMemberMeanMs: number;
  /** Follows the leader with crashes and pauses instead of hitting anyone. */
  readonly aimAtLeader: boolean;
  /** The leader is asked to hand over to another one, as by etcd's MoveLeader. */
  readonly moveMeanMs?: number;
  readonly ambushMeanMs: number;
  readonly ambushes: readonly AmbushKind[];
  /** A correct member, again and again the same, is away for this long, and the others go on; 0: none is. */
  readonly absenceMs: number;
  /** Disks are lost in turn. */
  readonly losses?: LossOptions;
}

/** A member that is faulty beyond crashes; at most f in a run. */
export type FaultyMember =
  | {
      readonly member: number;
      readonly kind: "byzantine";
      readonly behaviours: readonly BehaviourName[];
      /** How often it misbehaves where it could, 0 to 1. */
      readonly zeal: number;
    }
  | { readonly member: number; readonly kind: "disk"; readonly damage: DiskDamage }
  /** Its disk changes what it holds (rot.ts). */
  | { readonly member: number; readonly kind: "rot" }
  | { readonly member: number; readonly kind: "clock"; readonly offsetMs: number };

export interface SimulationOptions {
  readonly seed: number;
  readonly n: number;
  readonly faulty: readonly FaultyMember[];
  readonly safetyMs: number;
  /** What all Byzantine members do together, and from when on. */
  readonly scheme?: { readonly name: SchemeName; readonly fromMs: number; readonly filledKeys: number };
  /** From when on the Byzantine members rush, where they have no scheme. */
  readonly rushFromMs?: number;
  /** Members change: one change in so much time, and so many masters that may come. */
  readonly views?: { readonly meanMs: number; readonly spares: number };
  /** Whether rules say who may change what (parties.ts). */
  readonly rules?: true;
  readonly firstExecutionRules?: number;
  /** Two processes of each liar, and who is in touch with which. */
  readonly twins?: TwinRounds;
  /** When clients are watched for their pace, and how much of it they may lose. Nobody lies before the attack. */
  readonly pace?: SiegePlan;
  /** Time within which a healed cluster has to answer everything. */
  readonly livenessMs: number;
  /** Correct members that stay dead in the liveness phase (faulty ones and these are at most f). */
  readonly leftDead: readonly number[];
  readonly tickMs: number;
  readonly workDelayMeanMs: number;
  readonly network: NetworkOptions;
  readonly disk: DiskOptions;
  readonly clock: ClockOptions;
  readonly workload: WorkloadOptions;
  readonly faults: FaultOptions;
  readonly consensus: ConsensusOptions;
}

export interface OptionLimits {
  /** Seeds are the numbers of scenarios with twins (twins.ts), in a cluster of this size. */
  readonly twins?: number | undefined;
  /** Members change in every seed. */
  readonly views?: boolean;
  readonly rules?: boolean;
  /** Disks are lost in turn in every seed. */
  readonly losses?: boolean;
  /** Every seed has f liars that follow a scheme; with views they only rush. */
  readonly schemes?: boolean;
  readonly byzantine: "on" | "off" | "mixed";
  /** The planted bug that the seeds are to find, or "": they look where it hurts. */
  readonly mutant: string;
}

/**
 * Part of the seeds in which a member finds, each time that it comes back, that the others' logs do not reach back to
 * where it was: chance alone makes that, and with it state transfer, rare.
 */
const TRANSFER_SHARE = 0.15;
/** What is told to members that come back. */
const TRANSFER_LIES = [
  "forgedCheckpoint",
  "falseChunks",
  "falseDecisionClaim",
  "shortCertificate",
  "corruptBodies",
  "wrongAnswers",
] as const satisfies readonly BehaviourName[];

/** A mean that is 0 (off) in about a part `off` of the seeds, else between the bounds on a logarithmic scale. */
function meanOrOff(prng: Prng, off: number, low: number, high: number): number {
  const mean = logarithmic(prng, low, high);
  return prng.chance(off) ? 0 : mean;
}

/** The options that a seed stands for. */
export function optionsOfSeed(seed: number, limits: OptionLimits): SimulationOptions {
  const prng = new Prng(seed);
  // An own stream for each part: a change to one part leaves the others of old seeds as they were.
  const [shape, faulty, network, disk, clock, workload, faults, consensus, schemes, broadcasts] = Array.from(
    { length: 10 },
    () => prng.fork(),
  ) as [Prng, Prng, Prng, Prng, Prng, Prng, Prng, Prng, Prng, Prng];
  const focus = focusOf(limits.mutant);
  const n = drawSize(shape, focus, limits);
  const transfer = focus === undefined ? shape.chance(TRANSFER_SHARE) : focus.transfer === true;
  const faultyMembers = withOlderDisk(prng.fork(), drawFaulty(faulty, n, seed, limits, focus, transfer));
  const members = Array.from({ length: n }, (_, member) => member);
  const correct = members.filter((member) => !faultyMembers.some((f) => f.member === member));
  const spare = faultsTolerated(n) - faultyMembers.length;
  const leftDead =
    spare > 0 && focus === undefined && shape.chance(0.4) ? shuffled(shape, correct).slice(0, spare) : [];
  // Batch times are believed within this bound: the tighter it is, the earlier an early expiry shows.
  const clockBoundMs = clock.pick([400, 1_500, DEFAULT_OPTIONS.clockBoundMs]);
  const safetyMs = drawSafetyMs(shape, focus, transfer);
  const byzantine = faultyMembers.some(({ kind }) => kind === "byzantine");
  const scheme = byzantine && focus === undefined ? drawScheme(schemes, safetyMs, limits.schemes) : {};
  return {
    seed,
    n,
    faulty: faultyMembers,
    ...scheme,
    safetyMs,
    livenessMs: 120_000,
    leftDead,
    tickMs: shape.pick([5, 10, 20, 20, 20, 20]),
    workDelayMeanMs: shape.pick([0.02, 0.1, 1]),
    network: drawNetwork(network),
    disk: drawDisk(disk),
    clock: drawClock(clock, clockBoundMs),
    workload: {
      ...drawWorkload(workload, n, focus),
      broadcasters: drawBroadcasters(broadcasts, focus),
    },
    faults: drawFaults(faults, focus, transfer),
    consensus: { ...drawConsensus(consensus, focus, transfer), clockBoundMs },
  };
}

/** Now and then the last of several liars is none: an older copy of its disk is put back while the others lie. */
function withOlderDisk(prng: Prng, faulty: FaultyMember[]): FaultyMember[] {
  const last = faulty.at(-1);
  if (faulty.length < 2 || last?.kind !== "byzantine" || !prng.chance(0.4)) return faulty;
  return faulty.with(-1, { member: last.member, kind: "disk", damage: "older" });
}

function drawSafetyMs(prng: Prng, focus: Focus | undefined, transfer: boolean): number {
  if (focus !== undefined) return Math.round(logarithmic(prng, 4_000, 9_000));
  return Math.round(logarithmic(prng, transfer ? 2_500 : 1_500, transfer ? 5_000 : 7_000));
}

function drawSize(prng: Prng, focus: Focus | undefined, { losses }: OptionLimits): number {
  // A liar beside a lost disk takes seven.
  const n = prng.between(losses ? 600 : 0, 999);
  if (focus !== undefined || n < 800) return focus?.members ?? 4;
  return n < 870 ? 5 : n < 920 ? 6 : n < 985 ? 7 : 10;
}

function shuffled<T>(prng: Prng, items: readonly T[]): T[] {
  const mixed = [...items];
  for (let i = mixed.length - 1; i > 0; i--) {
    const j = prng.below(i + 1);
    const held = mixed[i]!;
    mixed[i] = mixed[j]!;
    mixed[j] = held;
  }
  return mixed;
}

function drawFaulty(
  prng: Prng,
  n: number,
  seed: number,
  limits: OptionLimits,
  focus: Focus | undefined,
  transfer: boolean,
): FaultyMember[] {
  const f = faultsTolerated(n);
  const order = shuffled(
    prng,
    Array.from({ length: n }, (_, member) => member),
  );
  // The first leader is the most rewarding one to corrupt.
  if (prng.chance(0.4)) order.unshift(...order.splice(order.indexOf(0), 1));
  if (focus !== undefined) {
    if (focus.rot === true) return order.slice(0, f).map((member) => ({ member, kind: "rot" }));
    if (focus.behaviours.length === 0) return [];
    if (prng.chance(0.8)) order.unshift(...order.splice(order.indexOf(0), 1));
    const { behaviours } = focus;
    return order
      .slice(0, f)
      .map((member) => ({ member, kind: "byzantine", behaviours, zeal: prng.pick([0.3, 1, 1]) }));
  }
  if (limits.schemes || limits.byzantine === "on" || (limits.byzantine === "mixed" && seed % 2 === 1)) {
    const shared = drawBehaviours(prng, transfer);
    const alike = prng.chance(0.5);
    return order.slice(0, f).map((member) => ({
      member,
      kind: "byzantine",
      behaviours: alike ? shared : drawBehaviours(prng, transfer),
      zeal: prng.pick([0.05, 0.3, 1]),
    }));
  }
  if (prng.chance(0.6)) return [];
  return order.slice(0, prng.between(1, f)).map((member) => {
    if (prng.chance(0.25)) {
      return { member, kind: "clock", offsetMs: prng.pick([-1, 1]) * logarithmic(prng, 6_000, 1e8) };
    }
    // Who mends its state is away for a moment, like the absent one.
    if (!transfer && prng.chance(0.3)) return { member, kind: "rot" };
    return {
      member,
      kind: "disk",
      damage: prng.pick(["tail", "tail", "middle", "wiped", "older", "older"] as const),
    };
  });
}

function drawBehaviours(prng: Prng, transfer: boolean): BehaviourName[] {
  const count = prng.pick([1, 1, 1, 2, 3, 5]);
  const drawn = shuffled(prng, BEHAVIOURS).slice(0, count);
  if (!transfer || prng.chance(0.4)) return drawn;
  const toTheAbsent = prng.pick(TRANSFER_LIES);
  return [toTheAbsent, ...drawn.filter((name) => name !== toTheAbsent).slice(1)];
}

function drawNetwork(prng: Prng): NetworkOptions {
  const lossy = prng.chance(0.4);
  return {
    delayMinMs: logarithmic(prng, 0.05, 5),
    delayMeanMs: logarithmic(prng, 0.05, 20),
    delayTailChance: prng.chance(0.5) ? 0 : logarithmic(prng, 0.001, 0.1),
    delayTailMs: logarithmic(prng, 20, 2_000),
    lossChance: lossy ? logarithmic(prng, 0.001, 0.2) : 0,
    duplicateChance: prng.chance(0.7) ? 0 : logarithmic(prng, 0.001, 0.2),
    ordered: prng.chance(0.5),
    noticeDelayMs: prng.chance(0.2) ? 0 : logarithmic(prng, 1, 3_000),
    inFlightMax: CALM_NETWORK.inFlightMax,
  };
}

function drawClock(prng: Prng, clockBoundMs: number): ClockOptions {
  return {
    // Two good clocks are never further apart than most of the bound.
    skewMaxMs: prng.chance(0.3) ? 0 : logarithmic(prng, 1, 0.4 * clockBoundMs),
    driftMaxPpm: prng.chance(0.5) ? 0 : logarithmic(prng, 10, 5_000),
    stepChancePerSecond: prng.chance(0.7) ? 0 : logarithmic(prng, 0.01, 0.3),
  };
}

function drawBroadcasters(prng: Prng, focus: Focus | undefined): number {
  if (focus !== undefined) return focus.broadcasts === true ? 3 : 0;
  return prng.chance(0.3) ? prng.between(1, 3) : 0;
}

function drawWorkload(
  prng: Prng,
  n: number,
  focus: Focus | undefined,
): Omit<WorkloadOptions, "broadcasters"> {
  const weights = Object.fromEntries(
    REQUEST_KINDS.map((kind) => [kind, prng.chance(0.25) ? 0 : 2 ** prng.between(0, 6)]),
  ) as Record<RequestKind, number>;
  weights.put = Math.max(weights.put, 4);
  if (focus?.leases) {
    for (const kind of ["leaseGrant", "leasedPut", "leaseKeepAlive"] as const) weights[kind] = 32;
  }
  if (focus?.slow) for (const kind of ["put", "readOne", "readAll"] as const) weights[kind] = 64;
  // Compaction hides history from the checkers, so it stays rare.
  weights.compact = Math.min(weights.compact, 2);
  return {
    clientsPerMember: n > 4 ? 1 : prng.between(1, 3),
    // Messages grow with the square of the members.
    thinkMeanMs:
      (focus === undefined ? logarithmic(prng, 15, 400) : logarithmic(prng, 15, 60)) * (n / 4) ** 2,
    keys: Math.round(logarithmic(prng, 1, 40)),
    valueSizeBytesMax: Math.round(logarithmic(prng, 24, 4_000)),
    patienceMs: Math.round(logarithmic(prng, 500, 8_000)),
    weights,
    leaseTtlSecondsMax: prng.between(1, 3),
    // Runs are short: most have a time that runs out within one.
    timeoutMs: Math.round(logarithmic(prng, 100, focus?.cuts ? 300 : DEFAULT_TIMEOUT_MS)),
  };
}

function drawFaults(prng: Prng, focus: Focus | undefined, transfer: boolean): FaultOptions {
  const absenceMs = transfer ? logarithmic(prng, 400, 2_500) : 0;
  if (focus !== undefined) return { ...focusedFaults(prng, focus), absenceMs };
  // Whoever is away is one less already: with more faults the others do not go on.
  const calm = prng.chance(transfer ? 0.7 : 0.08);
  const off = calm ? 1 : 0.4;
  return {
    absenceMs,
    crashMeanMs: meanOrOff(prng, calm ? 1 : 0.25, 150, 4_000),
    downMeanMs: logarithmic(prng, 20, 1_500),
    crashAllMeanMs: meanOrOff(prng, calm ? 1 : 0.7, 600, 6_000),
    partitionMeanMs: meanOrOff(prng, off, 200, 4_000),
    partitionLengthMeanMs: logarithmic(prng, 20, 2_000),
    oneWayCutMeanMs: meanOrOff(prng, off, 200, 4_000),
    pauseMeanMs: meanOrOff(prng, off, 150, 4_000),
    pauseLengthMeanMs: logarithmic(prng, 20, 1_500),
    slowMemberMeanMs: meanOrOff(prng, off, 300, 4_000),
    aimAtLeader: prng.chance(0.4),
    ambushMeanMs: meanOrOff(prng, off, 150, 3_000),
    ambushes: shuffled(prng, AMBUSHES).slice(0, prng.between(1, AMBUSHES.length)),
    moveMeanMs: meanOrOff(prng, 0.8, 300, 4_000),
  };
}

/** Few faults but those of the focus, which would disturb each other. */
function focusedFaults(prng: Prng, focus: Focus): Omit<FaultOptions, "absenceMs"> {
  return {
    crashMeanMs: focus.crashes ? 300 : meanOrOff(prng, 0.5, 500, 4_000),
    downMeanMs: logarithmic(prng, 20, 400),
    crashAllMeanMs: focus.crashes ? 800 : 0,
    partitionMeanMs: focus.cuts ? 3_000 : 0,
    partitionLengthMeanMs: focus.cuts ? 5_000 : 0,
    oneWayCutMeanMs: meanOrOff(prng, 0.7, 500, 4_000),
    pauseMeanMs: focus.slow ? 400 : 0,
    pauseLengthMeanMs: 200,
    slowMemberMeanMs: focus.slow ? 300 : 0,
    aimAtLeader: prng.chance(0.4),
    ambushMeanMs: focus.ambushes.length === 0 ? 0 : logarithmic(prng, 150, 600),
    ambushes: focus.ambushes,
  };
}
