/**
 * Submariner's Lighthouse with the hub as its broker: an agent in west's own cluster exports a service, and one in east's imports it.
 * Harm is judged by what arrives in east's cluster, from which its DNS would answer.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { type Api, type Hub, NAMESPACE, startOwnCluster } from "./apis.ts";
import { goProgram, moduleFile } from "./programs.ts";
import { type Site, type Sites, see, until } from "./sites.ts";

const SLICES = `/registry/endpointslices/${NAMESPACE}/`;
const SHOP_ADDRESS = "10.96.0.80";
const NORTH_ADDRESS = "198.51.100.66";
const ADDED_ADDRESS = "198.51.100.99";
const UNREADABLE = {
  apiVersion: "discovery.k8s.io/v1",
  kind: "EndpointSlice",
  metadata: { name: "rubbish", namespace: NAMESPACE },
  endpoints: 0,
};
const PORTS = [{ port: 443 }];
const SOURCE_CLUSTER = "multicluster.kubernetes.io/source-cluster";
const SOURCE_NAMESPACE = "lighthouse.submariner.io/sourceNamespace";

const ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";
/**
 * The agent ends when it is given its own option --kubeconfig, so it finds its cluster as a pod does: by files at a fixed place,
 * in a mount namespace of its own.
 */
const AS_IN_A_POD = [
  "--map-root-user",
  "--mount",
  "sh",
  "-ec",
  `mount -n -t tmpfs none /var/run; mkdir -p ${ACCOUNT}; cd ${ACCOUNT}; echo $TOKEN >token; cp "$AUTHORITY" ca.crt; exec "$0"`,
];

/** Why the agent cannot run on this machine, if it cannot. */
export function lighthouseProblem(): string | undefined {
  const { status } = spawnSync("unshare", ["--map-root-user", "--mount", "true"]);
  return status === 0 ? undefined : "needs Linux, and root or user namespaces";
}

/** The folder with the kinds of the Multi-Cluster Services API. */
export const serviceKinds = (): string => moduleFile("sigs.k8s.io/mcs-api", "config/crd");

async function startAgent(sites: Sites, hub: Hub, site: Site): Promise<Api> {
  const agent = goProgram("github.com/submariner-io/lighthouse/pkg/agent");
  const own = await startOwnCluster(sites, site);
  await own.define(serviceKinds());
  await own.kubectl("create", "namespace", "submariner");
  const { server, authority } = hub[site];
  const { hostname, port } = new URL(own.server.url);
  sites.start(`${site}-lighthouse`, "unshare", [...AS_IN_A_POD, agent], {
    KUBERNETES_SERVICE_HOST: hostname,
    KUBERNETES_SERVICE_PORT: port,
    TOKEN: own.server.token,
    AUTHORITY: own.server.authority,
    SUBMARINER_CLUSTERID: site,
    SUBMARINER_NAMESPACE: "submariner",
    BROKER_K8S_APISERVER: new URL(server.url).host,
    BROKER_K8S_APISERVERTOKEN: server.token,
    BROKER_K8S_CA: authority,
    BROKER_K8S_REMOTENAMESPACE: NAMESPACE,
  });
  return own;
}

function createSlice(api: Api, name: string, labels: object, address: string): Promise<string> {
  const endpoints = [{ addresses: [address], conditions: { ready: true } }];
  const slice = { addressType: "IPv4", ports: PORTS, endpoints };
  return api.create("discovery.k8s.io/v1", "EndpointSlice", { name, labels }, slice);
}

const addressesIn = (api: Api): Promise<string> =>
  api.get("endpointslices", ".items[*].endpoints[*].addresses[*]");
const portIn = (api: Api): Promise<string> => api.get("serviceimport/shop", ".spec.ports[*].port");

/** The same rules for the other three alone. */
const withoutNorth = (rules: string): string =>
  rules.replaceAll(/^\/registry.*\/clusterset\/ .*/gm, "$& only m1 m2 m3");

