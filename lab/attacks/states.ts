/** Attacks on checkpoints, and on a master that needs the state of the others. */
import { setTimeout as sleep } from "node:timers/promises";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { markSuspect } from "../../src/node/member-state.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { metricOf } from "../clusters/metrics-page.ts";
import type { Arena, Attack } from "./attack.ts";
import { putOp, txnOf } from "./requests.ts";
import { lyingMaster } from "./taken-over.ts";

const LARGE = { key: "large", value: "x".repeat(1_000_000) };
/** Of those: a checkpoint, and a segment of the log. */
const LARGE_COUNT = 17;
/** Logs are cut by stable checkpoints alone, and where one comes too quickly after the other some never are. */
const STABLE_COUNT = DEFAULT_OPTIONS.keptCheckpoints + 2;
/** When the liar of `slowParts` has begun to keep its checkpoints to itself, and the master is still away. */
const PRIVATE_CHECKPOINT_MS = 2_200;

/**
 * Writes so much that no log reaches back to the beginning, and compacts it away. The last master loses its state at its next
 * start, and so has to take that of the others.
 */
export async function outgrowLogs({ cluster, target }: Arena): Promise<void> {
  await calling(cluster, target, async (client) => {
    const lastStable = async () => (await client.call(kmmrRpcs.signedState, {})).instance;
    for (let stable = 0; stable < STABLE_COUNT; stable++) {
      const before = await lastStable();
      for (let i = 0; i < LARGE_COUNT; i++) await client.call(rpcs.put, LARGE);
      // Not each instance may have a checkpoint behind it.
      while ((await lastStable()) === before) await client.call(rpcs.put, { ...LARGE, value: "" });
    }
    const { header } = await client.call(rpcs.put, { ...LARGE, value: "" });
    await client.call(rpcs.compact, { revision: header?.revision ?? 0 });
    await client.call(kmmrRpcs.signState, {});
  });
  markSuspect(cluster.members.at(-1)!.dataDir);
}

/** Where it got by without a transfer there was nothing to attack. */
export async function expectTransfer({ cluster, delays }: Arena): Promise<void> {
  const last = cluster.members.at(-1)!;
  const count = (phase: string) => metricOf(cluster, last, `kmmr_transfers_total{phase="${phase}"}`);
  if (!((await count("done")) > 0))
    delays.add(`${last.name} has taken no state, and begun ${await count("start")} transfers`);
}

/** So many bytes that a checkpoint is due every two or three seconds. */
export function keepCheckpointsComing({ cluster, target, going }: Arena): Promise<void> {
  return calling(cluster, target, async (client) => {
    while (going()) {
      await client.call(rpcs.put, { ...LARGE, value: LARGE.value.slice(0, 250_000) }).catch(unanswered);
      await sleep(25);
    }
  });
}

export const withheldCheckpoints: Attack = lyingMaster(
  "withheldCheckpoints",
  "no checkpoints and large writes while another master is cut off",
  // A flood, for its writes are up to 10 MB a second, which all masters have to order and store.
  { cutsLinks: true, isFlood: true, beside: keepCheckpointsComing },
);

export const slowParts: Attack = lyingMaster(
  "slowParts",
  "the newest state in a trickle to a master that needs it, and no votes",
  {
    async prepare(arena) {
      await calling(arena.cluster, arena.target, async (client) => {
        for (let at = 0; at < 400; at++) {
          const ops = Array.from({ length: 10 }, (_, i) => putOp(`filled/${at}/${i}`, "x".repeat(200)));
          await client.call(rpcs.txn, txnOf(ops));
        }
      });
      await outgrowLogs(arena);
    },
    afterwards: expectTransfer,
    async beside({ cluster }) {
      await sleep(PRIVATE_CHECKPOINT_MS);
      // A checkpoint is due after so many bytes.
      await calling(cluster, cluster.members[0]!, (client) =>
        Promise.all(
          Array.from({ length: LARGE_COUNT }, () => client.call(rpcs.put, LARGE).catch(unanswered)),
        ),
      );
    },
  },
);

/** Where that master does not come to serve, its clients have no write afterwards. */
export const heavyState: Attack = {
  name: "heavy-state",
  by: "client",
  what: "170,000 leases, and one checkpoint after the other, while a master needs the state",
  onEtcd: false,
  isFlood: true,
  // Less is not enough for that state to be taken.
  leastMs: 15_000,
  async prepare(arena) {
    await calling(arena.cluster, arena.target, async (client) => {
      for (let made = 0; made < 170_000; made += 2_000)
        await Promise.all(
          Array.from({ length: 2_000 }, () => client.call(rpcs.leaseGrant, { TTL: 100_000 })),
        );
    });
    await outgrowLogs(arena);
  },
  async run(arena) {
    const { cluster, restarts } = arena;
    await Promise.all([keepCheckpointsComing(arena), restarts.restart(cluster, cluster.members.at(-1)!, 0)]);
    await expectTransfer(arena);
  },
};
