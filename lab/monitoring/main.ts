/**
 * `npm run monitoring`: a real Prometheus on a cluster, with the alerts and the board of deploy/monitoring. While all is well
 * each figure is there and no alert is; then masters die until no quorum is left, come back, and one lies, and their alerts come.
 * Needs Prometheus (Debian: prometheus). Exits with 1 when something is missing.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Command } from "commander";
import { parse } from "yaml";
import { z } from "zod";
import { integerOption } from "../../src/cli/output-option.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { runKmmr } from "../clusters/command.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { ETCD_SERIES } from "./etcd-series.ts";
import { Prometheus } from "./prometheus.ts";

const folder = fileURLToPath(new URL("../../deploy/monitoring/", import.meta.url));
const alertsFile = join(folder, "kmmr-alerts.yaml");

const rulesSchema = z.object({
  groups: z.array(z.object({ rules: z.array(z.object({ alert: z.string(), expr: z.string() })) })),
});
const boardSchema = z.object({
  panels: z.array(z.object({ title: z.string(), targets: z.array(z.object({ expr: z.string() })) })),
});

/** What a busy machine raises by itself: said, and not held against anybody. */
const OF_THE_MACHINE: ReadonlySet<string> = new Set(["KmmrSlowDisk", "KmmrLeadersChange"]);
/** Until rates have something to count. */
const WARM_UP_MS = 20_000;
const PATIENCE_MS = 30_000;

const { members } = new Command("monitoring")
  .description("Tries the alerts and the board in a real Prometheus, calm and in trouble.")
  .option("--members <n>", "masters of the cluster", integerOption(4, 10), 4)
  .parse()
  .opts<{ members: number }>();

let problems = 0;

function report(what: string, isRight: boolean): void {
  if (!isRight) problems += 1;
  process.stdout.write(`${isRight ? "ok   " : "WRONG"} ${what}\n`);
}

async function comes(isThere: () => Promise<boolean>): Promise<boolean> {
  for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs; await sleep(500)) {
    if (await isThere()) return true;
  }
  return false;
}

async function main(): Promise<void> {
  execFileSync("promtool", ["test", "rules", join(folder, "kmmr-alerts.test.yaml")], { stdio: "inherit" });
  const { groups } = rulesSchema.parse(parse(readFileSync(alertsFile, "utf8")));
  const rules = new Map(
    groups.flatMap((group) => group.rules.map(({ alert, expr }) => [alert, expr] as const)),
  );
  const { panels } = boardSchema.parse(JSON.parse(readFileSync(join(folder, "kmmr-dashboard.json"), "utf8")));
  const scratch = temporaryFolder();
  const cluster = await startCluster("kmmr", { members, clientTls: false, folder: scratch });
  const prometheus = await Prometheus.start(cluster, join(scratch, "prometheus"), alertsFile);
  const endpoints = `--endpoints=${cluster.members.map(({ clientUrl }) => clientUrl).join(",")}`;
  const isRaised = async (alert: string): Promise<boolean> =>
    (await prometheus.ask(rules.get(alert)!)).length > 0;

  for (const endMs = performance.now() + WARM_UP_MS; performance.now() < endMs; await sleep(300)) {
    await runKmmr(scratch, "put", "a", "1", endpoints);
    await runKmmr(scratch, "get", "a", endpoints);
  }
  for (const series of ETCD_SERIES) report(`etcd's ${series}`, (await prometheus.ask(series)).length > 0);
  for (const { title, targets } of panels) {
    for (const { expr } of targets) {
      const expression = expr.replaceAll('"$job"', '"kmmr"').replaceAll("$__rate_interval", "15s");
      // Nothing has failed yet.
      const mayBeEmpty = expr.includes('grpc_code!="OK"');
      report(`board: ${title}`, mayBeEmpty || (await prometheus.ask(expression)).length > 0);
    }
  }
  for (const alert of rules.keys()) {
    const isQuiet = !(await isRaised(alert));
    if (isQuiet || !OF_THE_MACHINE.has(alert)) report(`all is well: no ${alert}`, isQuiet);
    else process.stdout.write(`busy  ${alert}: this machine has much to do\n`);
  }

  const [victim, liar] = cluster.members;
  const f = faultsTolerated(members);
  const dying = cluster.members.slice(0, f + 1).map(({ name }) => name);
  for (const name of dying.slice(0, f)) cluster.kill(name);
  for (const alert of ["KmmrMasterAway", "KmmrNoFaultTolerated"]) {
    report(`${f} of ${members} died: ${alert}`, await comes(() => isRaised(alert)));
  }
  await runKmmr(scratch, "put", "a", "2", endpoints, `--timeout=${PATIENCE_MS}`);
  report("the others write: no KmmrNoWrites", await comes(async () => !(await isRaised("KmmrNoWrites"))));
  cluster.kill(dying[f]!);
  report("one more died: KmmrNoWrites", await comes(() => isRaised("KmmrNoWrites")));
  for (const name of dying) await cluster.restart(name);
  for (const alert of ["KmmrMasterAway", "KmmrNoWrites"]) {
    report(`they are back: no ${alert}`, await comes(async () => !(await isRaised(alert))));
  }
  await runKmmr(scratch, "demo", "lie", liar!.name, "false-state");
  const client = new EtcdClient(victim!.clientUrl, {}, PATIENCE_MS);
  const isOnRecord = await comes(async () => {
    // States are signed at checkpoints, and a quiet cluster makes none by itself.
    await client.call(kmmrRpcs.signState, {}).catch(() => {});
    return isRaised("KmmrMasterDissented");
  });
  client.close();
  report("a master signs a false state: KmmrMasterDissented", isOnRecord);
  report("that convicts nobody", !(await isRaised("KmmrMasterCaught")));
  await runKmmr(scratch, "demo", "lie", liar!.name);
  report("a master lies: KmmrMasterCaught", await comes(() => isRaised("KmmrMasterCaught")));
  await prometheus.stop();
  await cluster.stop();
}

await main();
process.exit(problems === 0 ? 0 : 1);
