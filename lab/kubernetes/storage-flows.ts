/** Flows that hold kube-apiserver to what it promises of reads, lists and watches. */
import assert from "node:assert/strict";
import { kubernetesVersion } from "../../scripts/build-kubernetes.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import type { Api, Json } from "./api.ts";
import { type Flows, type Stage, until } from "./flow.ts";
import { configMap, core } from "./objects.ts";

const ONE = "fieldSelector=metadata.name=one";
const nameOf = ({ metadata }: Json): string => metadata.name;

async function readAtOnce(apis: readonly Api[], { path }: Stage): Promise<void> {
  const maps = path("configmaps");
  const labels = ['resource="configmaps"', 'success="true"', 'fallback="false"'];
  const fromCache = () => apis[0]!.metric("apiserver_watch_cache_consistent_read_total", ...labels);
  const before = await fromCache();
  for (let turn = 0; turn < 12; turn++) {
    await apis[turn % apis.length]!.apply(maps, configMap("one", `${turn}`));
    const gets = apis.map((api) => api.get(`${maps}/one`));
    const lists = apis.map(async (api) => (await api.get(`${maps}?${ONE}`)).items[0]);
    for (const seen of await Promise.all([...gets, ...lists])) assert.equal(seen?.data.value, `${turn}`);
  }
  assert.ok((await fromCache()) > before, "no consistent list came from the cache");
}

async function largest({ apis: [a, b], path }: Stage): Promise<void> {
  const value = "0123456789abcdef".repeat(2 ** 20 / 16);
  await a.apply(path("configmaps"), configMap("one", value));
  assert.ok((await b.get(`${path("configmaps")}/one`)).data.value === value, "another value came back");
  // Kubernetes has no limit for this kind: the store's is 1.5 MiB.
  const template = (name: string, mib: number) => {
    const container = { name: "web", image: "web", args: ["x".repeat(mib * 2 ** 20)] };
    return core("PodTemplate", name, { template: { spec: { containers: [container] } } });
  };
  await a.apply(path("podtemplates"), template("one", 1.49));
  const kept = await b.get(`${path("podtemplates")}/one`);
  assert.equal(kept.template.spec.containers[0].args[0].length, Math.floor(1.49 * 2 ** 20));
  await assert.rejects(a.once("POST", path("podtemplates"), template("two", 1.51)), /too large/i);
}

async function serverSideApply({ apis: [a, b, c], path }: Stage): Promise<void> {
  const maps = path("configmaps");
  const one = (data: object) => core("ConfigMap", "one", { data });
  await a.apply(maps, one({ first: "1" }), "fieldManager=alice");
  await b.apply(maps, one({ second: "2" }), "fieldManager=bob");
  await assert.rejects(c.apply(maps, one({ first: "3" }), "fieldManager=carol"), { status: 409 });
  await c.apply(maps, one({ first: "3" }), "fieldManager=carol&force=true");
  const { data, metadata } = await a.get(`${maps}/one`);
  assert.deepEqual(data, { first: "3", second: "2" });
  assert.deepEqual(metadata.managedFields.map(({ manager }: Json) => manager).sort(), ["bob", "carol"]);
}

async function pagesOfOneMoment(
  { apis: [a, b], path }: Stage,
  kind: string,
  isCached: boolean,
): Promise<void> {
  const resource = `${kind.toLowerCase()}s`;
  const collection = path(resource);
  // Kubernetes 1.34 has only the second of these counters.
  const fromCache = async () =>
    Math.max(
      await b.metric("apiserver_storage_list_total", 'storage="watchcache"', `resource="${resource}"`),
      await b.metric("apiserver_cache_list_total", `resource="${resource}"`),
    );
  const names = ["a", "b", "c", "d", "e"];
  for (const name of names) await a.apply(collection, core(kind, name));
  const before = await fromCache();
  const seen: string[] = [];
  for await (const { items } of b.pages(collection, 2)) {
    seen.push(...items.map(nameOf));
    await a.delete(`${collection}/d`);
    await a.apply(collection, core(kind, "f"));
  }
  assert.deepEqual(seen, names);
  // The first page may have come from the store, where that stood still.
  assert.equal((await fromCache()) - before >= 2, isCached, "the pages came from elsewhere");
}

