/** KmMR and etcd, to which the same is done in turns. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterOptions } from "../clusters/cluster.ts";
import { startCluster } from "../clusters/start.ts";
import { startBare } from "./bare/cluster.ts";
import { Contestant } from "./contestant.ts";
import type { Growth } from "./growth.ts";
import { type Measurement, type MemberUsage, measure, memoryOf } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { formatMs, formatRate } from "./report.ts";
import { type Both, type Finding, mapBoth } from "./verdict.ts";
import type { Workload } from "./workload.ts";

/** A run of the bench, and what it has found so far. */
export interface Run {
  readonly options: BenchOptions;
  readonly folder: string;
  readonly descriptions: Both<string>;
  readonly findings: Finding[];
  readonly growths: Growth[];
  readonly measurements: Measurement[];
}

/** Keys of a cluster whose size is to be no matter. */
export const FEW_KEYS = 1000;
/** The warm-up where nothing is left to be compiled. */
const RUN_UP_MS = 500;
/** What memory and idleness are measured after: the work that a load leaves behind is then done in both. */
export const SETTLE_MS = 2000;

/** A line for who waits, with the seconds since the start. */
export function progress(line: string): void {
  process.stderr.write(`${process.uptime().toFixed(0).padStart(4)} s  ${line}\n`);
}

/** Starts new clusters for this work, and removes them afterwards. */
export async function withPair(
  run: Run,
  work: (pair: Pair) => Promise<void>,
  unusual: Both<Partial<ClusterOptions>> = {},
): Promise<void> {
  const { clusters, clientTls, isBare } = run.options;
  const folder = mkdtempSync(join(run.folder, "p"));
  const contestants: Contestant[] = [];
  try {
    for (const name of clusters) {
      const members = name === "kmmr" ? run.options.members : run.options.etcdMembers;
      const options = { members, clientTls, folder: join(folder, name), ...unusual[name] };
      progress(`starting ${options.members} members of ${name}`);
      const cluster = await (name === "kmmr" && isBare ? startBare(options) : startCluster(name, options));
      run.descriptions[name] = cluster.description;
      contestants.push(new Contestant(cluster));
    }
    await work(new Pair(run, contestants));
  } finally {
    await Promise.all(contestants.map((contestant) => contestant.stop()));
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Two clusters; one with `--only`. */
export class Pair {
  readonly #run: Run;
  readonly #contestants: Contestant[];

  constructor(run: Run, contestants: readonly Contestant[]) {
    this.#run = run;
    this.#contestants = [...contestants];
  }

  /** One after the other; which goes first alternates, so that drift of the machine hits both. */
  async each<T>(work: (contestant: Contestant) => Promise<T>): Promise<Both<T>> {
    const results: Both<T> = {};
    for (const one of this.#contestants.reverse()) results[one.cluster.name] = await one.turn(work);
    return results;
  }

  /** Adds keys until each has so many. */
  async load(keys: number): Promise<void> {
    await this.each((one) => {
      progress(`loading ${one.cluster.name} up to ${formatRate(keys)} keys`);
      return one.load({ ...this.#run.options, keys });
    });
  }

  /** For new masters with few keys, whose code was not compiled while they were loaded. */
  async warm(workload: Workload): Promise<void> {
    const { warmupMs } = this.#run.options;
    const kmmr = this.#contestants.find(({ cluster }) => cluster.name === "kmmr");
    // Each master compiles its own, on the same processors.
    await kmmr?.turn(({ session, cluster }) =>
      measure(session, workload, 0, { warmupMs: 0, durationMs: (warmupMs * cluster.members.length) / 2 }),
    );
  }

  /** What the members have at rest. */
  memoryAtRest(): Promise<Both<readonly MemberUsage[]>> {
    return this.each(async ({ session }) => {
      await sleep(SETTLE_MS);
      return memoryOf(session);
    });
  }

  /** One round on each. `watchers` are shared out among the members, in the place of those of the workload. */
  round(workload: Workload, round: number, watchers?: number): Promise<Both<Measurement>> {
    const { options, measurements } = this.#run;
    return this.each(async ({ session, cluster }) => {
      const isCold = round === 1 && cluster.name === "kmmr";
      const warmupMs = isCold ? options.warmupMs : Math.min(options.warmupMs, RUN_UP_MS);
      const watchersPerMember =
        watchers === undefined ? workload.watchersPerMember : Math.round(watchers / cluster.members.length);
      const one = await measure(session, { ...workload, watchersPerMember }, round, { ...options, warmupMs });
      measurements.push(one);
      progress(
        `${workload.name}, round ${round}, ${cluster.name}: ${formatRate(one.operationsPerSecond)}/s, ` +
          `mean ${formatMs(one.latency.meanMs)} ms, p99 ${formatMs(one.latency.p99Ms)} ms` +
          (one.lagP99Ms > 0 ? `, generator late p99 ${formatMs(one.lagP99Ms)} ms` : "") +
          Object.entries(one.failures)
            .map(([text, count]) => `, ${count} x ${text}`)
            .join(""),
      );
      return one;
    });
  }

  /** All rounds. */
  async rounds(workload: Workload): Promise<Both<Measurement>[]> {
    const rounds: Both<Measurement>[] = [];
    while (rounds.length < this.#run.options.rounds)
      rounds.push(await this.round(workload, rounds.length + 1));
    return rounds;
  }
}

/** Memory of a member. */
export function meanMib(
  members: readonly MemberUsage[],
  of: "rssBytes" | "anonymousBytes" = "rssBytes",
): number {
  return members.reduce((sum, member) => sum + member[of], 0) / members.length / 2 ** 20;
}

/** What is resident is judged. The note has it without mapped files, too: the system can take those back, and KmMR unmaps some itself. */
export function memoryFinding(
  name: Finding["name"],
  members: Both<readonly MemberUsage[]>,
  size: Pick<Finding, "note" | "doubt">,
): Finding {
  const own = Object.values(mapBoth(members, (all) => meanMib(all, "anonymousBytes").toFixed(0)));
  const note = `${size.note}; without mapped files ${own.join(" and ")} MiB`;
  return { name, rounds: [mapBoth(members, meanMib)], ...size, note };
}

/** Processor time of all of them. */
export function totalCpuMs(members: readonly MemberUsage[]): number {
  return members.reduce((sum, member) => sum + member.cpuMs, 0);
}

/** One figure of each round, for a finding. A round without any answer has a latency of 0, and must not win by that. */
export function figuresOf<T extends Pick<Measurement, "operations" | "failed">>(
  rounds: readonly Both<T>[],
  figure: (one: T) => number,
) {
  const failedOf = (name: "kmmr" | "etcd") =>
    rounds.reduce((sum, { [name]: one }) => sum + (one?.failed || Number(one?.operations === 0)), 0);
  return {
    rounds: rounds.map((round) => mapBoth(round, figure)),
    failed: { kmmr: failedOf("kmmr"), etcd: failedOf("etcd") },
  };
}

/** For a finding whose goal was set for so many keys. */
export function sizeOf(keys: number, goalKeys: number): Pick<Finding, "note" | "doubt"> {
  const doubt = keys === goalKeys ? undefined : `the goal is for ${formatRate(goalKeys)}`;
  return { note: `${formatRate(keys)} keys`, doubt };
}
