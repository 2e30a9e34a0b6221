/** What an attack is, and what it may use. */
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";
import type { Restarts } from "./restarts.ts";

/** Where it happens: a cluster of real processes that serves. */
export interface Arena {
  readonly cluster: Cluster;
  /** The master that is attacked, or that lies. */
  readonly target: ClusterMember;
  readonly folder: string;
  readonly restarts: Restarts;
  /** True as long as the attack is to go on. */
  readonly going: () => boolean;
}

export interface Attack {
  readonly name: string;
  /** What whoever attacks has: one client's certificate, or all that a master has. */
  readonly by: "client" | "master";
  /** In a few words. */
  readonly what: string;
  /** Whether a client can do the same to etcd. */
  readonly onEtcd: boolean;
  /** Whether it takes what the cluster can do, so that half of the calm rate is enough. */
  readonly isFlood: boolean;
  /** Whether the target has to lead when it begins. */
  readonly leads?: boolean;
  /** Whether the target signs what convicts it, so that it has to be caught. */
  readonly isProvable?: boolean;
  /** Makes ready, before the calm time is measured. */
  readonly prepare?: (arena: Arena) => Promise<void>;
  /** Attacks until `going` says that it is over. */
  readonly run: (arena: Arena) => Promise<void>;
}
