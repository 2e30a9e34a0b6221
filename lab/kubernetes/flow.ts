/** What a flow is: something that people or controllers do, in a namespace of its own, so that it can be done again. */
import type { ChildProcess } from "node:child_process";
import type { Cluster } from "../clusters/cluster.ts";
import type { Api } from "./api.ts";
import type { ControlPlane } from "./control-plane.ts";
import { eventually } from "./steps.ts";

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

/** Flows by what they show. They reject when that is not so. */
export type Flows = Readonly<Record<string, (stage: Stage) => Promise<void>>>;

export const EVENT_SECONDS = 15;
/** What flows rely on. Secrets are read from the store itself, config maps from the cache. */
export const APISERVER_OPTIONS: readonly string[] = [
  `--event-ttl=${EVENT_SECONDS}s`,
  "--watch-cache-sizes=secrets#0",
  // A flow compacts, when no other one is in the middle of a list.
  "--etcd-compaction-interval=0",
];

/** Waits until it is so. @throws KubernetesError after two minutes */
export async function until(what: string, isSo: () => Promise<boolean>): Promise<void> {
  await eventually(what, 120, async () => (await isSo()) || undefined);
}
