/** What a flow is: something that people or controllers do, in a namespace of its own, so that it can be done again. */
import type { ChildProcess } from "node:child_process";
import type { Cluster } from "../clusters/cluster.ts";
import type { Api } from "./api.ts";
import type { ControlPlane } from "./control-plane.ts";
import { eventually } from "./eventually.ts";
import { core } from "./objects.ts";

/** What a flow works with. */
export interface Stage {
  readonly plane: ControlPlane;
  readonly store: Cluster;
  /** Each on a master of its own. */
  readonly apis: readonly [Api, Api, Api];
  /** Those that run; the first one leads. */
  readonly schedulers: ChildProcess[];
  readonly namespace: string;
  /** The path of a collection in that namespace; of the core group unless one is named, as "apps/v1". */
  readonly path: (resource: string, group?: string) => string;
}

/** Rejects when what it is to show is not so. */
export type Flow = (stage: Stage) => Promise<void>;
/** By what they show. */
export type Flows = Readonly<Record<string, Flow>>;
/** What is the same for all flows of a run. */
export type Shared = Omit<Stage, "namespace" | "path">;

export const EVENT_SECONDS = 15;
/** Secrets are then read from the store itself, and config maps from the cache. */
export const SECRETS_FROM_STORE = "--watch-cache-sizes=secrets#0";
/** What flows rely on. */
export const APISERVER_OPTIONS: readonly string[] = [
  `--event-ttl=${EVENT_SECONDS}s`,
  SECRETS_FROM_STORE,
  // A flow compacts, when no other one is in the middle of a list.
  "--etcd-compaction-interval=0",
];

let namespaces = 0;

/** Runs it in a new namespace. */
export async function runFlow(flow: Flow, shared: Shared): Promise<void> {
  const namespace = `flow-${++namespaces}`;
  const path: Stage["path"] = (resource, group) =>
    `${group === undefined ? "/api/v1" : `/apis/${group}`}/namespaces/${namespace}/${resource}`;
  await shared.apis[0].apply("/api/v1/namespaces", core("Namespace", namespace));
  await flow({ ...shared, namespace, path });
}

/** Waits until it is so. @throws KubernetesError after two minutes */
export async function until(what: string, isSo: () => Promise<boolean>): Promise<void> {
  await eventually(what, 120, async () => (await isSo()) || undefined);
}
