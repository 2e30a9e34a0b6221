/** Made-up results, for tests. */
import type { PartName, PartResults, Point, Results, Scenario } from "./results.ts";
import type { System } from "./subject.ts";

export const timesOf = (meanMs: number, answered = 10) => ({
  answered,
  meanMs,
  medianMs: meanMs,
  longestMs: meanMs,
  isAtLeast: meanMs > 1_000,
});

export const point = (
  system: System,
  scenario: Scenario,
  allowedMbit: number,
  meanMs: number,
  more: Partial<Point> = {},
): Point => ({
  system,
  masters: 4,
  without: null,
  scenario,
  victim: "leader",
  flood: allowedMbit === 0 ? null : "datagrams",
  hasLane: false,
  windowMs: 2_000,
  allowedMbit,
  attackMbit: allowedMbit,
  isAttacked: true,
  attackPacketsPerSecond: 0,
  times: timesOf(meanMs),
  masterMs: meanMs > 1_000 ? null : meanMs - 1,
  cluster: system,
  isWarm: true,
  loss: Math.max(0, 1 - 50 / allowedMbit),
  change: null,
  quietMs: system === "etcd" ? 2 : 4,
  victimProcessors: 0.2,
  victimMemoryBytes: 2 ** 27,
  bandwidthLeftMbit: null,
  recoveryMs: 5,
  settledMs: 5,
  hasNewLeader: false,
  ...more,
});

export const SWEEP = ([1, 2] as const).flatMap((scenario) => [
  point("etcd", scenario, 0, 2),
  point("kmmr", scenario, 0, 4),
  // Planned later, done earlier: the page has them in order.
  point("etcd", scenario, 200, 2_000),
  point("kmmr", scenario, 200, scenario === 1 ? 5 : 1_600, { hasNewLeader: true }),
  point("etcd", scenario, 40, 3),
  point("kmmr", scenario, 40, 6),
]);

export function resultsOf(parts: Partial<Record<PartName, Partial<PartResults>>>): Results {
  const none = {
    startedAt: "2026-01-01",
    command: "",
    commit: "abc",
    seed: 1,
    durationS: 60,
    points: [],
    courses: [],
    calms: [],
    problems: [],
  };
  return {
    machine: {
      processors: 2,
      processorModel: "A",
      memoryBytes: 2 ** 33,
      kernel: "6",
      node: "24",
      dataInMemory: false,
    },
    systems: ["etcd 3.7.4", "KmMR"],
    linkMbit: 50,
    delayMs: 0,
    delayMeans: "netem",
    hasShares: true,
    loadBefore: 0,
    parts: Object.fromEntries(
      Object.entries({ sweep: { points: SWEEP }, ...parts }).map(([name, part]) => [
        name,
        { ...none, ...part },
      ]),
    ),
  };
}
