import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import type { TlsFiles } from "./cluster.ts";

const CALL_TIMEOUT_MS = 2_000;
const PAUSE_MS = 100;

/**
 * Waits until the member answers a linearizable read. Rejects with the last reason why it did not, at the end of the
 * time or when `hasEnded` says that there is nothing to wait for.
 */
export async function untilServing(
  url: string,
  tls: TlsFiles | undefined,
  timeoutMs: number,
  hasEnded: () => boolean,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  let reason: unknown = new Error("it ended");
  while (performance.now() < deadlineMs && !hasEnded()) {
    const client = new EtcdClient(url, readTlsFiles(tls ?? {}), CALL_TIMEOUT_MS);
    try {
      await client.call(rpcs.range, { key: "health" });
      return;
    } catch (error) {
      // Who asks for a user serves, too.
      if (String(error).includes("user name is empty")) return;
      reason = error;
    } finally {
      client.close();
    }
    await sleep(PAUSE_MS);
  }
  throw reason;
}
