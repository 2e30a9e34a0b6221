/**
 * The command line of the bench.
 */
import { parseArgs } from "node:util";
import {
  CASES,
  type CaseName,
  caseNames,
  etcdMembersBeside,
  GOAL_SIZES,
  GROWTHS,
  type GrowthName,
  NOT_BARE,
} from "./cases.ts";
import { valueBytesMin } from "./keyspace.ts";
import { parseWorkload, type Workload } from "./workload.ts";

/** Exit codes of both bench commands. */
export const BenchExit = {
  ok: 0,
  /** A cluster did not start, a request never ended, or what is stored is not what was acknowledged. */
  failure: 1,
  usage: 2,
  /** All was measured, and a goal was missed. */
  goalMissed: 3,
} as const;

/** Wrong use; the message says what is right. */
export class UsageError extends Error {
  override name = "UsageError";
}

/** What to measure. */
export interface BenchOptions {
  readonly members: number;
  readonly etcdMembers: number;
  readonly cases: ReadonlySet<CaseName | GrowthName>;
  readonly manyKeys: number;
  readonly roundTripMs: number;
  /** Files of earlier results. */
  readonly from: readonly string[];
  readonly write: boolean;
  /** Whether bare masters (bare/ordering.ts) stand in the place of KmMR's. */
  readonly isBare: boolean;
  readonly durationMs: number;
  readonly warmupMs: number;
  readonly rounds: number;
  readonly workloads: readonly Workload[];
  readonly clusters: readonly ("etcd" | "kmmr")[];
  readonly keys: number;
  readonly valueBytes: number;
  readonly connectionsPerMember: number;
  readonly clientTls: boolean;
  readonly seed: number;
  readonly output: "table" | "json";
  readonly help: boolean;
}

export const helpText = `npm run bench -- [options]

Measures KmMR beside an etcd that tolerates as many faults, with TLS between the members of both, on this machine, and
holds each case against its goal. The clusters take turns; the other one stands still. Writes bench-results/<time>.json and .html.

  --cases LIST        the cases below, separated by commas (all, unless --workloads or --from is given)
  --from LIST         earlier results (.json) to add to; of a case that is there twice the last one counts
  --write             makes the measured part of docs/performance.md, with its pictures
  --bare              measures the limit: masters with KmMR's door, store and log, and its messages, signatures and syncs,
                      but without any defence, checkpoint or check of their data
  --masters N         members of KmMR, 4 to 10 (4)
  --etcd-members N    members of etcd, 3 to 10 (2f+1: 3 beside 4)
  --duration S        seconds that each workload is measured in each round (1.5)
  --warmup S          seconds of the same load before KmMR's first round (10): its code is compiled while it runs, and a
                      store that runs for weeks is to be measured. Other rounds have half a second
  --rounds N          rounds (3)
  --workloads LIST    KIND-N, N requests in flight, or KIND@R, R requests a second, separated by commas;
                      KIND: put, get, serializable-get, mix, watch, keep-alive (a lease for each client), put-100k,
                      put-1m (values of that size, and beside them a client that puts small ones)
  --only etcd|kmmr    one cluster alone
  --keys N            keys loaded first, whole namespaces of 500 (100000)
  --many-keys N       keys, and so revisions, of the cases with many (1000000)
  --round-trip MS     between members that are apart (1)
  --value-size B      bytes per value (256)
  --connections N     connections to each member (4)
  --client-tls on|off TLS on the client port of both (off)
  --seed N            for keys and mix (1)
  --output table|json what to print (table)
  --help              this text

Cases:
${caseNames.map((name) => `  ${name.padEnd(20)}${CASES[name].title}`).join("\n")}
  ${GROWTHS.join(", ")}: how cost grows

etcd is taken from ETCD_BIN, from .cache/etcd (npm run build:etcd, needs Go) or from PATH.
Data lies below TMPDIR: let that be on the disk you care about.

Examples:
  npm run bench
  npm run bench -- --rounds 1 --duration 3 --cases put-1,idle,p99-50
  npm run bench -- --only etcd --workloads get-64,get-512
  npm run bench -- --workloads put@2000 --output json

Exit codes: 0 measured and no goal missed; 1 failed, or stored data is not what was acknowledged; 2 wrong use;
3 measured, a goal missed.
`;

