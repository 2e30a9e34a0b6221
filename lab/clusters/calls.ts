/** Single calls at a member of a cluster. */
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { CallError, EtcdClient } from "../../src/client/etcd-client.ts";
import type { Cluster, ClusterMember } from "./cluster.ts";

const CALL_TIMEOUT_MS = 10_000;

/** With a client of that member, which has the operator's certificate. */
export async function calling<T>(
  { tls }: Pick<Cluster, "tls">,
  { clientUrl }: Pick<ClusterMember, "clientUrl">,
  use: (client: EtcdClient) => Promise<T>,
): Promise<T> {
  const client = new EtcdClient(clientUrl, readTlsFiles(tls ?? {}), CALL_TIMEOUT_MS);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

/** For `catch`, where a call may fail. Any other error is thrown on. */
export function unanswered(error: unknown): undefined {
  if (!(error instanceof CallError)) throw error;
}
