/** `npm run experiments`: the experiments of the paper, made again on this machine. */
import { loadavg } from "node:os";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { machineAt } from "../bench/machine.ts";
import { UsageError } from "../bench/options.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { hasIperf } from "./bandwidth.ts";
import { missingForBftSmart } from "./bft-smart.ts";
import { allowanceMs } from "./budget.ts";
import { DELAY_HINT, delayMeans, Wires } from "./delay.ts";
import { hasHping } from "./floods.ts";
import { jobsOf } from "./jobs.ts";
import { enterOwnNetwork, missingForNetwork, Network, type NetworkHost } from "./network.ts";
import { type ExperimentOptions, HELP, parseOptions } from "./options.ts";
import { Progress } from "./progress.ts";
import { formatPoint, printed, readResults, writeResults } from "./report.ts";
import { type PartName, type PartResults, type Point, type Results, TITLES } from "./results.ts";
import { Shares } from "./shares.ts";
import type { Site } from "./stage.ts";
import type { System } from "./subject.ts";
import { sharedNowMs } from "./work-node.ts";

const Exit = { measured: 0, failure: 1, usage: 2 } as const;
const WORK_NODES = 2;
/** From host to host in the part "steps": far more than the masters compute for a request. */
const STEPS_DELAY_MS = 10;
/** A job that takes so much longer than it may, and as long again as doing it once should, has gone wrong. */
const OVERDUE_MS = 60_000;

function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

/** The options without what cannot take part here; says what that is. */
function possible(options: ExperimentOptions): ExperimentOptions {
  const missing: Readonly<Partial<Record<System, string | undefined>>> = {
    etcd: etcdBinaries().etcd === undefined ? etcdMissingHint : undefined,
    "bft-smart": missingForBftSmart(),
  };
  for (const system of options.systems) {
    if (missing[system] !== undefined) say(`without ${TITLES[system]}: ${missing[system]}`);
  }
  const isThere = hasHping();
  if (!isThere) say("without the floods of hping3: install it (apt-get install hping3)");
  if (!hasIperf()) say("without the bandwidth that is left: install iperf3 (apt-get install iperf3)");
  if (delayMeans() === undefined) say(`without a delay between hosts: ${DELAY_HINT}`);
  return {
    ...options,
    systems: options.systems.filter((system) => missing[system] === undefined),
    floods: options.floods.filter(({ by }) => by !== "hping3" || isThere),
  };
}

async function makeSite(options: ExperimentOptions): Promise<Site & { readonly hasShares: boolean }> {
  const folder = temporaryFolder();
  const network = new Network(options.linkMbit);
  const shares = Shares.open();
  const add = async (letter: string, count: number) => {
    const hosts: NetworkHost[] = [];
    for (let i = 1; i <= count; i++) {
      const host = await network.add(`${letter}${i}`, letter === "m");
      hosts.push(shares?.give(host) ?? host);
    }
    return hosts;
  };
  const means = delayMeans();
  return {
    network,
    // Two clusters of the first size take turns.
    masters: await add("m", Math.max(...options.masters, 2 * options.masters[0]!)),
    workNodes: await add("w", WORK_NODES),
    attacker: (await add("a", 1))[0]!,
    folder,
    hasIperf: hasIperf(),
    hasShares: shares !== undefined,
    wires: means && new Wires(means, options.delayMs || STEPS_DELAY_MS, folder),
    isDelayed: options.delayMs > 0,
    warmUpMaxMs: options.warmUpMaxMs,
    described: new Set(),
  };
}

function newPart({ seed }: ExperimentOptions): PartResults {
  // Where the files are is nobody else's business.
  const command = ["npm run experiments --", ...process.argv.slice(2)]
    .join(" ")
    .replace(/ --(out|from)[ =]\S+/g, "")
    .replace(/ --$/, "");
  const nothing = { points: [], courses: [], calms: [], problems: [] };
  return { startedAt: new Date().toISOString(), command, seed, durationS: 0, ...nothing };
}

