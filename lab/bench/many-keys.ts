/** The cases that share one pair of clusters with `--many-keys` keys, which takes minutes to load. */
import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { untilServing } from "../clusters/serving.ts";
import { GOAL_SIZES } from "./cases.ts";
import { type Contestant, PATIENCE_MS } from "./contestant.ts";
import { growthOf } from "./growth.ts";
import type { Measurement } from "./measurement.ts";
import {
  FEW_KEYS,
  figuresOf,
  memoryFinding,
  type Pair,
  type Run,
  SETTLE_MS,
  sizeOf,
  withPair,
} from "./pair.ts";
import { lifeOf, usageOf } from "./process-usage.ts";
import { formatRate } from "./report.ts";
import { type Both, mapBoth } from "./verdict.ts";
import { parseWorkload } from "./workload.ts";

const NAMES = ["by-keys", "memory-many", "many-keys", "start", "start-memory"] as const;

const puts = (where: string) => ({ ...parseWorkload("put-64"), name: `put-64, ${where}` });

/** Measures those that are asked for. */
export async function measureManyKeys(run: Run): Promise<void> {
  const { cases, manyKeys } = run.options;
  if (!NAMES.some((name) => cases.has(name))) return;
  const size = sizeOf(manyKeys, GOAL_SIZES.manyKeys);
  await withPair(run, async (pair) => {
    if (cases.has("by-keys")) await loadInSteps(run, pair);
    else await pair.load(manyKeys);
    if (cases.has("memory-many"))
      run.findings.push(memoryFinding("memory-many", await pair.memoryAtRest(), size));
    if (cases.has("many-keys")) await withPair(run, (few) => compareWithFew(run, pair, few));
    if (!cases.has("start") && !cases.has("start-memory")) return;
    const starts = await pair.each(restart);
    const { revision, peakBytes } = (starts.kmmr ?? starts.etcd)!;
    run.findings.push(
      {
        name: "start",
        rounds: [mapBoth(starts, (one) => one.seconds)],
        ...size,
        note: `${formatRate(revision)} revisions`,
      },
      {
        name: "start-memory",
        rounds: [mapBoth(starts, (one) => one.peakBytes / one.beforeBytes)],
        ...size,
        note: `${formatRate(peakBytes / 2 ** 20)} MiB at most, ${size.note}`,
      },
    );
  });
}

async function loadInSteps(run: Run, pair: Pair): Promise<void> {
  const { manyKeys } = run.options;
  const points = new Map<string, Both<Measurement>>();
  for (const keys of [FEW_KEYS, Math.round(manyKeys / 2), manyKeys]) {
    await pair.load(keys);
    if (keys === FEW_KEYS) await pair.warm(puts("few keys"));
    points.set(String(keys / 1000), await pair.round(puts(`${keys} keys`), 1));
  }
  run.growths.push(growthOf("by-keys", points));
}

/** All four clusters take turns: a tenth is less than a machine drifts while keys are loaded. */
async function compareWithFew({ options, findings }: Run, many: Pair, few: Pair): Promise<void> {
  await few.load(FEW_KEYS);
  await few.warm(puts("few keys"));
  const rounds = [];
  for (let round = 1; round <= options.rounds; round++) {
    const withFew = await few.round(puts("few keys"), round);
    rounds.push(
      mapBoth(await many.round(puts("many keys"), round), (one) => {
        const other = withFew[one.target]!;
        return {
          operations: Math.min(one.operations, other.operations),
          failed: one.failed + other.failed,
          timesAsLong: other.operationsPerSecond / one.operationsPerSecond,
        };
      }),
    );
  }
  findings.push({
    name: "many-keys",
    ...figuresOf(rounds, (one) => one.timesAsLong),
    ...sizeOf(options.manyKeys, GOAL_SIZES.manyKeys),
  });
}

/** One member, after an orderly stop: from the birth of its process, not of what starts it, to a linearizable read. */
async function restart(contestant: Contestant) {
  const { cluster, session } = contestant;
  const member = cluster.members.at(-1)!;
  const revision = await session.revision();
  const beforeBytes = usageOf(member.pid!).rssBytes;
  session.close();
  await contestant.end(member.name, "SIGTERM");
  // If it led, the others choose another one first.
  await untilServing(cluster.members[0]!.clientUrl, cluster.tls, PATIENCE_MS, () => false);
  const [servedAtS] = await Promise.all([
    untilServing(member.clientUrl, cluster.tls, PATIENCE_MS, () => false).then(uptime),
    cluster.restart(member.name),
  ]);
  await sleep(SETTLE_MS);
  const { bornAtS, peakBytes } = lifeOf(member.pid!);
  return { revision, seconds: servedAtS - bornAtS, peakBytes, beforeBytes };
}
