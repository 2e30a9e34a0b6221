/** What the bench measures, by name, and what KmMR is to reach in each case beside an etcd that tolerates as many faults. */

/** A bound for KmMR's figure: a multiple of etcd's, or in the unit of its case. */
export interface Goal {
  readonly relation: "≤" | "≥";
  readonly limit: number;
  readonly isOfEtcd: boolean;
}

/** One figure with a goal. */
export interface Case {
  readonly title: string;
  readonly unit: "ms" | "/s" | "MB/s" | "KB" | "MiB" | "%" | "s" | "x";
  readonly goal: Goal;
}

const atMost = (limit: number): Goal => ({ relation: "≤", limit, isOfEtcd: true });
const atLeast = (limit: number): Goal => ({ relation: "≥", limit, isOfEtcd: true });
const within = (limit: number): Goal => ({ relation: "≤", limit, isOfEtcd: false });

/** In the order in which they are shown. */
export const CASES = {
  "put-1": { title: "put, one client", unit: "ms", goal: atMost(1.3) },
  apart: { title: "put, one client, hosts apart", unit: "ms", goal: atMost(0.8) },
  "put-64": { title: "puts, 64 in flight", unit: "/s", goal: atLeast(2) },
  "put-512": { title: "puts, 512 in flight", unit: "/s", goal: atLeast(2) },
  "get-64": { title: "linearizable gets, 64 in flight", unit: "/s", goal: atLeast(3) },
  "mix-64": { title: "like Kubernetes, 64 in flight", unit: "/s", goal: atLeast(4) },
  "put-100k-8": { title: "100 KiB values, 8 in flight", unit: "MB/s", goal: atLeast(1) },
  "put-1m-4": { title: "1 MiB values, 4 in flight", unit: "MB/s", goal: atLeast(1) },
  "keep-alive-64": { title: "keep-alives, 64 streams", unit: "/s", goal: atLeast(1) },
  "p99-25": { title: "p99 at 25 % of etcd's rate", unit: "ms", goal: atMost(0.7) },
  "p99-50": { title: "p99 at 50 % of etcd's rate", unit: "ms", goal: atMost(0.7) },
  "p99-75": { title: "p99 at 75 % of etcd's rate", unit: "ms", goal: atMost(0.7) },
  disk: { title: "written per put, all processes", unit: "KB", goal: atMost(1) },
  memory: { title: "memory of a process, keys loaded", unit: "MiB", goal: within(200) },
  "memory-later": { title: "memory under load, at worst", unit: "MiB", goal: atMost(1.5) },
  "memory-many": { title: "memory with many keys", unit: "MiB", goal: atMost(1) },
  idle: { title: "idle, all processes, of one core", unit: "%", goal: atMost(0.7) },
  start: { title: "start with many revisions", unit: "s", goal: within(1) },
  "start-memory": { title: "memory at start against before", unit: "x", goal: within(1) },
  "many-keys": { title: "a put with many keys against few", unit: "x", goal: within(1.1) },
} as const satisfies Record<string, Case>;
export type CaseName = keyof typeof CASES;
export const caseNames = Object.keys(CASES) as CaseName[];

/** The cases that are a workload of the same name. */
export const LOAD_CASES: readonly CaseName[] = [
  "put-1",
  "put-64",
  "put-512",
  "get-64",
  "mix-64",
  "keep-alive-64",
  "put-100k-8",
  "put-1m-4",
];

/** Those that bare masters cannot do: they order each renewal of a lease, and cannot be started again. */
export const NOT_BARE: readonly CaseName[] = ["keep-alive-64", "start", "start-memory"];

/** How cost grows: curves, without a goal. */
export const GROWTHS = ["by-keys", "by-watchers", "by-members"] as const;
export type GrowthName = (typeof GROWTHS)[number];

/** The sizes that the goals were set for. */
export const GOAL_SIZES = { keys: 100_000, manyKeys: 1_000_000, roundTripMs: 1 } as const;

/** Members of an etcd that tolerates as many faults as so many masters: 2f+1 beside 3f+1. */
export function etcdMembersBeside(masters: number): number {
  return 2 * Math.floor((masters - 1) / 3) + 1;
}
