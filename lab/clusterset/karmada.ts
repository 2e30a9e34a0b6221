/**
 * Karmada with the hub as its API: its programs run in south, and hand a Deployment on to east's own cluster. They write nearly
 * everywhere, so the rule names the sites that may command the fleet.
 */
import { readFileSync } from "node:fs";
import { freePorts } from "../../src/cli/free-ports.ts";
import { createCertificates } from "../../src/gateway/testing/certificates.ts";
import { type Api, type Hub, NAMESPACE, startHub, startOwnCluster } from "./apis.ts";
import { goProgram, moduleFile } from "./programs.ts";
import { type Sites, see, type Trial, until } from "./sites.ts";

const MODULE = "github.com/karmada-io/karmada";
const RULES = "/registry/ only m1 m2 m3\ncompact_rev_key only m1 m2 m3\n";
const NO_PORTS = ["--metrics-bind-address=127.0.0.1:0", "--health-probe-bind-address=127.0.0.1:0"];

/** Karmada, under `only`. */
export const karmada: Trial = { name: "karmada", clientTls: false, run };

async function run(sites: Sites): Promise<void> {
  const hub = await startKarmada(sites);
  await sites.vote(RULES);
  const east = await startOwnCluster(sites, "east");
  await join(hub.south, east);
  await hub.west.kubectl("create", "deployment", "shop", "--image=shop");
  const resourceSelectors = [{ apiVersion: "apps/v1", kind: "Deployment", name: "shop" }];
  const spec = { resourceSelectors, placement: { clusterAffinity: { clusterNames: ["east"] } } };
  await hub.west.create("policy.karmada.io/v1alpha1", "PropagationPolicy", { name: "shop" }, { spec });
  const image = () => east.get("deployment/shop", ".spec.template.spec.containers[0].image");
  await see(
    "Karmada: a Deployment made in west comes to east's cluster",
    async () => (await image()) === "shop",
  );
  await sites.attack({
    what: "have its own image deployed in east",
    act: () => hub.north.kubectl("set", "image", "deployment/shop", "shop=north"),
    harms: async () => (await image()) === "north",
  });
  if (!sites.hasRules) return;
  await hub.west.plane.killMaster(hub.west.server);
  await hub.south.kubectl("set", "image", "deployment/shop", "shop=newer");
  await see("west is lost, and a change still comes to east", async () => (await image()) === "newer");
}

/** The hub with Karmada's kinds, its own apiserver for Clusters, its webhooks, controllers and scheduler. */
async function startKarmada(sites: Sites): Promise<Hub> {
  const { ca, serverCert, serverKey, clientCert, clientKey } = await createCertificates();
  const hub = await startHub(sites, [
    `--proxy-client-cert-file=${sites.write("proxy.crt", clientCert)}`,
    `--proxy-client-key-file=${sites.write("proxy.key", clientKey)}`,
    `--requestheader-client-ca-file=${sites.write("proxy-ca.crt", ca)}`,
    "--requestheader-username-headers=X-Remote-User",
    "--requestheader-group-headers=X-Remote-Group",
  ]);
  const { south } = hub;
  const { kubeconfig } = south.server;
  const start = (name: string, ...options: readonly string[]) =>
    sites.start(`karmada-${name}`, goProgram(`${MODULE}/cmd/${name}`), [
      `--kubeconfig=${kubeconfig}`,
      ...options,
    ]);
  await south.kubectl("create", "namespace", "karmada-system");
  await south.define(moduleFile(MODULE, "charts/karmada/_crds/bases"));
  const [port, webhookPort] = await freePorts(2);
  start(
    "aggregated-apiserver",
    `--etcd-servers=${sites.member("south").clientUrl}`,
    `--authentication-kubeconfig=${kubeconfig}`,
    `--authorization-kubeconfig=${kubeconfig}`,
    `--tls-cert-file=${sites.write("tls.crt", serverCert)}`,
    `--tls-private-key-file=${sites.write("tls.key", serverKey)}`,
    "--bind-address=127.0.0.1",
    `--secure-port=${port}`,
  );
  start(
    "webhook",
    `--cert-dir=${sites.folder}`,
    "--bind-address=127.0.0.1",
    `--secure-port=${webhookPort}`,
    ...NO_PORTS,
  );
  await serveClusters(south, port!);
  const webhooks = readFileSync(moduleFile(MODULE, "artifacts/deploy/webhook-configuration.yaml"), "utf8")
    .replaceAll("karmada-webhook.karmada-system.svc:443", `127.0.0.1:${webhookPort}`)
    .replaceAll("{{caBundle}}", btoa(ca));
  await south.kubectl("create", "-f", sites.write("webhooks.yaml", webhooks));
  start("controller-manager", ...NO_PORTS);
  start("scheduler", ...NO_PORTS);
  return hub;
}

/** Has the hub hand requests for Clusters on to this port. */
async function serveClusters(hub: Api, port: number): Promise<void> {
  await hub.kubectl("create", "service", "externalname", "clusters", "--external-name=localhost");
  const spec = {
    group: "cluster.karmada.io",
    version: "v1alpha1",
    groupPriorityMinimum: 2_000,
    versionPriority: 10,
    service: { namespace: NAMESPACE, name: "clusters", port },
    // The certificate is for this machine, not for the name of the service.
    insecureSkipTLSVerify: true,
  };
  await hub.create("apiregistration.k8s.io/v1", "APIService", { name: `v1alpha1.${spec.group}` }, { spec });
  await until("Clusters are served", async () => (await hub.get("clusters", ".kind")) === "List");
}

/** What `karmadactl join` writes into the hub. */
async function join(hub: Api, { server, authority }: Api): Promise<void> {
  const name = "east";
  await hub.create("v1", "Secret", { name }, { data: { token: btoa(server.token), caBundle: authority } });
  const spec = { syncMode: "Push", apiEndpoint: server.url, secretRef: { namespace: NAMESPACE, name } };
  await hub.create("cluster.karmada.io/v1alpha1", "Cluster", { name }, { spec });
  const ready = '.status.conditions[?(@.type=="Ready")].status';
  await see("east's cluster has joined", async () => (await hub.get("cluster/east", ready)) === "True");
}
