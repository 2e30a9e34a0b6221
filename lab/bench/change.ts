/**
 * `npm run bench:change`: this checkout beside another one, and beside an etcd of three members, in many short rounds that take
 * turns. A machine's speed drifts by far more than most changes make: only neighbouring rounds are compared.
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Cluster } from "../clusters/cluster.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { type Measurement, measure } from "./measurement.ts";
import { BenchExit, type BenchOptions, parseOptions, UsageError } from "./options.ts";
import { ratioOf, said } from "./ratio.ts";
import { runMain } from "./run-main.ts";
import { Session } from "./session.ts";
import { median } from "./summary.ts";
import type { Workload } from "./workload.ts";

const USAGE = `npm run bench:change -- FOLDER [options]

Measures this checkout beside the one in FOLDER, where npm ci has run, and beside an etcd of three members.
Options are those that npm run bench has for workloads, with other defaults; --only kmmr leaves etcd out.

Example:
  git worktree add ../before HEAD~1 && npm ci --prefix ../before
  npm run bench:change -- ../before --workloads put-1,put-64

Exit codes: 0 measured; 1 failed; 2 wrong use; 3 a workload is more than 3 % slower, beyond doubt.
`;
const DEFAULTS = "--rounds=12 --duration=1 --warmup=8 --keys=20000 --workloads=put-1,put-64,get-64,mix-64";
const RATE_RATIO_MIN = 0.97;
/** Before each round, so that the cluster of the round before has come to rest. */
const RUN_UP_MS = 300;
const WARM_UP_TURN_MS = 2_000;

const FIGURES = {
  "a second": (round) => round.operationsPerSecond,
  "p99 us": (round) => 1000 * round.latency.p99Ms,
  "cpu us": (round) => (1000 * total(round, "cpuMs")) / round.operations,
  "MiB each": (round) => total(round, "rssBytes") / round.members.length / 2 ** 20,
} satisfies Record<string, (round: Measurement) => number>;

function total({ members }: Measurement, field: "cpuMs" | "rssBytes"): number {
  return members.reduce((sum, member) => sum + member[field], 0);
}

/** The rounds of each session. */
async function inTurns(sessions: readonly Session[], workload: Workload, options: BenchOptions) {
  const { warmupMs, durationMs, rounds } = options;
  // In turns, too: code that gets hot in a young master is compiled later (node/v8-flags.ts), and stays slower for minutes.
  for (let warmedMs = 0; warmedMs < warmupMs; warmedMs += WARM_UP_TURN_MS) {
    for (const session of sessions.filter(({ target }) => target.name === "kmmr"))
      await measure(session, workload, 0, { warmupMs: RUN_UP_MS, durationMs: WARM_UP_TURN_MS });
  }
  const measured = new Map(sessions.map((session) => [session, [] as Measurement[]]));
  for (let round = 1; round <= rounds; round++) {
    if (process.stderr.isTTY) process.stderr.write(`${workload.name}: round ${round} of ${rounds}\r`);
    // Each checkout follows the other as often as it goes before it.
    const order = round % 2 === 0 ? sessions : [sessions[1]!, sessions[0]!, ...sessions.slice(2)];
    for (const session of order) {
      measured
        .get(session)!
        .push(await measure(session, workload, round, { warmupMs: RUN_UP_MS, durationMs }));
    }
  }
  return [...measured.values()];
}

/** Prints one workload; false where it has become slower. */
function report(workload: string, measured: readonly Measurement[][], json: boolean): boolean {
  let isKept = true;
  for (const [figure, of] of Object.entries(FIGURES)) {
    const [now, before, etcd] = measured.map((rounds) => rounds.map(of));
    const row = {
      workload,
      figure,
      now: median(now!),
      ofBefore: ratioOf(now!, before!),
      ofEtcd: etcd && ratioOf(now!, etcd),
    };
    if (figure === "a second" && row.ofBefore.high < RATE_RATIO_MIN) isKept = false;
    const beside = `${said(row.ofBefore)} of before${row.ofEtcd ? `, ${said(row.ofEtcd)} of etcd` : ""}`;
    const line = `${workload.padEnd(14)}${row.now.toFixed(0).padStart(8)} ${figure.padEnd(9)} ${beside}`;
    process.stdout.write(`${json ? JSON.stringify(row) : line}\n`);
  }
  return isKept;
}

async function compare(checkout: string, options: BenchOptions): Promise<number> {
  const folder = temporaryFolder();
  const { members, clientTls } = options;
  const clusters: Cluster[] = [];
  const sessions: Session[] = [];
  try {
    // Masters that are the first to run from a checkout strip its types, which takes them 28 MiB for good.
    for (const [name, from] of Object.entries({ now: {}, before: { checkout } })) {
      const first = await startCluster("kmmr", {
        members,
        clientTls,
        folder: join(folder, `${name}-first`),
        ...from,
      });
      await first.stop();
    }
    clusters.push(await startCluster("kmmr", { members, clientTls, folder: join(folder, "now") }));
    clusters.push(
      await startCluster("kmmr", { members, clientTls, folder: join(folder, "before"), checkout }),
    );
    if (options.clusters.includes("etcd")) {
      clusters.push(
        await startCluster("etcd", { members: options.etcdMembers, clientTls, folder: join(folder, "etcd") }),
      );
    }
    for (const cluster of clusters) sessions.push(await Session.open(cluster, options));
    for (const session of sessions) await session.preload(() => {});
    let exit: number = BenchExit.ok;
    for (const workload of options.workloads) {
      const measured = await inTurns(sessions, workload, options);
      if (!report(workload.name, measured, options.output === "json")) exit = BenchExit.goalMissed;
    }
    return exit;
  } finally {
    for (const session of sessions) session.close();
    for (const cluster of clusters) await cluster.stop();
  }
}

async function main([checkout = "--help", ...given]: readonly string[]): Promise<number> {
  const options = parseOptions([...DEFAULTS.split(" "), ...given]);
  if (checkout === "--help" || options.help) {
    process.stdout.write(USAGE);
    return BenchExit.ok;
  }
  if (!existsSync(join(checkout, "node_modules")))
    throw new UsageError(`${checkout} is no checkout in which npm ci has run`);
  if (options.rounds < 2) throw new UsageError("--rounds: it takes two to say how sure a figure is");
  return compare(resolve(checkout), options);
}

await runMain(main);
