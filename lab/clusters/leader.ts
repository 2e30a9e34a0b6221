import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import type { Cluster, ClusterMember } from "./cluster.ts";

const CALL_TIMEOUT_MS = 1_000;

/** The member that says of itself that it leads; undefined while none does. */
export async function leaderOf({ members, tls }: Cluster): Promise<ClusterMember | undefined> {
  for (const member of members.filter(({ pid }) => pid !== undefined)) {
    const client = new EtcdClient(member.clientUrl, readTlsFiles(tls ?? {}), CALL_TIMEOUT_MS);
    const status = await client.status().catch(() => undefined);
    client.close();
    if (status !== undefined && status.memberId === status.leaderId) return member;
  }
  return undefined;
}
