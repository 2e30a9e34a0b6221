/**
 * Before a change of members. No write is done until the first state of the new view is hashed, and after a compaction that is most of
 * the data: so the masters are made to hash it now, while they serve.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { CALL_TIMEOUT_MS } from "./signed-state.ts";
import type { Target } from "./target.ts";

const ASK_INTERVAL_MS = 100;
/** Neither a liar nor a client that compacts without end may keep a master from being replaced. */
export const HASH_AHEAD = { rounds: 3, withinMs: 120_000 } as const;

/** Asks this endpoint, which serves. Says on standard error where it has to wait, or did not succeed; the change is done in any case. */
export async function hashAhead(
  endpoint: string,
  { tls, timeoutMs }: Omit<Target, "endpoints">,
): Promise<void> {
  const client = new EtcdClient(endpoint, tls, Math.max(timeoutMs, CALL_TIMEOUT_MS));
  const why = await whyNotHashed(client)
    .catch((error: unknown) => {
      if (error instanceof CallError) return error.message;
      throw error;
    })
    .finally(() => client.close());
  if (why !== undefined)
    console.error(
      `${endpoint}: ${why}. So writes may wait for seconds during this change, if the data is large`,
    );
}

async function whyNotHashed(client: EtcdClient): Promise<string | undefined> {
  const untilMs = performance.now() + HASH_AHEAD.withinMs;
  for (let round = 0; round < HASH_AHEAD.rounds; round++) {
    const { instance = 0 } = await client.call(kmmrRpcs.signState, { onlyIfStale: true });
    if (instance === 0) return undefined;
    if (round === 0)
      console.error("the masters first hash what a compaction has changed, while writes go on");
    while (((await client.call(kmmrRpcs.signedState, {})).instance ?? 0) < instance) {
      if (performance.now() > untilMs) return "its state is not hashed in time";
      await delay(ASK_INTERVAL_MS);
    }
  }
  return "somebody compacts again and again";
}
