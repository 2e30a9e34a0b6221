/** The Kubernetes APIs of a trial: the hub, with a kube-apiserver at each site, and the sites' own clusters. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { kubernetesBinaries, kubernetesVersion } from "../../scripts/build-kubernetes.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { startCluster } from "../clusters/start.ts";
import { type ApiServer, ControlPlane } from "../kubernetes/control-plane.ts";
import { startReady } from "../kubernetes/steps.ts";
import { SITES, type Site, type Sites, until } from "./sites.ts";

/** Where all is that the sites share. */
export const NAMESPACE = "clusterset";

/** One kube-apiserver, as its administrator has it, in that namespace. */
export class Api {
  readonly plane: ControlPlane;
  readonly server: ApiServer;

  constructor(plane: ControlPlane, index: number) {
    this.plane = plane;
    this.server = plane.apiServers[index]!;
  }

  /** What its certificate is checked with, in base64. */
  get authority(): string {
    return readFileSync(this.server.authority, "base64");
  }

  kubectl(...parameters: readonly string[]): Promise<string> {
    return this.plane.kubectl(this.server, ["-n", NAMESPACE, ...parameters]);
  }

  /** A field, by its JSONPath, of an object or of the list of a kind. */
  get(what: string, path: string): Promise<string> {
    return this.kubectl("get", what, "-o", `jsonpath={${path}}`);
  }

  create(apiVersion: string, kind: string, metadata: object, rest: object = {}): Promise<string> {
    const object = { apiVersion, kind, metadata: { namespace: NAMESPACE, ...metadata }, ...rest };
    return this.plane.kubectl(this.server, ["create", "--validate=false", "-f", "-"], JSON.stringify(object));
  }

  patch(what: string, patch: object): Promise<string> {
    return this.kubectl("patch", what, "--type=merge", "--patch", JSON.stringify(patch));
  }

  /** Adds the CustomResourceDefinitions below a folder, and waits until they are served. */
  async define(folder: string): Promise<void> {
    await this.kubectl("create", "--validate=false", "--recursive", "-f", folder);
    await until("the new kinds are served", async () => {
      return (await this.kubectl("wait", "--for=condition=Established", "crd", "--all")) !== "";
    });
  }
}

/** The hub as each site has it. */
export type Hub = Readonly<Record<Site, Api>>;

async function startPlane(sites: Sites, store: Cluster, folder: string, options: readonly string[] = []) {
  const plane = new ControlPlane(kubernetesBinaries(), store, folder);
  sites.ending.defer(() => plane.stop());
  await startReady(plane, ["--endpoint-reconciler-type=none", "--etcd-compaction-interval=0", ...options]);
  await new Api(plane, 0).kubectl("create", "namespace", NAMESPACE);
  return plane;
}

/** Starts a kube-apiserver on each site's member of the store. */
export async function startHub(sites: Sites, options: readonly string[] = []): Promise<Hub> {
  const plane = await startPlane(sites, sites.store, sites.folder, options);
  console.log(`ok       four sites share a hub, each through its own kube-apiserver ${kubernetesVersion()}`);
  return Object.fromEntries(SITES.map((site, index) => [site, new Api(plane, index)])) as Hub;
}

/** Starts a site's own cluster: a kube-apiserver on an etcd, without nodes. */
export async function startOwnCluster(sites: Sites, site: Site): Promise<Api> {
  const folder = join(sites.folder, site);
  const store = await startCluster("etcd", { members: 1, clientTls: false, folder, sync: false });
  sites.ending.defer(() => store.stop());
  return new Api(await startPlane(sites, store, folder), 0);
}
