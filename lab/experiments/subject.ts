/** What is flooded: a cluster of one of the systems, and how work nodes ask it. */
import type { ChildProcess } from "node:child_process";
import { Agent } from "node:https";
import { fileURLToPath } from "node:url";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import type { Cluster, ClusterMember, ClusterOptions } from "../clusters/cluster.ts";
import { metricsPageOf } from "../clusters/metrics-page.ts";
import { spawnBound } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { startBftSmart } from "./bft-smart.ts";
import { type Counts, countsIn } from "./counts.ts";
import type { NetworkHost } from "./network.ts";
import type { WorkOrder } from "./work-node.ts";

export type System = "etcd" | "kmmr" | "bft-smart";

/** How a member is, by its own word. */
export interface MemberState {
  /** The name of the one that leads; undefined where it knows of none. */
  readonly leader: string | undefined;
  /** The number of the last instance, or entry, that it has done. */
  readonly executed: number;
}

export interface Subject
  extends Pick<Cluster, "description" | "members" | "tls" | "kill" | "restart" | "stop"> {
  /** Undefined where it does not answer. */
  stateOf(member: ClusterMember): Promise<MemberState | undefined>;
  /** The same. */
  countsOf(member: ClusterMember): Promise<Counts | undefined>;
  /** Starts a work node on a host; on its standard output each line is a WorkReport. */
  startWorkNode(host: NetworkHost, number: number): ChildProcess;
}

/** What Node is given to leave a part out of a master. */
function flagsWithout(part: string): string[] {
  const preloaded = new URL("./without-part.ts", import.meta.url);
  preloaded.search = part;
  return ["--import", preloaded.href];
}

const WORK_NODE = fileURLToPath(new URL("./work-node.ts", import.meta.url));
const CALL_TIMEOUT_MS = 2_000;
/** Agreed on, with nothing to do and nothing to answer. etcd agrees only on what might write: its put is in the branch that is never taken. */
const EMPTY_REQUESTS: Readonly<Record<"etcd" | "kmmr", WorkOrder["request"]>> = {
  kmmr: {},
  etcd: { failure: [{ request_put: { key: "k" } }] },
};

/** How many masters may fail, by the system's own rule. */
export function tolerated(system: System, members: number): number {
  return Math.floor((members - 1) / (system === "etcd" ? 2 : 3));
}

export interface SubjectOptions extends Omit<ClusterOptions, "clientTls" | "nodeFlags"> {
  /** The name of a part of KmMR that is left out (defences.ts). */
  readonly without: string | null;
}

/** @throws ClusterStartError */
export async function startSubject(system: System, { without, ...others }: SubjectOptions): Promise<Subject> {
  const options = { ...others, clientTls: true, nodeFlags: without === null ? [] : flagsWithout(without) };
  if (system === "bft-smart") return startBftSmart(options);
  const cluster = await startCluster(system, options);
  // An etcd's client believes whoever answers.
  const faults = system === "kmmr" ? tolerated(system, options.members) : 0;
  /** By their ids, as far as they have answered. */
  const names = new Map<bigint, string>();
  // Connections stay: a handshake for each question would be a flood of its own.
  const tls = readTlsFiles(cluster.tls!);
  const clients = new Map(
    cluster.members.map(({ name, clientUrl }) => [name, new EtcdClient(clientUrl, tls, CALL_TIMEOUT_MS)]),
  );
  const agent = new Agent({ ...tls, keepAlive: true });
  return {
    ...cluster,
    stateOf: async ({ name }) => {
      const client = clients.get(name)!;
      const status = await client.status().catch(() => client.close());
      if (status === undefined) return undefined;
      names.set(status.memberId, name);
      return { leader: names.get(status.leaderId), executed: status.lastExecuted };
    },
    countsOf: (member) =>
      metricsPageOf(member, { agent, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }).then(
        (page) => countsIn(page, system),
        () => undefined,
      ),
    stop: () => {
      agent.destroy();
      for (const client of clients.values()) client.close();
      return cluster.stop();
    },
    startWorkNode: ({ enter }) => {
      const urls = cluster.members.map((member) => member.clientUrl);
      const order: WorkOrder = { request: EMPTY_REQUESTS[system], urls, tls: cluster.tls!, faults };
      const [first, ...rest] = [...enter, process.execPath, WORK_NODE, JSON.stringify(order)];
      return spawnBound(first!, rest, { stdio: ["ignore", "pipe", "inherit"] });
    },
  };
}
