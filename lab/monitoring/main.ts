/**
 * `npm run monitoring`: a real Prometheus on a cluster, with the alerts and the board of deploy/monitoring and of etcd's mixin.
 * While all is well each figure is there and no alert is; then come faults, and with each its alerts and panels.
 * Needs Prometheus (Debian: prometheus). Exits with 1 when something is wrong, else with 2 when something was skipped.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Command } from "commander";
import { integerOption } from "../../src/cli/output-option.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { Checks, comes, PATIENCE_MS, say } from "./checks.ts";
import { type Definitions, debiansMixin, etcdDefinitions, ownDefinitions, ownFolder } from "./definitions.ts";
import { ETCD_SERIES } from "./etcd-series.ts";
import { damagedState, fullStore, leadersChange, slowDisk, slowMasters, work } from "./faults.ts";
import { load } from "./load.ts";
import { masterLies, mastersDie } from "./losses.ts";
import { NeglectedMaster } from "./neglected-master.ts";
import { Prometheus } from "./prometheus.ts";
import { writeSizeTests } from "./sizes.ts";

/** Until rates have something to count. */
const WARM_UP_MS = 15_000;

const { members, etcdMixin } = new Command("monitoring")
  .description("Tries our alerts and board, and those of etcd, in a real Prometheus, calm and in trouble.")
  .option("--members <n>", "masters of the cluster", integerOption(4, 10), 4)
  .option("--etcd-mixin <file>", "JSON with its prometheusAlerts and grafanaDashboards (default: Debian's)")
  .parse()
  .opts<{ members: number; etcdMixin?: string }>();

/** None where it cannot be had, and why. */
function mixinDefinitions(scratch: string): Definitions & { readonly whyNone?: string } {
  if (etcdMixin !== undefined) return etcdDefinitions(readFileSync(etcdMixin, "utf8"));
  let mixin: ReturnType<typeof debiansMixin>;
  try {
    mixin = debiansMixin(join(scratch, "mixin"));
  } catch (error) {
    const why = String(error).split("\n")[0];
    const whyNone = `etcd's mixin needs --etcd-mixin, or jsonnet and Debian's etcd-server to download (${why})`;
    return { alerts: [], panels: [], whyNone };
  }
  say("--", `etcd's mixin is that of ${mixin.source}`);
  return etcdDefinitions(mixin.json);
}

async function main(): Promise<number> {
  const folder = temporaryFolder();
  const tests = [join(ownFolder, "kmmr-alerts.test.yaml"), writeSizeTests(folder)];
  execFileSync("promtool", ["test", "rules", ...tests], { stdio: "inherit" });
  const etcd = mixinDefinitions(folder);
  const cluster = await startCluster("kmmr", { members, clientTls: false, folder });
  const client = new EtcdClient(cluster.members.at(-1)!.clientUrl, {}, PATIENCE_MS);
  // Before the first scrape, and not from the metrics, which are what is tried.
  const { term: firstTerm } = await client.status();
  const rules = join(ownFolder, "kmmr-alerts.yaml");
  const prometheus = await Prometheus.start(cluster, join(folder, "prometheus"), rules);
  const checks = new Checks(prometheus, ownDefinitions(), etcd);
  if (etcd.whyNone !== undefined) checks.skip(etcd.whyNone);
  const scene = { cluster, folder, client, checks };

  checks.report("all are scraped", await comes(() => checks.gives(`sum(up) == ${members}`)));
  const scrapedSinceMs = Date.now();
  for (const endMs = performance.now() + WARM_UP_MS; performance.now() < endMs; await sleep(200))
    await work(client);
  for (const series of ETCD_SERIES) checks.report(`etcd 3.8 reads ${series}`, await checks.gives(series));
  await checks.panelsShow("all is well");
  await checks.allIsQuiet(async () => (await client.status()).term > firstTerm);

  const neglected = new NeglectedMaster(scene);
  const steps = {
    slowMasters,
    slowDisk,
    damagedState,
    fullStore,
    // Not before what is slow: among its many quick requests the slow ones would be less than one in a hundred.
    load,
    leadersChange: () => leadersChange(scene, scrapedSinceMs),
    certificateEnds: () => neglected.certificateEnds(),
    clockIsOff: () => neglected.clockIsOff(),
    mastersDie,
    masterLies,
    certificateIsNew: () => neglected.certificateIsNew(),
  };
  for (const [name, step] of Object.entries(steps)) {
    const startMs = performance.now();
    await step(scene);
    say("time", `${name}: ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
  }
  checks.finish();
  await neglected.stop();
  client.close();
  await prometheus.stop();
  await cluster.stop();
  return checks.exitCode;
}

process.exit(await main());