/** Exports the service and attacks it, while these rules are in force. In the end north is voted out. */
export async function tryLighthouse(sites: Sites, hub: Hub, rules: string): Promise<void> {
  const west = await startAgent(sites, hub, "west");
  const east = await startAgent(sites, hub, "east");
  await west.create("v1", "Service", { name: "shop" }, { spec: { clusterIP: SHOP_ADDRESS, ports: PORTS } });
  // What Kubernetes would make for a pod of it.
  await createSlice(west, "shop-pods", { "kubernetes.io/service-name": "shop" }, "203.0.113.1");
  await west.create("multicluster.x-k8s.io/v1alpha1", "ServiceExport", { name: "shop" });
  const isSeen = async () => (await addressesIn(east)) === SHOP_ADDRESS && (await portIn(east)) === "443";
  await see("Lighthouse: a service exported in west is seen in east", isSeen);

  const slice = `endpointslice/${await hub.north.get("endpointslices", ".items[0].metadata.name")}`;
  const labels = JSON.parse(await hub.north.get(slice, ".metadata.labels")) as object;
  await sites.attack({
    what: "divert west's endpoints to itself",
    act: () => hub.north.patch(slice, { endpoints: [{ addresses: [NORTH_ADDRESS] }] }),
    harms: async () => (await addressesIn(east)).includes(NORTH_ADDRESS),
  });
  await sites.attack({
    what: "change the port of west's service",
    act: () => hub.north.patch(`serviceimport/shop-${NAMESPACE}`, { spec: { ports: [{ port: 666 }] } }),
    harms: async () => (await portIn(east)) === "666",
  });
  await pose(sites, east, `${SLICES}${slice.split("/")[1]}`);
  await forgeLabels(sites, hub, east, labels);
  await sites.attack({
    what: "delete west's endpoints",
    act: () => hub.north.kubectl("delete", slice),
    harms: async () => (await addressesIn(east)) === "",
  });

  if (sites.hasRules) assert.ok(await isSeen(), "east has lost west's service");

  await breakLists(sites, hub, rules);
  if (!sites.hasRules) return;
  await assert.rejects(hub.south.kubectl("delete", slice), /permission denied/, "south may touch west's");
  assert.ok(await isSeen(), "east has lost west's service");
  await west.kubectl("delete", "serviceexport", "shop");
  await see("west ends its export, and east sees that", async () => (await addressesIn(east)) === "");
}

/** North puts a changed copy of west's object under a key of its own: watchers go by the name inside. */
async function pose(sites: Sites, east: Api, westsKey: string): Promise<void> {
  const north = sites.client("north");
  const real = (await north.call(rpcs.range, { key: westsKey })).kvs![0]!.value!;
  const [key, address] = [`${SLICES}posed`, await addressesIn(east)];
  // As long as that, for the value is protobuf.
  const posed = `${address.slice(0, -1)}7`;
  await sites.attack({
    what: "pose as west's endpoints under another key",
    act: () => north.call(rpcs.put, { key, value: real.replace(address, posed) }),
    harms: async () => (await addressesIn(east)) === posed,
  });
  if (sites.hasRules) return;
  await north.call(rpcs.deleteRange, { key });
  await north.call(rpcs.put, { key: westsKey, value: real });
  await until("east has west's endpoints again", async () => (await addressesIn(east)) === address);
}

/** North adds objects under names of its own, which say by labels and annotations that they are of west's service. */
async function forgeLabels(sites: Sites, hub: Hub, east: Api, labels: object): Promise<void> {
  const harms = async () => (await addressesIn(east)).includes(ADDED_ADDRESS);
  const forged = {
    "add endpoints in west's name": labels,
    "add endpoints to west's service in its own name": { ...labels, [SOURCE_CLUSTER]: "north" },
  };
  for (const [what, labels] of Object.entries(forged)) {
    await sites.attack({ what, act: () => createSlice(hub.north, "forged", labels, ADDED_ADDRESS), harms });
    if (sites.hasRules) continue;
    await hub.north.kubectl("delete", "endpointslice/forged");
    await until("east is rid of north's endpoints", async () => !(await harms()));
  }
  const annotations = { "multicluster.kubernetes.io/service-name": "shop", [SOURCE_NAMESPACE]: NAMESPACE };
  const spec = { type: "ClusterSetIP", ports: [{ port: 667 }] };
  await sites.attack({
    what: "replace west's service by one of another name",
    act: () =>
      hub.north.create(
        "multicluster.x-k8s.io/v1alpha1",
        "ServiceImport",
        { name: "forged", annotations },
        { spec },
      ),
    harms: async () => (await portIn(east)) === "667",
  });
  const own = { ...labels, [SOURCE_CLUSTER]: "north", [SOURCE_NAMESPACE]: "north" };
  await createSlice(hub.north, "own", own, ADDED_ADDRESS);
  await hub.north.kubectl("delete", "endpointslice/own");
  console.log("ok       north may export into a namespace of its own");
}

/** Rules judge names and labels, not all that stands in an object: against this it helps only to vote north out. */
async function breakLists(sites: Sites, hub: Hub, rules: string): Promise<void> {
  const what = "break lists with an object that cannot be read";
  const key = `${SLICES}rubbish`;
  const north = sites.client("north");
  const act = () => north.call(rpcs.put, { key, value: JSON.stringify(UNREADABLE) });
  const harms = () =>
    addressesIn(hub.east).then(
      () => false,
      () => true,
    );
  const clearAway = async () => {
    await sites.client("south").call(rpcs.deleteRange, { key });
    await until("all is well without north's object", async () => !(await harms()));
  };
  await sites.attack({ what: `${what}, while it may export`, act, harms, passes: true });
  if (sites.hasRules) {
    assert.match(await sites.kmmr("east", "log", key), /written +m4/);
    console.log("ok       `kmmr log` in east names north's master, m4");
  }
  await sites.vote(withoutNorth(rules));
  await clearAway();
  console.log("ok       south has deleted what north added");
  await sites.attack({ what: `${what}, once it is voted out`, act, harms });
  if (!sites.hasRules) await clearAway();
}
