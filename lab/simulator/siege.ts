/**
 * One scheme, or one behaviour, against a cluster that has nothing else to bear: default timers, a quiet network, quick
 * disks, clients that only write. What they notice of it is the liars', and nobody else's, doing.
 */
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import { AMBUSHES } from "./ambush.ts";
import type { BehaviourName } from "./byzantine/catalogue.ts";
import type { PaceLimits, PaceWindow } from "./checkers/pace.ts";
import { occasionFor } from "./occasions.ts";
import { REQUEST_KINDS, type RequestKind, type SimulationOptions } from "./options.ts";
import { OFTEN, SCHEMES, type SchemeEntry, type SchemeName } from "./schemes/catalogue.ts";

/** A cluster needs a moment until its leader is known and links are up. */
const STRIDE_MS = 500;
const CALM_MS = 2_000;
const ATTACK_MS = 20_000;
/** With a checkpoint every 32 instances a log is never longer; twenty seconds without any make five times as much. */
const OFTEN_LOG_SIZE_BYTES = 1_000_000;

/** What one liar may cost others; each further one that is tolerated may cost as much again. */
function limitsFor(f: number, role: "leader" | "follower"): PaceLimits {
  // A leader that lies has to go, and a correct one may go with it; one that does not lie has no reason to.
  const leaderChanges = role === "leader" ? 2 * f : f;
  return {
    onceMs: 3_000 * f,
    againMs: 500,
    rateShare: 0.8,
    memberRateShare: 0.5,
    // Slower by no more than half: a client that writes without a pause keeps that much of its rate.
    medianFactor: 2,
    leaderChanges,
    logSizeBytes: Number.POSITIVE_INFINITY,
  };
}

/** What the liars do. */
export type Besieger =
  | { readonly scheme: SchemeName; readonly behaviour?: undefined }
  | { readonly behaviour: BehaviourName; readonly scheme?: undefined };

export type Siege = Besieger & { readonly n: number; readonly attackMs?: number | undefined };

/** What a siege of either kind runs. */
export function optionsOfSiege({ scheme, behaviour, n, attackMs }: Siege, seed: number): SimulationOptions {
  return scheme === undefined
    ? behaviourOptions(behaviour, n, seed, attackMs)
    : siegeOptions(scheme, n, seed, attackMs);
}

/** A short attack has a short calm time before it. */
function windowFor(attackMs: number): PaceWindow {
  const attackFromMs = STRIDE_MS + Math.min(CALM_MS, attackMs / 5);
  return { calmFromMs: STRIDE_MS, attackFromMs, toMs: attackFromMs + attackMs };
}

/** The liars lead at first, and from the attack's begin they rush and lie wherever they can. */
function behaviourOptions(
  name: BehaviourName,
  n: number,
  seed: number,
  attackMs = ATTACK_MS,
): SimulationOptions {
  const f = faultsTolerated(n);
  const quiet = quietOptions(n, seed);
  const window = windowFor(attackMs);
  const occasion = occasionFor(name);
  const limits = limitsFor(f, "leader");
  const { weights } = quiet.workload;
  return {
    ...quiet,
    faulty: Array.from({ length: f }, (_, member) => ({
      member,
      kind: "byzantine",
      behaviours: [name],
      zeal: 1,
    })),
    rushFromMs: window.attackFromMs,
    pace: {
      ...window,
      occasion,
      returning: occasion === "return" ? n - 1 : undefined,
      limits: {
        ...limits,
        ...(occasion === "turns" ? { leaderChanges: limits.leaderChanges + n } : {}),
        ...(occasion === "return" ? { logSizeBytes: OFTEN_LOG_SIZE_BYTES } : {}),
      },
    },
    safetyMs: window.toMs,
    // A client whose read hangs writes no more, which the rate shows.
    workload: {
      ...quiet.workload,
      weights: occasion === "reads" ? { ...weights, put: 3, readOne: 1 } : weights,
    },
    consensus: { ...DEFAULT_OPTIONS, ...(occasion === "return" ? OFTEN : {}) },
  };
}

