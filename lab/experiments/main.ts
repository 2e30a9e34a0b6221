/** `npm run experiments`: the experiments of the paper, made again on this machine. */
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { UsageError } from "../bench/options.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { hasIperf } from "./bandwidth.ts";
import { missingForBftSmart } from "./bft-smart.ts";
import { DELAY_HINT, delayMeans, Wires } from "./delay.ts";
import { hasHping } from "./floods.ts";
import { enterOwnNetwork, missingForNetwork, Network, type NetworkHost } from "./network.ts";
import { type ExperimentOptions, HELP, parseOptions } from "./options.ts";
import { printed, readResults, writeResults } from "./report.ts";
import { TITLES } from "./results.ts";
import { messageOf, run } from "./run.ts";
import { Shares } from "./shares.ts";
import type { Site } from "./stage.ts";
import type { System } from "./subject.ts";
import { verdictOf } from "./verdict.ts";

const Exit = { reached: 0, failure: 1, usage: 2, missed: 3 } as const;
const WORK_NODES = 2;
/** From host to host in the part "steps": far more than the masters compute for a request. */
const STEPS_DELAY_MS = 10;

function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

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
    isUsual: options.isUsual && missing.etcd === undefined && isThere,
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
    isThorough: options.isThorough,
    described: new Set(),
  };
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2));
  if (options.help) {
    process.stdout.write(HELP);
    return Exit.reached;
  }
  const earlier = options.from === undefined ? undefined : readResults(options.from);
  let outcome = earlier && { results: earlier, hasFailed: false, isCutOff: false };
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
    outcome = await run(possible(options), await makeSite(options), earlier);
  }
  const { results, hasFailed, isCutOff } = outcome;
  if (options.out !== undefined) say(`results: ${writeResults(results, options.out).join(", ")}`);
  // A pipe takes a long text bit by bit, and the process is about to end.
  await new Promise((resolve) => process.stdout.write(printed(results, options.output), resolve));
  if (hasFailed) return Exit.failure;
  return isCutOff || verdictOf(results).some((each) => each.outcome === "missed")
    ? Exit.missed
    : Exit.reached;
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
