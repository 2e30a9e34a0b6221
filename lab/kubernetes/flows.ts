/**
 * `npm run conformance:flows`: what Kubernetes does on nodes and promises of its API, calm and again in each trouble, on
 * KmMR and on etcd. Exits with 1 when a flow fails on KmMR, with 3 when apiservers have storage errors on KmMR only.
 */
import assert from "node:assert/strict";
import { Command, Option } from "commander";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { untilServing } from "../clusters/serving.ts";
import { Nemesis } from "../robustness/nemesis.ts";
import { Api } from "./api.ts";
import { APISERVER_OPTIONS, type Flows, type Stage, until } from "./flow.ts";
import { startNodes } from "./kwok.ts";
import { core } from "./objects.ts";
import { atLeast, failure, inSession, type Session, storeOption } from "./session.ts";
import { startReady } from "./steps.ts";
import { storageErrors } from "./storage-errors.ts";
import { lastFlows, readsByStream, storageFlows } from "./storage-flows.ts";
import { workloadFlows } from "./workload-flows.ts";

/** Begins a trouble, and gives what ends it. */
type Trouble = (session: Session) => Promise<() => Promise<unknown>>;

const NODES = 3;
const SERVING_AGAIN_MS = 60_000;

/** They befall the last master, which has no apiserver, or whoever leads. The lie comes last: a liar stays shut out. */
const TROUBLES: Readonly<Record<string, Trouble>> = {
  none: async () => async () => {},
  async kill({ store }) {
    const { name } = store.members.at(-1)!;
    store.kill(name);
    return () => store.restart(name);
  },
  async pause({ store }) {
    const pid = store.members.at(-1)!.pid!;
    process.kill(pid, "SIGSTOP");
    return async () => process.kill(pid, "SIGCONT");
  },
  async lead({ store: cluster, folder }) {
    const leaders = new Set<string>();
    let isOver = false;
    const log = (line: string) => leaders.add(line);
    const nemesis = new Nemesis({ cluster, folder, troubles: ["lead"], faults: 1, seed: 1, log });
    const running = nemesis.run(() => isOver);
    await until("a leader is paused", async () => leaders.size > 0);
    return async () => {
      isOver = true;
      await running;
      assert.ok(leaders.size > 1, "the leader has not moved");
    };
  },
  async lie({ store, folder }) {
    if (store.name === "etcd") return async () => console.log("etcd cannot be told to lie: that was calm");
    const { name, clientUrl } = store.members.at(-1)!;
    await runKmmr(folder, "demo", "lie", name);
    const liar = new EtcdClient(clientUrl, readTlsFiles(store.tls ?? {}), SERVING_AGAIN_MS);
    const isCaught = async () => (await liar.status()).errors.some((error) => error.startsWith("shut out"));
    return () => until(`${name} has lied and is shut out`, isCaught).finally(() => liar.close());
  },
};

const options = new Command("conformance:flows")
  .description("Runs Kubernetes with simulated nodes on a store, calm and in trouble. Needs Go.")
  .addOption(storeOption())
  .addOption(
    new Option("--trouble <kind...>", "all flows run once in each")
      .choices(Object.keys(TROUBLES))
      .default(Object.keys(TROUBLES)),
  )
  .option("--masters <n>", "members of the store; three have a kube-apiserver", atLeast(4), 4)
  .option("--keep", "keep all logs also when nothing failed", false)
  .parse()
  .opts<{ store: Cluster["name"][]; trouble: string[]; masters: number; keep: boolean }>();

let namespaces = 0;

/** Runs them all at once; gives how many failed. */
async function runFlows(flows: Flows, shared: Omit<Stage, "namespace" | "path">): Promise<number> {
  let failed = 0;
  const running = Object.entries(flows).map(async ([name, flow]) => {
    const namespace = `flow-${++namespaces}`;
    const path: Stage["path"] = (resource, group) =>
      `${group === undefined ? "/api/v1" : `/apis/${group}`}/namespaces/${namespace}/${resource}`;
    const startedMs = performance.now();
    const line = () => `${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} s  ${name}`;
    try {
      await shared.apis[0].apply("/api/v1/namespaces", core("Namespace", namespace));
      await flow({ ...shared, namespace, path });
      console.log(`ok     ${line()}`);
    } catch (error) {
      failed += 1;
      console.log(`FAILED ${line()}\n    ${error}`);
    }
  });
  await Promise.all(running);
  return failed;
}

/** Gives the kinds of storage errors. */
async function runRounds(session: Session): Promise<Set<string>> {
  const { plane, store, kwok } = session;
  await startReady(plane, APISERVER_OPTIONS);
  const apis = plane.apiServers.map((server) => new Api(server)) as [Api, Api, Api];
  // Nobody would start it again where it lost its lease.
  await plane.startController("kube-controller-manager", apis[0].server, ["--leader-elect=false"]);
  const schedulers = [await plane.startController("kube-scheduler", apis[1].server, [])];
  await startNodes(kwok, plane, apis[2], NODES);
  let failed = 0;
  for (const [name, begin] of Object.entries(TROUBLES)) {
    if (!options.trouble.includes(name)) continue;
    for (const { clientUrl } of store.members)
      await untilServing(clientUrl, store.tls, SERVING_AGAIN_MS, () => false);
    console.log(`trouble: ${name}`);
    const end = await begin(session);
    for (const flows of [{ ...workloadFlows, ...storageFlows() }, lastFlows]) {
      failed += await runFlows(flows, { plane, store, apis, schedulers });
    }
    await end();
  }
  const errors = await storageErrors(apis, plane.directory);
  for (const kind of errors) console.log(`storage error: ${kind}`);
  // Beside KmMR etcd only shows which errors are usual. While leader after leader is paused its leases may never end.
  if (failed > 0 && store.name === "etcd" && options.store.includes("kmmr"))
    console.log(`${failed} flows failed on etcd, which is not held against KmMR`);
  else assert.ok(failed === 0, `${failed} flows FAILED`);
  return errors;
}

async function main(): Promise<number> {
  const errors: { kmmr?: Set<string>; etcd?: Set<string> } = {};
  for (const name of options.store)
    errors[name] = await inSession(name, { ...options, apiservers: 3 }, runRounds);
  console.log(
    `all flows passed on ${options.store.includes("kmmr") ? "KmMR" : "etcd"}${readsByStream() ? "" : "; RangeStream was not tried, which needs Kubernetes 1.37"}`,
  );
  if (errors.kmmr === undefined || errors.etcd === undefined) return 0;
  const own = [...errors.kmmr].filter((kind) => !errors.etcd!.has(kind));
  console.log(`storage errors on KmMR only: ${own.join("; ") || "none"}`);
  return own.length === 0 ? 0 : 3;
}

process.exit(await main().catch(failure));
