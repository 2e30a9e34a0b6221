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
  /** For what the attack has got and must never get, however slow the machine is; in words. */
  readonly breaches: Set<string>;
  /** For what it has kept waiting for too long, of which honest clients see nothing; in words. */
  readonly delays: Set<string>;
  /** For what has to be ended before the cluster is. */
  readonly atEnd: (() => Promise<void>)[];
}

export interface Attack {
  readonly name: string;
  /** What whoever attacks has: one client's certificate, or all that a master has, or a hand on its machine. */
  readonly by: "client" | "master" | "operator";
  /** In a few words. */
  readonly what: string;
  /** Whether the same can be done to etcd. */
  readonly onEtcd: boolean;
  /** Whether it takes what the cluster can do, so that half of the calm rate is enough. */
  readonly isFlood: boolean;
  /** Whether the target has to lead when it begins. */
  readonly leads?: boolean;
  /** Whether the target signs what convicts it, so that it has to be caught. */
  readonly isProvable?: boolean;
  /** Whether it signs another result than the quorum's, which has to come on record. */
  readonly dissents?: boolean;
  /** Whether an honest master comes to another result, which it may sign: that is put on record, and frames nobody. */
  readonly misleads?: boolean;
  /** How long it takes to show anything, where that is more than the shortest run. */
  readonly leastMs?: number;
  /** Makes ready, before the calm time is measured. */
  readonly prepare?: (arena: Arena) => Promise<void>;
  /** Attacks until `going` says that it is over. */
  readonly run: (arena: Arena) => Promise<void>;
}
