/**
 * A cluster on this machine, whichever it is: what bench, comparisons and Kubernetes run on.
 */
import { dirname, join } from "node:path";
import { CONFIG_FILE } from "../../src/node/deployment.ts";

/** Files of a TLS client, PEM. */
export interface TlsFiles {
  readonly cacert: string;
  readonly cert: string;
  readonly key: string;
}

export interface ClusterMember {
  readonly name: string;
  /** Changes when the member is restarted; undefined while it does not run. */
  pid: number | undefined;
  readonly clientUrl: string;
  /** Where the other members reach it; undefined where there are none. */
  readonly peerUrl?: string;
  /** Where it listens instead, if it is the `hiddenMember` or behind a `relay`. */
  readonly hiddenPeerPort?: number | undefined;
  /** Of `probePorts`. */
  readonly probePort?: number | undefined;
  readonly dataDir: string;
  /** Of a client that only this member takes, and who runs nothing; undefined where there is none. */
  readonly tls?: TlsFiles | undefined;
}

/** The configuration of a master of KmMR, which lies beside its data. */
export function configFileOf({ dataDir }: ClusterMember): string {
  return join(dirname(dataDir), CONFIG_FILE);
}

/** A cluster that serves. */
export interface Cluster {
  readonly name: "etcd" | "kmmr";
  /** What it says of itself, e.g. "etcd 3.7.4". */
  readonly description: string;
  readonly members: readonly ClusterMember[];
  /** Client certificates; undefined where the client port is plain. */
  readonly tls: TlsFiles | undefined;
  /** What the demo has announced so far, oldest first; undefined where it is none. */
  readonly events?: readonly string[];
  /** Ends a member with kill -9, as the death of its host does, or with another signal; its data stays. */
  kill(name: string, signal?: NodeJS.Signals): void;
  /** Starts such a member again on its data, once its process is gone; returns when the new one runs, maybe before it serves. */
  restart(name: string): Promise<void>;
  /** Ends its processes. Its logs, and an etcd's data, stay in its folder. */
  stop(): Promise<void>;
}

/** A machine of its own for a member, be it one that this machine makes of itself. */
export interface Host {
  readonly address: string;
  /** What is put before a command so that it runs there. */
  readonly enter: readonly [string, ...string[]];
  /** Where its member keeps data; left out, in the cluster's folder. */
  readonly dataDir?: string;
}

export interface ClusterOptions {
  readonly members: number;
  /** Whether the client port wants certificates. */
  readonly clientTls: boolean;
  /** Folder for data and logs, made if need be; on the disk that is measured. */
  readonly folder: string;
  /** One for each member; left out, all are on this machine's loopback interface. */
  readonly hosts?: readonly Host[];
  /** Only KmMR without hosts: the folder of another checkout, whose program runs instead of this one's. */
  readonly checkout?: string;
  /** Only KmMR on hosts: what Node is given before the master's program. */
  readonly nodeFlags?: readonly string[];
  /** Not for KmMR on hosts: the cost of the hashes of passwords (10). */
  readonly bcryptCost?: number;
  /** Only etcd: the place of a member that leaves the port of its `peerUrl` to whoever wants to stand in front of it. */
  readonly hiddenMember?: number;
  /** Not for KmMR: all members are hidden, and this passes the port that the others know on to the one of each, before any starts. */
  readonly relay?: { add(fromPort: number, toPort: number): Promise<void> };
  /** Only etcd: whether each member has a plain port for probes and metrics, as with kubeadm. */
  readonly probePorts?: boolean;
  /** Only etcd: whether it waits for its disk (true). A comparison of answers need not. */
  readonly sync?: boolean;
  /** Only etcd: the least time between pings of a client (5,000). */
  readonly keepAliveMinTimeMs?: number;
  /** Only etcd: how much it stores (8 GiB). */
  readonly quotaBytes?: number;
  /** Only KmMR without hosts: each a `KEY=VALUE` of `kmmr demo --set`. */
  readonly settings?: readonly string[];
  /** Not for KmMR on hosts: users get JSON Web Tokens that are signed with this key. */
  readonly jwt?: { readonly method: string; readonly privateKeyFile: string };
  /** Only etcd: a file of `etcdctl snapshot save` to begin with. */
  readonly snapshot?: string;
  /** How often watches without events are told the revision (5,000). */
  readonly progressNotifyMs?: number;
}

/** A cluster that did not come up, with the end of what it logged. */
export class ClusterStartError extends Error {
  override name = "ClusterStartError";
}