const optionTypes = {
  masters: { type: "string", default: "4" },
  duration: { type: "string", default: "1.5" },
  warmup: { type: "string", default: "10" },
  rounds: { type: "string", default: "3" },
  workloads: { type: "string" },
  cases: { type: "string" },
  from: { type: "string" },
  write: { type: "boolean", default: false },
  bare: { type: "boolean", default: false },
  "etcd-members": { type: "string" },
  "many-keys": { type: "string", default: String(GOAL_SIZES.manyKeys) },
  "round-trip": { type: "string", default: String(GOAL_SIZES.roundTripMs) },
  only: { type: "string" },
  keys: { type: "string", default: String(GOAL_SIZES.keys) },
  "value-size": { type: "string", default: "256" },
  connections: { type: "string", default: "4" },
  "client-tls": { type: "string", default: "off" },
  seed: { type: "string", default: "1" },
  output: { type: "string", default: "table" },
  help: { type: "boolean", short: "h", default: false },
} as const;

/** Throws UsageError. */
export function parseOptions(parameters: readonly string[]): BenchOptions {
  let values: ReturnType<typeof parseRaw>;
  let workloads: Workload[];
  try {
    values = parseRaw(parameters);
    workloads = values.workloads?.split(",").map(parseWorkload) ?? [];
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
  const keys = integerOption("--keys", values.keys, 500, 10_000_000);
  if (keys % 500 !== 0) throw new UsageError("--keys: give a multiple of 500, the objects of a namespace");
  const only =
    values.only === undefined ? undefined : choice("--only", values.only, ["etcd", "kmmr"] as const);
  const members = integerOption("--masters", values.masters, 4, 10);
  if (values.bare && (values.write || values["client-tls"] === "on"))
    throw new UsageError("--bare goes neither with --write nor with --client-tls on");
  const all = [...caseNames.filter((name) => !values.bare || !NOT_BARE.includes(name)), ...GROWTHS];
  const named = values.cases?.split(",").map((name) => choice("--cases", name, all));
  const from = values.from?.split(",") ?? [];
  return {
    members,
    etcdMembers: integerOption(
      "--etcd-members",
      values["etcd-members"] ?? String(etcdMembersBeside(members)),
      3,
      10,
    ),
    cases: new Set(named ?? (workloads.length + from.length > 0 ? [] : all)),
    manyKeys: integerOption("--many-keys", values["many-keys"], 4000, 10_000_000),
    roundTripMs: integerOption("--round-trip", values["round-trip"], 1, 200),
    from,
    write: values.write,
    isBare: values.bare,
    durationMs: secondsOption("--duration", values.duration, 0.1, 3600) * 1000,
    warmupMs: secondsOption("--warmup", values.warmup, 0, 600) * 1000,
    rounds: integerOption("--rounds", values.rounds, 1, 1000),
    workloads,
    clusters: only === undefined ? ["etcd", "kmmr"] : [only],
    keys,
    valueBytes: integerOption("--value-size", values["value-size"], valueBytesMin, 30_000),
    connectionsPerMember: integerOption("--connections", values.connections, 1, 100),
    clientTls: choice("--client-tls", values["client-tls"], ["on", "off"] as const) === "on",
    seed: integerOption("--seed", values.seed, 0, 2 ** 32 - 1),
    output: choice("--output", values.output, ["table", "json"] as const),
    help: values.help,
  };
}

function parseRaw(parameters: readonly string[]) {
  return parseArgs({ args: [...parameters], options: optionTypes, strict: true }).values;
}

/** Throws UsageError. */
export function integerOption(name: string, text: string, low: number, high: number): number {
  const value = Number(text);
  if (!/^[0-9]+$/.test(text) || value < low || value > high)
    throw new UsageError(`${name}: "${text}" is not a whole number from ${low} to ${high}`);
  return value;
}

function secondsOption(name: string, text: string, low: number, high: number): number {
  const value = Number(text);
  if (!/^[0-9]+(\.[0-9]+)?$/.test(text) || value < low || value > high)
    throw new UsageError(`${name}: "${text}" is not a number of seconds from ${low} to ${high}`);
  return value;
}

/** Throws UsageError. */
export function choice<T extends string>(name: string, text: string, choices: readonly T[]): T {
  const chosen = choices.find((candidate) => candidate === text);
  if (chosen === undefined) throw new UsageError(`${name}: "${text}" is not one of ${choices.join(", ")}`);
  return chosen;
}
