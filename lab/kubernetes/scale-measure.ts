/** Fills a control plane through its API, and measures it. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Histogram } from "../bench/histogram.ts";
import { usageOf } from "../bench/process-usage.ts";
import { Api } from "./api.ts";
import { startNodes } from "./kwok.ts";
import { configMap, core, deployment } from "./objects.ts";
import type { Session } from "./session.ts";
import { eventually, startReady } from "./steps.ts";

/** As the options of scale.ts say. */
export interface Sizes {
  readonly nodes: number;
  readonly pods: number;
  readonly objects: number;
  readonly megabytes: number;
  readonly requests: number;
  readonly clients: number;
}

/** By their names, which end with the unit. Less is better. */
export type Figures = Map<string, number>;

const BULK = "/api/v1/namespaces/bulk/configmaps";
const PROBES = "/api/v1/namespaces/default/secrets";
const DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments";
const PODS_PER_DEPLOYMENT = 100;
const WRITERS = 64;
/** kubectl's. */
const PAGE = 500;
const PATIENCE_SECONDS = 1_800;
/** Else their own limits would be measured; and one that loses its lease on a busy machine ends. */
const CONTROLLER_OPTIONS = ["--kube-api-qps=500", "--kube-api-burst=1000", "--leader-elect=false"];

async function inParallel(
  count: number,
  atOnce: number,
  work: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
}

async function runPods(api: Api, pods: number): Promise<void> {
  for (let made = 0; made < pods; made += PODS_PER_DEPLOYMENT) {
    await api.apply(DEPLOYMENTS, deployment(`web-${made}`, Math.min(PODS_PER_DEPLOYMENT, pods - made), 1));
  }
  await eventually(`${pods} pods are ready`, PATIENCE_SECONDS, async () => {
    let ready = 0;
    for (const { status } of (await api.get(DEPLOYMENTS)).items) ready += status.readyReplicas ?? 0;
    return ready === pods || undefined;
  });
}

async function fill(apis: readonly Api[], { objects, megabytes }: Sizes): Promise<void> {
  await apis[0]!.apply("/api/v1/namespaces", core("Namespace", "bulk"));
  const sizeBytes = Math.round((megabytes * 1e6) / objects);
  await inParallel(objects, WRITERS, (number) => {
    const value = randomBytes(sizeBytes).toString("base64").slice(0, sizeBytes);
    return apis[number % apis.length]!.apply(BULK, configMap(`object-${number}`, value));
  });
}

async function listAll(api: Api, collection: string, expected: number): Promise<void> {
  let count = 0;
  for await (const { items } of api.pages(collection, PAGE)) {
    for (const { metadata } of items) if (metadata.name !== "kube-root-ca.crt") count += 1;
  }
  assert.equal(count, expected, `${collection} has ${count} objects, not ${expected}`);
}

/** Each client takes one object of 1 KB after the other through all verbs. Nothing is asked twice. */
async function latencies(
  apis: readonly Api[],
  { requests, clients }: Sizes,
): Promise<Map<string, Histogram>> {
  const byVerb = new Map<string, Histogram>();
  await inParallel(requests, clients, async (number) => {
    const ask = async (verb: string, method: string, path: string, body?: object) => {
      if (!byVerb.has(verb)) byVerb.set(verb, new Histogram());
      const startedMs = performance.now();
      await apis[number % apis.length]!.once(method, path, body);
      byVerb.get(verb)!.record(performance.now() - startedMs);
    };
    const name = `probe-${number}`;
    const path = `${PROBES}/${name}`;
    const probe = () => core("Secret", name, { data: { value: randomBytes(1_000).toString("base64") } });
    await ask("create", "POST", PROBES, probe());
    await ask("get", "GET", path);
    await ask("update", "PUT", path, probe());
    await ask("patch", "PATCH", `${path}?fieldManager=lab&force=true`, probe());
    await ask("list", "GET", PROBES);
    await ask("delete", "DELETE", path);
  });
  return byVerb;
}

/** Prints each figure as it comes. Rejects when an object is missing, or a measured request fails. */
export async function measure({ plane, store, kwok }: Session, sizes: Sizes): Promise<Figures> {
  const figures: Figures = new Map();
  const note = (name: string, value: number) => {
    figures.set(name, value);
    console.log(`${value.toFixed(1).padStart(10)}  ${name}`);
  };
  const timed = async (name: string, work: () => Promise<unknown>) => {
    const startedMs = performance.now();
    await work();
    note(`${name}, s`, (performance.now() - startedMs) / 1000);
  };
  await timed("all apiservers start on the empty store", () => startReady(plane));
  const apis = plane.apiServers.map((server) => new Api(server));
  const [first, last] = [apis[0]!, apis.at(-1)!];
  // On a busy machine kwok renews late, and unlike a kubelet it never makes the pods of a node ready again.
  const patient = [...CONTROLLER_OPTIONS, "--node-monitor-grace-period=1h"];
  await plane.startController("kube-controller-manager", first.server, patient);
  await plane.startController("kube-scheduler", first.server, CONTROLLER_OPTIONS);
  await timed("nodes are ready", () => startNodes(kwok, plane, first, sizes.nodes));
  await timed("pods are ready", () => runPods(last, sizes.pods));
  await timed("objects are written", () => fill(apis, sizes));
  // So that connections are open.
  await latencies(apis, { ...sizes, requests: 2 * sizes.clients * apis.length });
  for (const [verb, histogram] of await latencies(apis, sizes)) {
    for (const percent of [50, 99]) note(`${verb} p${percent}, ms`, histogram.quantileMs(percent / 100));
  }
  const list = async (from: string) => {
    await timed(`list of pods from the ${from}`, () => listAll(last, "/api/v1/pods", sizes.pods));
    await timed(`list of objects from the ${from}`, () => listAll(last, BULK, sizes.objects));
  };
  await list("cache");
  const answers = (path: string) => eventually(path, PATIENCE_SECONDS, () => last.once("GET", path), 100);
  await plane.restartLastApiServer([]);
  await Promise.all([
    timed("an apiserver starts on the full store", () => answers("/readyz")),
    timed("its watch caches are filled, from its start", async () => {
      // Until then it refuses such lists.
      for (const collection of ["/api/v1/nodes", "/api/v1/pods", BULK]) {
        await answers(`${collection}?resourceVersion=0&labelSelector=nothing`);
      }
    }),
  ]);
  const members = store.members.map(({ pid }) => usageOf(pid!));
  const largestMib = (bytes: readonly number[]) => Math.max(...bytes) / 2 ** 20;
  note("largest member, resident, MiB", largestMib(members.map(({ rssBytes }) => rssBytes)));
  note(
    "largest member, without mapped files, MiB",
    largestMib(members.map(({ anonymousBytes }) => anonymousBytes)),
  );
  note(
    "largest apiserver, resident, MiB",
    largestMib(plane.apiServers.map((one) => usageOf(one.process.pid!).rssBytes)),
  );
  await plane.restartLastApiServer(["--watch-cache=false"]);
  await answers("/readyz");
  await list("store");
  return figures;
}
