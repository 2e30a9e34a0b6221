/** A leader that plays with agreed time, and a client that looks how long its leases last. */
import type { ChildProcess } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import type { Attack } from "./attack.ts";
import { replaceProcess } from "./replaced.ts";

const SWINGING_CLOCK = new URL("./swinging-clock.ts", import.meta.url);
const TTL_SECONDS = 5;
/** What SECURITY.md grants a faulty leader. */
const TOO_SOON_MAX_MS = 4_000;
const LOOK_INTERVAL_MS = 100;

export function swingingTime(): Attack {
  let liar: ChildProcess | undefined;
  return {
    name: "swinging-time",
    by: "master",
    what: "a leader holds agreed time back and sets it ahead, so that leases end too soon",
    onEtcd: false,
    isFlood: false,
    leads: true,
    leastMs: 7_000,
    async prepare(arena) {
      liar = await replaceProcess(arena, arena.target, SWINGING_CLOCK);
    },
    async run({ cluster, going, breaches }) {
      liar!.kill("SIGUSR2");
      const askedAtMs = new Map<bigint | undefined, number>();
      await calling(cluster, cluster.members[0]!, async (client) => {
        while (going()) {
          const atMs = performance.now();
          const granted = await client.call(rpcs.leaseGrant, { TTL: TTL_SECONDS }).catch(unanswered);
          if (granted !== undefined) askedAtMs.set(granted.ID, atMs);
          await sleep(LOOK_INTERVAL_MS);
          const listed = await client.call(rpcs.leaseLeases, {}).catch(unanswered);
          for (const [id, sinceMs] of askedAtMs) {
            if (listed === undefined || listed.leases?.some(({ ID }) => ID === id)) continue;
            askedAtMs.delete(id);
            // A busy machine only makes it look longer.
            const soonerMs = TTL_SECONDS * 1000 - (performance.now() - sinceMs);
            if (soonerMs > TOO_SOON_MAX_MS) breaches.add(`a lease ended over ${TOO_SOON_MAX_MS} ms too soon`);
          }
        }
      });
    },
  };
}
