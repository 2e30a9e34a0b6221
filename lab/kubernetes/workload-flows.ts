/** Flows in which controllers, the scheduler and nodes do the work. */
import assert from "node:assert/strict";
import type { Json } from "./api.ts";
import { EVENT_SECONDS, type Flows, type Stage, until } from "./flow.ts";
import { configMap, containers, core, deployment } from "./objects.ts";

const REPLICAS = 3;

async function rollout({ apis: [a, b, c], path, plane, namespace }: Stage): Promise<void> {
  const deployments = path("deployments", "apps/v1");
  const allRun = (version: number) =>
    until(`only pods of version ${version} run`, async () => {
      const { items } = await c.get(path("pods"));
      const runs = ({ spec, status }: Json) =>
        status.phase === "Running" && spec.containers[0].image.endsWith(`:${version}`);
      return items.length === REPLICAS && items.every(runs);
    });
  await a.apply(deployments, deployment("web", REPLICAS, 1));
  await allRun(1);
  await b.apply(deployments, deployment("web", REPLICAS, 2));
  await allRun(2);
  const undo = ["-n", namespace, "rollout", "undo", "deployment/web", "--to-revision=1"];
  await until("kubectl rolls back", async () =>
    /rolled back|skipped/.test(await plane.kubectl(a.server, undo)),
  );
  await allRun(1);
  await b.delete(`${deployments}/web`);
  for (const owned of [path("replicasets", "apps/v1"), path("pods")]) {
    await until(`${owned} are collected`, async () => (await c.get(owned)).items.length === 0);
  }
}

async function job({ apis: [a, b, c], path }: Stage): Promise<void> {
  const jobs = path("jobs", "batch/v1");
  const template = { spec: { restartPolicy: "Never", containers: containers(1) } };
  const spec = { completions: 4, parallelism: 2, template };
  await b.apply(jobs, { apiVersion: "batch/v1", kind: "Job", metadata: { name: "sum" }, spec });
  await until("the job is complete", async () => "completionTime" in (await c.get(`${jobs}/sum`)).status);
  assert.equal((await a.get(`${jobs}/sum`)).status.succeeded, spec.completions);
}

async function eventEnds({ apis: [a, b], path, namespace }: Stage): Promise<void> {
  const startedMs = performance.now();
  await a.apply(
    path("events"),
    core("Event", "seen", { involvedObject: { kind: "Pod", namespace, name: "web" } }),
  );
  await until("the event ends", async () => (await b.find(`${path("events")}/seen`)) === undefined);
  const seconds = (performance.now() - startedMs) / 1000;
  // By so much a faulty leader can shorten a lease (docs/protocol.md).
  assert.ok(seconds > EVENT_SECONDS - 4, `the event was gone after ${seconds} s`);
}

async function customKind({ apis: [a, b, c], path, namespace }: Stage): Promise<void> {
  const group = `${namespace}.kmmr.dev`;
  const schema = { openAPIV3Schema: { type: "object", properties: { size: { type: "integer" } } } };
  await a.apply("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `widgets.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { plural: "widgets", kind: "Widget" },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  });
  const widgets = path("widgets", `${group}/v1`);
  for (const api of [b, c])
    await until("the kind is served", async () => (await api.find(widgets)) !== undefined);
  await b.apply(widgets, { apiVersion: `${group}/v1`, kind: "Widget", metadata: { name: "one" }, size: 7 });
  assert.equal((await c.get(`${widgets}/one`)).size, 7);
}

async function namespaceGoes({ apis: [a, b, c], path, namespace }: Stage): Promise<void> {
  const itself = `/api/v1/namespaces/${namespace}`;
  await a.apply(path("configmaps"), configMap("inside", "1"));
  await b.delete(itself);
  await until("the namespace goes", async () => (await c.find(itself)) === undefined);
  assert.equal(await c.find(`${path("configmaps")}/inside`), undefined);
}

async function handOver({ apis: [a, b, c], path, plane, schedulers }: Stage): Promise<void> {
  const lease = async () =>
    (await a.get("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler")).spec;
  await until("a scheduler leads", async () => Boolean((await lease()).holderIdentity));
  const before = await lease();
  const other = before.leaseTransitions % 2 === 0 ? c : b;
  schedulers.push(await plane.startController("kube-scheduler", other.server, []));
  schedulers.shift()!.kill("SIGKILL");
  await until(
    "the other scheduler leads",
    async () => (await lease()).holderIdentity !== before.holderIdentity,
  );
  const after = await lease();
  assert.equal(after.leaseTransitions, before.leaseTransitions + 1);
  const waitedMs = Date.parse(after.acquireTime) - Date.parse(before.renewTime);
  assert.ok(waitedMs >= before.leaseDurationSeconds * 1000, `it took the lease after ${waitedMs} ms`);
  await b.apply(path("pods"), core("Pod", "after", { spec: { containers: containers(1) } }));
  await until(
    "it places a pod",
    async () => (await c.get(`${path("pods")}/after`)).status.phase === "Running",
  );
}

/** They can all run at once. */
export const workloadFlows: Flows = {
  "a deployment runs, is updated, rolled back, and its pods are collected": rollout,
  "a job is completed": job,
  "an event ends with its time to live": eventEnds,
  "a new kind and its object": customKind,
  "a namespace goes with what is in it": namespaceGoes,
  "the scheduler that leads is killed, and one at another master takes over": handOver,
};
