/** The cases that share one pair of clusters with `--keys` keys. */
import { setTimeout as sleep } from "node:timers/promises";
import { GOAL_SIZES, LOAD_CASES } from "./cases.ts";
import { measureDisk } from "./disk.ts";
import { type Measurement, measure, memoryOf } from "./measurement.ts";
import { type LaterMemory, memoryUnder, worstMemory } from "./memory-later.ts";
import { figuresOf, memoryFinding, type Pair, type Run, sizeOf, totalCpuMs, withPair } from "./pair.ts";
import { formatRate } from "./report.ts";
import { median } from "./summary.ts";
import type { Both } from "./verdict.ts";
import { parseWorkload, type Workload } from "./workload.ts";

const TAILS = [
  ["p99-25", 0.25],
  ["p99-50", 0.5],
  ["p99-75", 0.75],
] as const;
/** The cases that stand on the rounds of put-64. */
const AFTER_PUTS = ["p99-25", "p99-50", "p99-75", "memory-later"] as const;

/** Measures those that are asked for, and the workloads of `--workloads`. */
export async function measureLoaded(run: Run): Promise<void> {
  const { options, findings } = run;
  const { cases, keys } = options;
  const names = new Set([
    ...LOAD_CASES.filter((name) => cases.has(name)),
    ...(AFTER_PUTS.some((name) => cases.has(name)) ? ["put-64"] : []),
    ...options.workloads.map(({ name }) => name),
  ]);
  if (names.size === 0 && !cases.has("memory") && !cases.has("idle") && !cases.has("disk")) return;
  await withPair(run, async (pair) => {
    await pair.load(keys);
    const size = sizeOf(keys, GOAL_SIZES.keys);
    const memory = await pair.memoryAtRest();
    if (cases.has("memory")) findings.push(memoryFinding("memory", memory, size));
    if (cases.has("idle")) findings.push({ name: "idle", rounds: [await idlePercent(run, pair)], ...size });
    if (cases.has("disk")) findings.push(await measureDisk(run, pair));
    const memories: LaterMemory[] = [];
    for (const workload of [...names].map(parseWorkload)) {
      if (workload.largeValueBytes !== undefined) await dropHistory(run, pair, workload);
      const rounds = await pair.rounds(workload);
      const name = LOAD_CASES.find((candidate) => candidate === workload.name);
      if (name !== undefined) findings.push({ name, ...figuresOf(rounds, (one) => figureOf(workload, one)) });
      if (name === "put-64") await measureTails(run, pair, rounds);
      if (cases.has("memory-later")) memories.push(await memoryUnder(pair, workload, options.durationMs));
    }
    if (cases.has("memory-later")) findings.push(worstMemory(memories, size));
  });
}

/** Each round of large values ends with a compaction: the next one would else pay for the history of all cases before. */
async function dropHistory({ options }: Run, pair: Pair, workload: Workload): Promise<void> {
  await pair.each(async ({ session, cluster }) => {
    await session.compact(true);
    if (cluster.name === "etcd") return;
    // Masters remove nothing before their next checkpoint, which writes bring.
    await measure(session, workload, 0, { warmupMs: 0, durationMs: options.warmupMs });
  });
}

function figureOf(
  { name, largeValueBytes }: Workload,
  { latency, operationsPerSecond }: Measurement,
): number {
  if (name === "put-1") return latency.meanMs;
  return largeValueBytes === undefined ? operationsPerSecond : (operationsPerSecond * largeValueBytes) / 1e6;
}

/** In one long window, for the kernel counts in steps of 10 ms. */
function idlePercent({ options }: Run, pair: Pair): Promise<Both<number>> {
  return pair.each(async ({ session }) => {
    await sleep(options.warmupMs);
    const beforeMs = totalCpuMs(memoryOf(session));
    const fromMs = performance.now();
    await sleep(2 * options.rounds * options.durationMs);
    return (100 * (totalCpuMs(memoryOf(session)) - beforeMs)) / (performance.now() - fromMs);
  });
}

async function measureTails(run: Run, pair: Pair, full: readonly Both<Measurement>[]): Promise<void> {
  const etcdRate = median(full.map(({ etcd }) => etcd?.operationsPerSecond ?? 0));
  for (const [name, share] of TAILS.filter(([tail]) => run.options.cases.has(tail))) {
    const rate = Math.ceil(share * etcdRate);
    if (rate === 0) {
      run.findings.push({ name, rounds: [], doubt: "it needs etcd's rate" });
      continue;
    }
    const figures = figuresOf(await pair.rounds(parseWorkload(`put@${rate}`)), (one) => one.latency.p99Ms);
    run.findings.push({ name, ...figures, note: `${formatRate(rate)} puts a second` });
  }
}
