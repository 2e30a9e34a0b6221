import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { calling, unanswered } from "./calls.ts";
import type { Cluster, ClusterMember, TlsFiles } from "./cluster.ts";

const CALL_TIMEOUT_MS = 1_000;

/** Place of the endpoint that says of itself that it leads; -1 while none does. */
export async function leaderAmong(endpoints: readonly string[], tls: TlsFiles | undefined): Promise<number> {
  for (const [index, endpoint] of endpoints.entries()) {
    const client = new EtcdClient(endpoint, readTlsFiles(tls ?? {}), CALL_TIMEOUT_MS);
    const status = await client.status().catch(() => undefined);
    client.close();
    if (status !== undefined && status.memberId === status.leaderId) return index;
  }
  return -1;
}

/** The same of the members that run; undefined while none does. */
export async function leaderOf({ members, tls }: Cluster): Promise<ClusterMember | undefined> {
  const running = members.filter(({ pid }) => pid !== undefined);
  const endpoints = running.map(({ clientUrl }) => clientUrl);
  return running[await leaderAmong(endpoints, tls)];
}

/** Has the leader at one endpoint hand over to the member at another. Throws CallError. */
export async function handOver(from: string, to: string, tls: TlsFiles | undefined): Promise<void> {
  const { memberId: targetID } = await calling({ tls }, { clientUrl: to }, (client) => client.status());
  await calling({ tls }, { clientUrl: from }, (client) => client.call(rpcs.moveLeader, { targetID }));
}

/** Has the leader hand over to this member. Throws CallError. */
export async function moveLead(cluster: Cluster, to: ClusterMember): Promise<void> {
  const leader = (await leaderOf(cluster)) ?? to;
  await handOver(leader.clientUrl, to.clientUrl, cluster.tls);
}

/** Has the leader hand over to the next in turn. Gives the member that did so; undefined where none leads, or the call fails. */
export async function handOn(cluster: Cluster): Promise<ClusterMember | undefined> {
  const leader = await leaderOf(cluster);
  if (leader === undefined) return undefined;
  const { members } = cluster;
  const next = members[(members.indexOf(leader) + 1) % members.length]!;
  return moveLead(cluster, next).then(() => leader, unanswered);
}
