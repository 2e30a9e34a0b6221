/** What attacks ask of a cluster beside attacking it. */
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { CallError, EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";
import { leaderOf } from "../clusters/leader.ts";

const CALL_TIMEOUT_MS = 10_000;

/** With a client of that member, which has the operator's certificate. */
export async function calling<T>(
  { tls }: Cluster,
  { clientUrl }: ClusterMember,
  use: (client: EtcdClient) => Promise<T>,
): Promise<T> {
  const client = new EtcdClient(clientUrl, readTlsFiles(tls ?? {}), CALL_TIMEOUT_MS);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

/** For `catch`, where a call may fail: whether the service goes on is for the witnesses to say. */
export function unanswered(error: unknown): undefined {
  if (!(error instanceof CallError)) throw error;
}

/** Has the leader hand over to this member. Throws CallError. */
export async function moveLead(cluster: Cluster, to: ClusterMember): Promise<void> {
  const { memberId: targetID } = await calling(cluster, to, (client) => client.status());
  const leader = (await leaderOf(cluster)) ?? to;
  await calling(cluster, leader, (client) => client.call(rpcs.moveLeader, { targetID }));
}
