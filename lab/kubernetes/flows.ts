/**
 * `npm run conformance:flows`: what Kubernetes does on nodes and promises of its API, calm and again in each trouble, on
 * KmMR and on etcd. Exits with 1 when a flow fails on KmMR, with 3 when apiservers have storage errors in a round
 * on KmMR only.
 */
import assert from "node:assert/strict";
import { Command, Option } from "commander";
import type { Cluster } from "../clusters/cluster.ts";
import { Api } from "./api.ts";
import { APISERVER_OPTIONS, type Flows, runFlow, type Shared } from "./flow.ts";
import { startNodes } from "./kwok.ts";
import { atLeast, failure, inSession, type Session, storeOption } from "./session.ts";
import { startReady } from "./steps.ts";
import { type ErrorCounts, kindsBetween, lastLineOf, logOf, storageErrors } from "./storage-errors.ts";
import { afterwards, lastFlows, readsByStream, storageFlows } from "./storage-flows.ts";
import { isOutage, LIES, TROUBLES, untilReady, withoutQuorum } from "./troubles.ts";
import { workloadFlows } from "./workload-flows.ts";

const NODES = 3;

const options = new Command("conformance:flows")
  .description("Runs Kubernetes with simulated nodes on a store, calm and in trouble. Needs Go.")
  .addOption(storeOption())
  .addOption(
    new Option("--trouble <kind...>", "all flows run once in each")
      .choices(Object.keys(TROUBLES))
      .default(Object.keys(TROUBLES)),
  )
  .option("--masters <n>", "members of the store, each with a kube-apiserver", atLeast(4), 4)
  .option("--keep", "keep all logs also when nothing failed", false)
  .parse()
  .opts<{ store: Cluster["name"][]; trouble: string[]; masters: number; keep: boolean }>();

/** Runs them all at once; gives how many failed. */
async function runFlows(flows: Flows, shared: Shared): Promise<number> {
  let failed = 0;
  const running = Object.entries(flows).map(async ([name, flow]) => {
    const startedMs = performance.now();
    const line = () => `${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} s  ${name}`;
    try {
      await runFlow(flow, shared);
      console.log(`ok     ${line()}`);
    } catch (error) {
      failed += 1;
      console.log(`FAILED ${line()}\n    ${error}`);
    }
  });
  await Promise.all(running);
  return failed;
}

/** The kinds of storage errors, each with the round in which it came; and for each, where it was seen. */
type Errors = Map<string, string>;

async function runRounds(session: Session): Promise<Errors> {
  const { plane, store, kwok } = session;
  await startReady(plane, APISERVER_OPTIONS);
  const all = plane.apiServers.map((server) => new Api(server));
  const apis = all.slice(0, 3) as [Api, Api, Api];
  const errors: Errors = new Map();
  const counts = new Map<Api, ErrorCounts>();
  const endRound = async (round: string, among: readonly Api[] = all): Promise<void> => {
    for (const api of among) {
      const now = await storageErrors(api, plane.directory);
      // Which requests an outage meets is chance, so all outages count as one round.
      const when = isOutage(round, api === all.at(-1)) ? "outage" : round;
      const log = logOf(api, plane.directory);
      for (const kind of kindsBetween(counts.get(api) ?? new Map(), now)) {
        const line = lastLineOf(kind, log) ?? "in its metrics";
        errors.set(`${when}: ${kind}`, `${api.server.name}, round "${round}": ${line}`);
      }
      counts.set(api, now);
    }
  };
  await endRound("start");
  await withoutQuorum(session, all);
  console.log("ok               without a quorum nobody is ready, caches answer, and nothing is lost");
  await endRound("no quorum");
  // Nobody would start it again where it lost its lease.
  await plane.startController("kube-controller-manager", apis[0].server, ["--leader-elect=false"]);
  const schedulers = [await plane.startController("kube-scheduler", apis[1].server, [])];
  await startNodes(kwok, plane, apis[2], NODES);
  let failed = 0;
  for (const [name, begin] of Object.entries(TROUBLES)) {
    if (!options.trouble.includes(name)) continue;
    console.log(`trouble: ${name}`);
    const end = await begin(session, all);
    for (const flows of [{ ...workloadFlows, ...storageFlows() }, lastFlows]) {
      failed += await runFlows(flows, { plane, store, apis, schedulers });
    }
    await end();
    // A liar's own apiserver may be told anything.
    const trusted = LIES.includes(name) ? apis : all;
    await untilReady(trusted);
    if (trusted === all) failed += await runFlows(afterwards(all), { plane, store, apis, schedulers });
    await endRound(name, trusted);
  }
  for (const kind of errors.keys()) console.log(`storage error, ${kind}`);
  // Beside KmMR etcd only shows which errors are usual. While leader after leader is paused its leases may never end.
  if (failed > 0 && store.name === "etcd" && options.store.includes("kmmr"))
    console.log(`${failed} flows failed on etcd, which is not held against KmMR`);
  else assert.ok(failed === 0, `${failed} flows FAILED`);
  return errors;
}

async function main(): Promise<number> {
  const errors: { kmmr?: Errors; etcd?: Errors } = {};
  for (const name of options.store)
    errors[name] = await inSession(name, { ...options, apiservers: options.masters }, runRounds);
  console.log(
    `all flows passed on ${options.store.includes("kmmr") ? "KmMR" : "etcd"}${readsByStream() ? "" : "; RangeStream was not tried, which needs Kubernetes 1.37"}`,
  );
  if (errors.kmmr === undefined || errors.etcd === undefined) return 0;
  const own = [...errors.kmmr.keys()].filter((kind) => !errors.etcd!.has(kind));
  console.log(`storage errors on KmMR only: ${own.join("; ") || "none"}`);
  for (const kind of own) console.log(`  ${errors.kmmr.get(kind)}`);
  return own.length === 0 ? 0 : 3;
}

process.exit(await main().catch(failure));
