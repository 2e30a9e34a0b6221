/**
 * `npm run clusterset`: four sites that do not trust each other share a store, and the fourth attacks the unmodified programs that work
 * on it: on one etcd, and on KmMR with rules. Exits with 1 when something comes otherwise than docs/clusters.md says, with 2 when
 * this machine lacks something for a trial that was named, and with 3 when only a takeover was slower than its goal.
 */
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { Argument, Command, Option } from "commander";
import { formatTable } from "../../src/cli/table.ts";
import { keepFolder, temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { databases } from "./databases.ts";
import { sharedHub } from "./hub.ts";
import { karmada } from "./karmada.ts";
import { locks, QUOTA_BYTES } from "./locks.ts";
import { SITES, Sites, type Trial } from "./sites.ts";

const TRIALS: readonly Trial[] = [locks, databases, sharedHub, karmada];
const USUAL: readonly string[] = ["locks", "patroni", "hub"];
const STORES = ["etcd", "kmmr"] as const;
type StoreKind = (typeof STORES)[number];

async function tryOn(kind: StoreKind, { name, clientTls, run }: Trial, directory: string): Promise<Sites> {
  const folder = join(directory, `${name}-${kind}`);
  console.log(`\n${name}, on ${kind === "etcd" ? "one etcd that all share" : "KmMR with rules"}:`);
  const options = { members: SITES.length, clientTls, folder, quotaBytes: QUOTA_BYTES };
  const sites = new Sites(await startCluster(kind, options), folder);
  try {
    await run(sites);
  } finally {
    await sites.ending.disposeAsync();
  }
  if (sites.hasRules)
    console.log(
      `ok       during the attacks a put and a get of south took ${Math.ceil(sites.longestWaitMs)} ms at most`,
    );
  if (sites.isGoalMissed) process.exitCode ??= 3;
  return sites;
}

async function tryAll(names: readonly string[], kinds: readonly StoreKind[], directory: string) {
  const rows: string[][] = [];
  for (const trial of TRIALS.filter(({ name }) => names.includes(name))) {
    const missing = trial.missing?.();
    if (missing !== undefined) {
      rows.push([trial.name, `(${missing})`, ...kinds.map(() => "left out")]);
      if (names !== USUAL) process.exitCode = 2;
      continue;
    }
    const runs: Sites[] = [];
    for (const kind of kinds) runs.push(await tryOn(kind, trial, directory));
    for (const what of runs[0]!.outcomes.keys()) {
      rows.push([trial.name, what, ...runs.map(({ outcomes }) => outcomes.get(what)!)]);
    }
  }
  const head = ["TRIAL", "THE HOSTILE SITE TRIES TO", ...kinds.map((kind) => kind.toUpperCase())];
  process.stdout.write(`\n${formatTable(head, rows)}`);
}

const trials = new Argument(
  "[trials...]",
  "what to try; hub and karmada need Go, and are built the first time",
)
  .choices(TRIALS.map(({ name }) => name))
  .default(USUAL);

await new Command("clusterset")
  .description("Four sites share a store, and one of them is hostile: on one etcd, and on KmMR with rules.")
  .addArgument(trials)
  .addOption(new Option("--only <store>", "one of the two").choices(STORES))
  .action(async (names: readonly string[], { only }: { readonly only?: StoreKind }) => {
    const directory = temporaryFolder();
    // PostgreSQL does not run as root.
    chmodSync(directory, 0o711);
    try {
      await tryAll(names, only === undefined ? STORES : [only], directory);
    } catch (error) {
      console.error(error instanceof Error ? error.message : error);
      console.error(`logs are kept in ${keepFolder(directory)}`);
      process.exitCode = 1;
    }
  })
  .parseAsync();