export function siegeOptions(
  name: SchemeName,
  n: number,
  seed: number,
  attackMs = ATTACK_MS,
): SimulationOptions {
  const f = faultsTolerated(n);
  const {
    role,
    consensus,
    filledKeys = 0,
    cutsOneOff,
    keepsLeader,
    hasOneWriter,
  }: SchemeEntry = SCHEMES[name];
  const limits = limitsFor(f, role);
  // Who is cut off writes nothing, and its share is nobody's fault.
  const others = (n - f - 1) / (n - f);
  const first = role === "leader" ? 0 : n - f;
  const window = windowFor(attackMs);
  const quiet = quietOptions(n, seed);
  return {
    ...quiet,
    workload: { ...quiet.workload, ...(hasOneWriter ? { onlyAt: n - 1 } : {}) },
    faulty: Array.from({ length: f }, (_, i) => ({
      member: first + i,
      kind: "byzantine" as const,
      behaviours: [],
      zeal: 1,
    })),
    scheme: { name, fromMs: window.attackFromMs, filledKeys },
    pace: {
      ...window,
      ...(cutsOneOff ? { away: n - f - 1 } : {}),
      limits: {
        ...limits,
        ...(cutsOneOff ? { rateShare: limits.rateShare * others, memberRateShare: 0 } : {}),
        ...(keepsLeader ? { leaderChanges: 0 } : {}),
        ...(consensus === OFTEN ? { logSizeBytes: OFTEN_LOG_SIZE_BYTES } : {}),
      },
    },
    safetyMs: window.toMs,
    consensus: { ...DEFAULT_OPTIONS, ...consensus },
  };
}

/** A cluster to which nothing happens by itself. */
export function quietOptions(n: number, seed: number): SimulationOptions {
  const weights = Object.fromEntries(REQUEST_KINDS.map((kind) => [kind, 0])) as Record<RequestKind, number>;
  return {
    seed,
    n,
    faulty: [],
    safetyMs: ATTACK_MS,
    livenessMs: 60_000,
    leftDead: [],
    tickMs: 10,
    workDelayMeanMs: 0.05,
    network: {
      delayMinMs: 0.5,
      delayMeanMs: 0.5,
      delayTailChance: 0,
      delayTailMs: 0,
      lossChance: 0,
      duplicateChance: 0,
      ordered: true,
      noticeDelayMs: 20,
      inFlightMax: 100_000,
    },
    // The time to a flush is drawn without a bound, and a log is cut only behind one: a longer mean makes logs too long by chance.
    disk: { syncMinMs: 0.5, syncMeanMs: 0.5, stallChance: 0, stallMs: 0, flushMeanMs: 200 },
    clock: { skewMaxMs: 1, driftMaxPpm: 0, stepChancePerSecond: 0 },
    workload: {
      clientsPerMember: n > 4 ? 1 : 2,
      broadcasters: 0,
      thinkMeanMs: 10 * (n / 4),
      keys: 40,
      valueSizeBytesMax: 200,
      patienceMs: 60_000,
      timeoutMs: 60_000,
      weights: { ...weights, put: 1 },
      leaseTtlSecondsMax: 2,
    },
    faults: {
      crashMeanMs: 0,
      downMeanMs: 0,
      crashAllMeanMs: 0,
      partitionMeanMs: 0,
      partitionLengthMeanMs: 0,
      oneWayCutMeanMs: 0,
      pauseMeanMs: 0,
      pauseLengthMeanMs: 0,
      slowMemberMeanMs: 0,
      aimAtLeader: false,
      ambushMeanMs: 0,
      ambushes: AMBUSHES,
      absenceMs: 0,
    },
    consensus: DEFAULT_OPTIONS,
  };
}
