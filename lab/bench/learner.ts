/**
 * `npm run bench:learner`: what watchers on a learner cost the masters. The same writes with and without them, in turns, so
 * that the drift of the machine cancels out. Then what a put takes through a master and through the learner. Exits with 3
 * where the masters pay for the watchers.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { freePorts } from "../../src/cli/free-ports.ts";
import { formatTable } from "../../src/cli/table.ts";
import { fourMasters } from "../../src/cli/testing/masters.ts";
import { CONFIG_FILE, type PlannedMaster, writeDeployment } from "../../src/node/deployment.ts";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { spawnLogged, temporaryFolder } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import { figure } from "../operations/figures.ts";
import { connectTo } from "./connect.ts";
import { runLoad } from "./load.ts";
import { integerOption } from "./options.ts";
import { usageOf } from "./process-usage.ts";
import { PutRequester } from "./requester.ts";
import { Session } from "./session.ts";
import { median } from "./summary.ts";
import { WatchFleet } from "./watch-fleet.ts";

const COMMAND = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const START_TIMEOUT_MS = 120_000;
const WARMUP_MS = 2_000;
const ROUNDS = 3;
/** The goal is nothing; two rounds of the same kind differ by up to so much. */
const NOISE_PERCENT = 10;

const { values } = parseArgs({
  options: {
    watchers: { type: "string", default: "1000" },
    rate: { type: "string", default: "20" },
    seconds: { type: "string", default: "10" },
  },
});
const watchers = integerOption("--watchers", values.watchers, 1, 100_000);
const ratePerSecond = integerOption("--rate", values.rate, 1, 100_000);
const durationMs = 1_000 * integerOption("--seconds", values.seconds, 1, 3_600);

interface Round {
  /** Of one processor, all masters together. */
  readonly mastersShare: number;
  readonly learnerShare: number;
  readonly meanMs: number;
  readonly p99Ms: number;
  /** Until the watchers have a write, from its acknowledgement. */
  readonly watchDelayMs: number;
}

const folder = temporaryFolder();
const deployment = join(folder, "cluster");
const ports = await freePorts(11);

function start({ name, clientPort }: Pick<PlannedMaster, "name" | "clientPort">): ClusterMember {
  const config = join(deployment, name, CONFIG_FILE);
  const { pid } = spawnLogged(join(folder, `${name}.log`), process.execPath, [
    COMMAND,
    "node",
    "--config",
    config,
  ]);
  const clientUrl = `http://127.0.0.1:${clientPort}`;
  return { name, pid, clientUrl, dataDir: join(deployment, name, "data") };
}

function clusterOf(members: readonly ClusterMember[]): Cluster {
  const unused = () => Promise.reject(new Error("this bench kills nobody"));
  return {
    name: "kmmr",
    description: "KmMR",
    members,
    tls: undefined,
    kill: unused,
    restart: unused,
    stop: unused,
  };
}

async function measure(session: Session, learner: ClusterMember, count: number): Promise<Round> {
  const revision = await session.revision();
  const fleet = count > 0 ? await WatchFleet.open(clusterOf([learner]), count, revision) : undefined;
  const cpuMs = () => session.target.members.reduce((sum, { pid }) => sum + usageOf(pid!).cpuMs, 0);
  const learnerCpuMs = () => usageOf(learner.pid!).cpuMs;
  let [mastersMs, learnerMs] = [0, 0];
  const load = await runLoad({
    shape: { ratePerSecond },
    connections: session.connections,
    createRequester: () =>
      new PutRequester(session.keyspace, (written, sentMs) => fleet?.acknowledged(written, sentMs)),
    warmupMs: WARMUP_MS,
    durationMs,
    onWindow: (isOpen) => {
      fleet?.measure(isOpen);
      mastersMs = cpuMs() - mastersMs;
      learnerMs = learnerCpuMs() - learnerMs;
    },
  });
  if (load.failures.size > 0) throw new Error(`writes failed: ${[...load.failures.keys()].join(", ")}`);
  const watched = await fleet?.finish(0);
  if (watched !== undefined && watched.faults.length > 0) throw new Error(watched.faults[0]);
  return {
    mastersShare: mastersMs / load.windowMs,
    learnerShare: learnerMs / load.windowMs,
    meanMs: load.latency.meanMs(),
    p99Ms: load.latency.quantileMs(0.99),
    watchDelayMs: watched?.delayAfterAnswer.quantileMs(0.5) ?? 0,
  };
}

const planned = fourMasters(ports);
await writeDeployment(deployment, { masters: planned, clientTls: false });
const masters = planned.map(start);
const serving = ({ clientUrl }: ClusterMember) =>
  untilServing(clientUrl, undefined, START_TIMEOUT_MS, () => false);
await Promise.all(masters.map(serving));
const session = await Session.open(clusterOf(masters), {
  keys: 1_000,
  valueBytes: 256,
  connectionsPerMember: 1,
  seed: 1,
});
await session.preload(() => {});

const rounds = new Map<string, Round[]>();
const own = ["peer", "client", "console"].flatMap((kind, i) => [`--${kind}-port`, String(ports[8 + i])]);
const files = ["--cluster", deployment, "--master-data-dir", "data"];
const endpoints = masters.map(({ clientUrl }) => clientUrl).join(",");
await runKmmr(
  folder,
  "member",
  "add",
  "m5=127.0.0.1",
  "--observer",
  ...files,
  ...own,
  "--endpoints",
  endpoints,
);
const learner = start({ name: "m5", clientPort: ports[9]! });
await serving(learner);
// Code that is compiled while it runs is slower.
await measure(session, learner, watchers);
for (let round = 0; round < ROUNDS; round++) {
  for (const count of [0, watchers]) {
    const name = `${count} watchers on the learner`;
    rounds.set(name, [...(rounds.get(name) ?? []), await measure(session, learner, count)]);
  }
}

/** Of one client that waits for each answer. */
async function putMeanMs({ clientUrl }: ClusterMember): Promise<string> {
  const connection = await connectTo(clientUrl, undefined);
  const { latency } = await runLoad({
    shape: { inFlight: 1 },
    connections: [[connection]],
    createRequester: () => new PutRequester(session.keyspace),
    warmupMs: WARMUP_MS,
    durationMs,
  });
  connection.close();
  return latency.meanMs().toFixed(2);
}
const throughMaster = await putMeanMs(masters[0]!);
const throughLearner = await putMeanMs(learner);

const header = ["", "masters' CPU %", "learner's CPU %", "put mean ms", "p99 ms", "event after answer ms"];
const rows = [...rounds].map(([name, taken]) => {
  const of = (figure: (round: Round) => number, digits: number) => median(taken.map(figure)).toFixed(digits);
  return [
    name,
    of((round) => 100 * round.mastersShare, 1),
    of((round) => 100 * round.learnerShare, 1),
    of((round) => round.meanMs, 2),
    of((round) => round.p99Ms, 2),
    of((round) => round.watchDelayMs, 2),
  ];
});
console.log(`${ratePerSecond} puts a second, medians of ${ROUNDS} rounds of ${durationMs / 1_000} s`);
console.log(formatTable(header, rows, header.slice(1)));
console.log(
  `one client puts: mean ${throughMaster} ms through a master, ${throughLearner} ms through the learner`,
);
const [without, beside] = [...rounds.values()].map((taken) =>
  median(taken.map((round) => round.mastersShare)),
);
figure("the masters need more processor time", 100 * (beside! / without! - 1), "%", NOISE_PERCENT);
process.exit();
