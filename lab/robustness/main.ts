/**
 * `npm run robustness`: etcd's own client in Go puts, gets, deletes, compares, uses leases, watches and compacts, while members are
 * killed, paused, cut off, have full disks and wrong clocks, and lie;
 * then all that it saw is checked for one order that fits (porcupine, as in etcd's own robustness tests).
 * Exits with 1 when something does not fit, watches, compactions or streams were left untried, or the liar told no lie;
 * 2 when the troubles cannot be had, 3 when another one never came or writes waited too long.
 */
import { json } from "node:stream/consumers";
import { Command, Option } from "commander";
import { z } from "zod";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { LIE_NAMES, type LieName } from "../../src/lies/lies.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { keepFolder, spawnBound, temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { enterOwnNetwork } from "../experiments/network.ts";
import { buildClient } from "./build.ts";
import { Machines, missingForMachines } from "./machines.ts";
import { LASTING_LIE, MACHINE_TROUBLES, Nemesis, TROUBLES, type Trouble } from "./nemesis.ts";

/** For each master in trouble, since each may be the next to lead: what one faulty leader may cost (docs/attacks.md). */
const WAIT_MAX_MS = 3_000;

interface Options {
  readonly seconds: number;
  readonly members: number;
  readonly seed?: number;
  readonly trouble: readonly Trouble[];
  readonly lie: LieName;
  readonly store: "kmmr" | "etcd";
  readonly keep?: true;
  readonly output: "table" | "json";
}

const reportSchema = z.object({
  asked: z.int(),
  failed: z.int(),
  unknownDone: z.int(),
  revisions: z.int(),
  expired: z.int(),
  longestWithoutWriteMs: z.int(),
  watches: z.int(),
  watchEvents: z.int(),
  resumed: z.int(),
  progressed: z.int(),
  compactions: z.int(),
  compactedWatches: z.int(),
  compactedReads: z.int(),
  pastReads: z.int(),
  streams: z.int(),
  roamingFailed: z.int(),
  roamingLongestMs: z.int(),
  violations: z.array(z.string()),
});
type Report = z.infer<typeof reportSchema>;

async function work(
  program: string,
  cluster: Cluster,
  nemesis: Nemesis,
  options: Options,
  seed: number,
): Promise<Report> {
  const { tls } = cluster;
  const endpoints = cluster.members
    .filter((member) => member !== nemesis.liar)
    .map(({ clientUrl }) => clientUrl);
  const parameters = [`--endpoints=${endpoints.join(",")}`, `--seed=${seed}`];
  if (tls !== undefined) parameters.push(`--cacert=${tls.cacert}`, `--cert=${tls.cert}`, `--key=${tls.key}`);
  const child = spawnBound(program, parameters, { stdio: ["pipe", "pipe", "inherit"] });
  const answer = json(child.stdout!);
  const endMs = performance.now() + options.seconds * 1000;
  await nemesis.run(() => performance.now() >= endMs);
  child.stdin!.end();
  return reportSchema.parse(await answer);
}

async function run(options: Options): Promise<number> {
  const seed = options.seed ?? Date.now() % 1_000_000;
  const isJson = options.output === "json";
  const log = (line: string): void => {
    if (!isJson) process.stdout.write(`${line}\n`);
  };
  const needsMachines = MACHINE_TROUBLES.some((kind) => options.trouble.includes(kind));
  const parts = { disk: options.trouble.includes("disk"), clock: options.trouble.includes("clock") };
  const missing = missingForStore(options) ?? (needsMachines ? missingForMachines(parts) : undefined);
  if (missing !== undefined) {
    process.stderr.write(`${missing}\n`);
    return 2;
  }
  // While Go can still fetch its modules.
  const program = buildClient("robustness");
  if (needsMachines) enterOwnNetwork("--mount");
  const folder = temporaryFolder();
  const { members } = options;
  const machines = needsMachines ? await Machines.make(members, folder, parts) : undefined;
  const cluster = await startCluster(options.store, {
    members,
    clientTls: options.store === "kmmr",
    folder,
    ...(machines && {
      hosts: machines.hosts,
      nodeFlags: [`--import=${new URL("./ear.ts", import.meta.url)}?${options.lie}`],
    }),
  });
  const startedMs = performance.now();
  const faults = options.store === "kmmr" ? faultsTolerated(members) : Math.floor((members - 1) / 2);
  const nemesis = new Nemesis({
    cluster,
    folder,
    machines,
    troubles: options.trouble,
    lie: options.lie,
    faults,
    seed,
    log: (line) => log(`${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} s  ${line}`),
  });
  log(`${cluster.description}, ${members} members, seed ${seed}, ${options.seconds} s`);
  const keep = (): void => {
    machines?.unmount(true);
    process.stderr.write(`logs and data: ${keepFolder(folder)}\n`);
  };
  const report = await work(program, cluster, nemesis, options, seed)
    .finally(() => cluster.stop())
    .catch((error: unknown) => {
      keep();
      throw error;
    });
  const troubles = Object.fromEntries(nemesis.counts);
  const missed = options.trouble.filter((kind) => !(kind in troubles)).map((kind) => `${kind} never came`);
  if (options.store === "kmmr" && report.longestWithoutWriteMs > faults * WAIT_MAX_MS)
    missed.push(`writes waited for more than ${faults * WAIT_MAX_MS} ms`);
  if (isJson)
    process.stdout.write(
      `${JSON.stringify({ store: options.store, members, seed, troubles, ...report, missed })}\n`,
    );
  else print(report, missed);
  const isRight = report.violations.length === 0;
  if (options.keep || !isRight) keep();
  // Other troubles may not fit into a short run. A lie that was not told is a broken test.
  const isUntold = options.trouble.includes("lie") && !("lie" in troubles);
  return !isRight || isUntold ? 1 : missed.length > 0 ? 3 : 0;
}

