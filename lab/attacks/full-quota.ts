/** Attacks on masters whose quota is used up by the smallest keys, which take most memory, and most time to load, for what they count. */
import { setTimeout as sleep } from "node:timers/promises";
import { markSuspect } from "../../src/node/member-state.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { metricOf } from "../clusters/metrics-page.ts";
import type { Arena, Attack } from "./attack.ts";
import { putSmallKeys } from "./key-attacks.ts";
import { QUOTA_COUNT } from "./memory.ts";
import { expectTransfer, keepCheckpointsComing, outgrowLogs } from "./states.ts";

/** The rest is for what honest clients write. */
const FILLED_SHARE = 0.98;
/** Some million keys. The rest is for the large values that are written while they are taken. */
const LARGE_SHARE = 0.2;
const AT_ONCE = 4;
const ROUNDS_PER_COUNT = 16;
const FILLING_MAX_MS = 30 * 60_000;
const TRANSFER_MAX_MS = 10 * 60_000;

async function fill({ cluster, target }: Arena, filledShare: number): Promise<void> {
  const quotaBytes = await metricOf(cluster, target, "etcd_server_quota_backend_bytes");
  const deadlineMs = performance.now() + FILLING_MAX_MS;
  await calling(cluster, target, async (client) => {
    for (let at = 0, share = 0; !(share >= filledShare);) {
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
  const countStates = () => metricOf(cluster, last, 'kmmr_transfers_total{phase="done"}');
  const isDone = async () => (await metricOf(cluster, last, "kmmr_serving")) > 0 || (await countStates()) > 1;
  while (performance.now() < deadlineMs && !(await isDone())) await sleep(1_000);
  await expectTransfer(arena);
  if ((await countStates()) > 1) delays.add(`${last.name} has needed one state after the other`);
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
    prepare: (arena) => fill(arena, FILLED_SHARE),
    async run(arena) {
      await Promise.all(clients.map(({ run }) => run(arena)));
      await takeWholeState(arena);
    },
  };
}

/** The others cut their logs several times while that state is put in place. Waits and rates are those of the attack's time, not of the rest. */
export const largeState: Attack = {
  name: "large-state",
  by: "client",
  what: "two million keys, and one checkpoint after the other until a master has taken them and serves",
  onEtcd: false,
  isFlood: true,
  leastMs: 60_000,
  async prepare(arena) {
    await fill(arena, LARGE_SHARE);
    await outgrowLogs(arena);
  },
  async run(arena) {
    let isTaken = false;
    const taking = takeWholeState(arena).finally(() => {
      isTaken = true;
    });
    await Promise.all([taking, keepCheckpointsComing({ ...arena, going: () => !isTaken })]);
  },
};