async function watchList({ apis: [a, b, c], path }: Stage): Promise<void> {
  const maps = path("configmaps");
  await a.apply(maps, configMap("one", "1"));
  const query = `${ONE}&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true`;
  const seen: string[] = [];
  await until("the cache is new enough to begin", async () => {
    for await (const { type, object } of b.watch(maps, query)) {
      // It waits three seconds for its store, which may stand still for longer.
      if (type === "ERROR" && object.code === 504 && seen.length === 0) return false;
      if (object.metadata.annotations?.["k8s.io/initial-events-end"] === "true") {
        seen.push("end of the list");
        await c.apply(maps, configMap("one", "2"));
        await a.delete(`${maps}/one`);
      } else if (type !== "BOOKMARK") seen.push(`${type} ${object.data?.value ?? object.message}`);
      if (type === "DELETED") break;
    }
    return true;
  });
  assert.deepEqual(seen, ["ADDED 1", "end of the list", "MODIFIED 2", "DELETED 2"]);
}

async function rangeStream({ apis, path }: Stage): Promise<void> {
  const labels = ['operation="listStream"', 'resource="secrets"'];
  await apis[0].apply(path("secrets"), core("Secret", "one"));
  for (const api of apis) {
    const succeeded = async () =>
      (await api.metric("etcd_request_duration_seconds_count", ...labels)) -
      (await api.metric("etcd_request_errors_total", ...labels));
    const before = await succeeded();
    assert.deepEqual((await api.get(path("secrets"))).items.map(nameOf), ["one"]);
    assert.ok((await succeeded()) > before, `${api.server.name} has read it in another way`);
  }
  // It fills a message of the stream and the page alike.
  await apis[0].apply(
    path("secrets"),
    core("Secret", "large", { stringData: { value: "x".repeat(300_000) } }),
  );
  const { items, metadata } = await apis[1].get(`${path("secrets")}?limit=1`);
  assert.deepEqual([items.map(nameOf), metadata.remainingItemCount], [["large"], 1]);
}

async function goneAfterCompaction({ apis: [a, b, c], path, store }: Stage): Promise<void> {
  const secrets = path("secrets");
  const write = async (name: string) =>
    Number((await a.apply(secrets, core("Secret", name))).metadata.resourceVersion);
  const old = await write("a");
  await write("b");
  const nextPage = `${secrets}?limit=1&continue=${(await b.get(`${secrets}?limit=1`)).metadata.continue}`;
  const revision = await write("c");
  await write("d");
  const firstAfter = async (version: number): Promise<Json> => {
    for await (const { object } of c.watch(secrets, `resourceVersion=${version}`)) return object;
  };
  assert.equal(nameOf(await firstAfter(old)), "b");
  const client = new EtcdClient(store.members[0]!.clientUrl, readTlsFiles(store.tls ?? {}), 15_000);
  await until("the store is compacted", () =>
    client.call(rpcs.compact, { revision }).then(
      () => true,
      (error: Error) => /has been compacted/.test(error.message),
    ),
  ).finally(() => client.close());
  await assert.rejects(c.get(nextPage), { status: 410 });
  assert.equal((await firstAfter(old)).code, 410);
  assert.equal(nameOf(await firstAfter(revision)), "d");
}

/** For apiservers that compact every half minute or more often, and before anybody else has compacted. */
export async function compactedByApiServers({ store }: Stage): Promise<void> {
  const client = new EtcdClient(store.members[0]!.clientUrl, readTlsFiles(store.tls ?? {}), 15_000);
  await until("the first revisions are gone", () =>
    client.call(rpcs.range, { key: "any", revision: 2 }).then(
      () => false,
      (error: Error) => /has been compacted/.test(error.message),
    ),
  ).finally(() => client.close());
}

/** Whether this Kubernetes asks for RangeStream. */
export function readsByStream(): boolean {
  return Number(kubernetesVersion().split(".")[1]) >= 37;
}

/** They can all run at once. */
export function storageFlows(): Flows {
  return {
    "a write is read at once through each apiserver, also from its cache": (stage) =>
      readAtOnce(stage.apis, stage),
    "objects up to the store's limit are kept, one above it is refused": largest,
    "server-side apply by three managers, with a conflict": serverSideApply,
    "pages from the cache are of one moment": (stage) => pagesOfOneMoment(stage, "ResourceQuota", true),
    "pages from the store are of one moment": (stage) => pagesOfOneMoment(stage, "Secret", false),
    "a WatchList gives what is there, says so, and goes on": watchList,
    ...(readsByStream() && { "lists are read by RangeStream": rangeStream }),
  };
}

/** For when a trouble is over: the master that was away would be the one to give an old answer. */
export function afterwards(all: readonly Api[]): Flows {
  return {
    "a write is read at once through the apiservers of all masters": (stage) => readAtOnce(all, stage),
  };
}

/** Would take from others the revisions that they read. */
export const lastFlows: Flows = { "after a compaction old watches and pages get 410": goneAfterCompaction };