function missingForStore({ store, trouble, members }: Options): string | undefined {
  const isMixed = trouble.includes("lie") && trouble.some((kind) => kind !== "lie");
  if (store === "kmmr")
    return isMixed && faultsTolerated(members) < 2
      ? "the liar is all that so few members bear: give --members 7, or lie as the only trouble"
      : undefined;
  if (trouble.includes("clock")) return "libfaketime does not reach programs in Go: leave out clock for etcd";
  return trouble.includes("lie") ? "only KmMR can be told to lie: leave out lie for etcd" : undefined;
}

function print(report: Report, missed: readonly string[]): void {
  const { asked, failed, unknownDone, revisions, expired, longestWithoutWriteMs, violations } = report;
  const { watches, watchEvents, resumed, progressed, roamingFailed, roamingLongestMs } = report;
  const { compactions, compactedWatches, compactedReads, pastReads, streams } = report;
  process.stdout.write(
    `${asked} requests, ${failed} failed, ${unknownDone} done without an answer; ${revisions} revisions, ${expired} by the ` +
      `end of leases; longest time without an acknowledged write: ${longestWithoutWriteMs} ms\n` +
      `${watches} random watches saw ${watchEvents} events, and were resumed at another member ${resumed} times; ` +
      `${progressed} were told how far they are\n` +
      `${compactions} compactions ended ${compactedWatches} watches and refused ${compactedReads} reads; ` +
      `${pastReads} reads at past revisions and ${streams} streams were answered\n` +
      `of clients that know all members ${roamingFailed} requests failed; the longest took ${roamingLongestMs} ms\n`,
  );
  for (const miss of missed) process.stdout.write(`missed: ${miss}\n`);
  for (const violation of violations) process.stdout.write(`WRONG: ${violation}\n`);
  if (violations.length === 0) process.stdout.write("all answers and watches fit one order\n");
}

function wholeNumber(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new Error(`a whole number is wanted, not ${text}`);
  return Number(text);
}

const command = new Command("robustness")
  .description(
    "Disturbs a cluster while etcd's own client works on it, and checks all that the client saw. Needs Go.",
  )
  .option("--seconds <n>", "how long", wholeNumber, 60)
  .option("--members <n>", "members of the cluster", wholeNumber, 4)
  .option("--seed <n>", "of troubles and requests (default: from the clock)", wholeNumber)
  .addOption(
    new Option(
      "--trouble <kind...>",
      "what happens to members; cut, disk and clock need Linux, root and iproute2, clock also libfaketime",
    )
      .choices(TROUBLES)
      .default(["kill", "pause"]),
  )
  .addOption(new Option("--lie <how>", "for the trouble lie").choices(LIE_NAMES).default(LASTING_LIE))
  .addOption(
    new Option("--store <name>", "etcd to see that the checks fit it, too")
      .choices(["kmmr", "etcd"])
      .default("kmmr"),
  )
  .option("--keep", "keep logs and data also when nothing is wrong")
  .addOption(new Option("--output <format>").choices(["table", "json"]).default("table"))
  .action(async (options: Options) => process.exit(await run(options)));

await command.parseAsync();
