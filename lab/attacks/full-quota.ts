/** Attacks on the memory of masters whose quota is nearly used up by the smallest keys, which take most memory for what they count. */
import { setTimeout as sleep } from "node:timers/promises";
import { markSuspect } from "../../src/node/member-state.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { metricOf } from "../clusters/metrics-page.ts";
import type { Arena, Attack } from "./attack.ts";
import { putSmallKeys } from "./key-attacks.ts";
import { QUOTA_COUNT } from "./memory.ts";
import { expectTransfer } from "./states.ts";

/** The rest is for what honest clients write. */
const FILLED_SHARE = 0.98;
const AT_ONCE = 4;
const ROUNDS_PER_COUNT = 16;
const FILLING_MAX_MS = 30 * 60_000;
const TRANSFER_MAX_MS = 10 * 60_000;

async function fill({ cluster, target }: Arena): Promise<void> {
  const quotaBytes = await metricOf(cluster, target, "etcd_server_quota_backend_bytes");
  const deadlineMs = performance.now() + FILLING_MAX_MS;
  await calling(cluster, target, async (client) => {
    for (let at = 0, share = 0; !(share >= FILLED_SHARE); ) {
      if (performance.now() > deadlineMs) throw new Error(`only ${share} of the quota could be filled`);
      for (let round = 0; round < ROUNDS_PER_COUNT; round++)
        await Promise.all(
          Array.from({ length: AT_ONCE }, () => putSmallKeys(client, at++).catch(unanswered)),
        );
      share = (await metricOf(cluster, target, QUOTA_COUNT)) / quotaBytes;
      if (process.stderr.isTTY) process.stderr.write(`filling the quota: ${Math.round(100 * share)} %\r`);
    }
  });
}

/** The last master loses its state, and takes all of it from the others, who keep their leader. */
async function takeWholeState(arena: Arena): Promise<void> {
  const { cluster, restarts, delays } = arena;
  const last = cluster.members.at(-1)!;
  const countChanges = () => metricOf(cluster, cluster.members[0]!, "etcd_server_leader_changes_seen_total");
  const allowed = (await countChanges()) + (await metricOf(cluster, last, "etcd_server_is_leader"));
  markSuspect(last.dataDir);
  await restarts.restart(cluster, last, 0);
  const deadlineMs = performance.now() + TRANSFER_MAX_MS;
  const isDone = async () => (await metricOf(cluster, last, 'kmmr_transfers_total{phase="done"}')) > 0;
  while (performance.now() < deadlineMs && !(await isDone())) await sleep(1_000);
  await expectTransfer(arena);
  const changes = (await countChanges()) - allowed;
  if (changes !== 0) delays.add(`the leader was changed ${changes} times during the transfer`);
}

/** @param clients attack side by side. The transfer follows them: of that time only memory and answers are judged, not waits. */
export function fullQuota(clients: readonly Attack[]): Attack {
  return {
    name: "full-quota",
    by: "client",
    what: "the quota is full of small keys; lists that nobody reads, unfinished requests, and then a master takes that state",
    onEtcd: false,
    isFlood: true,
    leastMs: 30_000,
    prepare: fill,
    async run(arena) {
      await Promise.all(clients.map(({ run }) => run(arena)));
      await takeWholeState(arena);
    },
  };
}
