/** Fills a control plane through its API, and measures it. */
import assert from "node:assert/strict";
import { usageOf } from "../bench/process-usage.ts";
import { Api } from "./api.ts";
import { eventually } from "./eventually.ts";
import { startNodes } from "./kwok.ts";
import { deployment } from "./objects.ts";
import { applyObjects, BULK, copyObjects } from "./scale-fill.ts";
import { type Load, measureVerbs } from "./scale-verbs.ts";
import type { Session } from "./session.ts";
import { startReady } from "./steps.ts";

/** As the options of scale.ts say. */
export interface Sizes extends Load {
  readonly nodes: number;
  readonly pods: number;
  readonly objects: number;
  readonly applied: number;
  readonly megabytes: number;
}

/** By their names, which end with the unit. Less is better. */
export type Figures = Map<string, number>;

const DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments";
const PODS_PER_DEPLOYMENT = 100;
/** kubectl's. */
const PAGE = 500;
const PATIENCE_SECONDS = 1_800;
/** Else their own limits would be measured; and one that loses its lease on a busy machine ends. */
const CONTROLLER_OPTIONS = ["--kube-api-qps=500", "--kube-api-burst=1000", "--leader-elect=false"];

function answers(api: Api, path: string): Promise<string> {
  return eventually(path, PATIENCE_SECONDS, () => api.once("GET", path), 100);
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

async function listAll(api: Api, collection: string, expected: number): Promise<void> {
  let count = 0;
  for await (const { items } of api.pages(collection, PAGE)) {
    for (const { metadata } of items) if (metadata.name !== "kube-root-ca.crt") count += 1;
  }
  assert.equal(count, expected, `${collection} has ${count} objects, not ${expected}`);
}

/** Prints each figure as it comes. Rejects when an object is missing, or a measured request fails. */
export async function measure(session: Session, sizes: Sizes): Promise<Figures> {
  const { plane, store, kwok } = session;
  const figures: Figures = new Map();
  const note = (name: string, value: number, remark = "") => {
    figures.set(name, value);
    console.log(`${value.toFixed(1).padStart(10)}  ${name}${remark}`);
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
  const applied = Math.min(sizes.applied, sizes.objects);
  const sizeBytes = Math.ceil((sizes.megabytes * 1e6) / sizes.objects);
  await timed(`${applied} objects are written through apiservers`, () =>
    applyObjects(apis, applied, sizeBytes),
  );
  await timed("the others are put into the store, and are in the caches", async () => {
    await copyObjects(first, store, applied, sizes.objects);
    for (const api of apis) await answers(api, `${BULK}?labelSelector=nothing`);
  });
  await measureVerbs(session, apis, sizes, note);
  const list = async (from: string) => {
    await timed(`list of pods from the ${from}`, () => listAll(last, "/api/v1/pods", sizes.pods));
    await timed(`list of objects from the ${from}`, () => listAll(last, BULK, sizes.objects));
  };
  await list("cache");
  await plane.restartLastApiServer([]);
  await Promise.all([
    timed("an apiserver starts on the full store", () => answers(last, "/readyz")),
    timed("its watch caches are filled, from its start", async () => {
      // Until then it refuses such lists.
      for (const collection of ["/api/v1/nodes", "/api/v1/pods", BULK]) {
        await answers(last, `${collection}?resourceVersion=0&labelSelector=nothing`);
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
  await answers(last, "/readyz");
  await list("store");
  return figures;
}