/** Does all jobs, and writes what there is after each. */
async function run(options: ExperimentOptions, earlier: Results | undefined) {
  const endMs = sharedNowMs() + options.budgetMs;
  const loadBefore = Math.max(loadavg()[0]!, earlier?.loadBefore ?? 0);
  const site = await makeSite(options);
  const fresh: Partial<Record<PartName, PartResults>> = {};
  const resultsNow = (): Results => ({
    machine: machineAt(site.folder),
    systems: [...new Set([...(earlier?.systems ?? []), ...site.described])],
    linkMbit: options.linkMbit,
    delayMs: options.delayMs,
    delayMeans: site.wires?.means ?? null,
    hasShares: site.hasShares,
    loadBefore,
    parts: { ...earlier?.parts, ...fresh },
  });
  const progress = new Progress();
  const jobs = jobsOf(options);
  let hasFailed = false;
  for (const [index, job] of jobs.entries()) {
    const own = fresh[job.part] ?? newPart(options);
    fresh[job.part] = own;
    const fromMs = sharedNowMs();
    const left = jobs.slice(index);
    const untilMs = fromMs + allowanceMs(left, endMs - fromMs);
    const onceMs = left.reduce((sum, each) => sum + each.onceMs, 0);
    const wantedMs = left.reduce((sum, each) => sum + each.moreMs, onceMs);
    progress.expect(Math.max(onceMs, Math.min(wantedMs, endMs - fromMs)));
    progress.say(`${job.part}: ${job.title}`);
    const fail = (problem: string, counts: boolean) => {
      own.problems.push(`${job.title}: ${problem.split("\n")[0]!.replaceAll(site.folder, "")}`);
      progress.say(`${job.title}: ${problem}`);
      // That another system does not get up again is a result, too.
      hasFailed ||= counts && job.system === "kmmr";
    };
    const onPoint = (point: Point) => {
      own.points.push(point);
      progress.say(formatPoint(point));
      if (point.settledMs !== null) return;
      const what = point.recoveryMs === null ? "it did not serve" : "not all masters had caught up";
      const where = `scenario ${point.scenario}, ${point.victim}, ${point.flood ?? "calm"}`;
      fail(`${what} in time after a flood (${where}), and was started anew`, point.without === null);
    };
    const check = () => {
      if (sharedNowMs() > untilMs + job.onceMs + OVERDUE_MS) throw new Error("it took far too long");
    };
    try {
      await job.run({ site, untilMs, results: resultsNow(), own, onPoint, check });
    } catch (error) {
      fail(`not all was measured: ${messageOf(error)}`, true);
    }
    const tookS = Math.round((sharedNowMs() - fromMs) / 1_000);
    own.durationS += tookS;
    progress.say(`${job.part}: ${job.title} took ${tookS} s`);
    try {
      if (options.out !== undefined) writeResults(resultsNow(), options.out);
    } catch (error) {
      // The last time it counts.
      progress.say(`could not write the results so far: ${messageOf(error)}`);
    }
  }
  progress.end();
  return { results: resultsNow(), hasFailed };
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2));
  if (options.help) {
    process.stdout.write(HELP);
    return Exit.measured;
  }
  const earlier = options.from === undefined ? undefined : readResults(options.from);
  let outcome = earlier && { results: earlier, hasFailed: false };
  if (outcome === undefined || options.parts.length > 0) {
    if (
      earlier !== undefined &&
      (earlier.linkMbit !== options.linkMbit || earlier.delayMs !== options.delayMs)
    )
      throw new UsageError(`those results are of --link ${earlier.linkMbit} --delay ${earlier.delayMs}`);
    const lacksDelay = () => options.delayMs > 0 && delayMeans() === undefined;
    const missing = missingForNetwork() ?? (lacksDelay() ? DELAY_HINT : undefined);
    if (missing !== undefined) {
      say(`no experiments here: ${missing}`);
      return Exit.usage;
    }
    enterOwnNetwork();
    outcome = await run(possible(options), earlier);
  }
  const { results, hasFailed } = outcome;
  if (options.out !== undefined) say(`results: ${writeResults(results, options.out).join(", ")}`);
  // A pipe takes a long text bit by bit, and the process is about to end.
  await new Promise((resolve) => process.stdout.write(printed(results, options.output), resolve));
  return hasFailed ? Exit.failure : Exit.measured;
}

try {
  process.exitCode = await main();
} catch (error) {
  const isUsage = error instanceof UsageError;
  say(
    isUsage
      ? `${error.message}\nnpm run experiments -- --help shows what there is`
      : `experiments failed: ${messageOf(error)}`,
  );
  process.exitCode = isUsage ? Exit.usage : Exit.failure;
}
// A connection or timer that is left must not keep it alive.
process.exit();
