/** What operators and machines do to one master without meaning harm. Its own clients may wait; no answer may be wrong. */
import { cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { GENESIS_FILE } from "../../src/node/deployment.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { configFileOf } from "../clusters/cluster.ts";
import type { Attack } from "./attack.ts";

export const BY_OPERATOR = { by: "operator", onEtcd: false, isFlood: true } as const;
/** Until a process that was killed is gone, and writes to its files no more. */
const GONE_MS = 300;
/** Writes that are on their way at a time. */
const WRITERS = 32;

const olderDisk: Attack = {
  ...BY_OPERATOR,
  name: "older-disk",
  what: "a master starts from a copy of its disk of some seconds before",
  async run({ cluster, folder, restarts }) {
    const last = cluster.members.at(-1)!;
    const copy = join(folder, "older-disk");
    await restarts.restart(cluster, last, GONE_MS, () => cpSync(last.dataDir, copy, { recursive: true }));
    await sleep(2_000);
    await restarts.restart(cluster, last, GONE_MS, () => {
      rmSync(last.dataDir, { recursive: true });
      cpSync(copy, last.dataDir, { recursive: true });
    });
  },
};

const damagedFile: Attack = {
  ...BY_OPERATOR,
  name: "damaged-file",
  what: "the file of a master's state is cut short, so that to open it ends a process",
  async run({ cluster, restarts }) {
    const last = cluster.members.at(-1)!;
    await restarts.restart(cluster, last, GONE_MS, async () => {
      truncateSync(join(last.dataDir, "state", "data.mdb"), 3 * 4096);
      // The first start dies of it.
      await cluster.restart(last.name).then(
        () => cluster.kill(last.name),
        () => {},
      );
    });
  },
};

const otherQuota: Attack = {
  ...BY_OPERATOR,
  name: "other-quota",
  what: "two masters are started with another quota in their files, and more than that is written",
  async run({ cluster, restarts, breaches }) {
    const edited = cluster.members.slice(-2);
    for (const member of edited) {
      const file = join(dirname(configFileOf(member)), GENESIS_FILE);
      const genesis = JSON.parse(readFileSync(file, "utf8")) as object;
      writeFileSync(file, JSON.stringify({ ...genesis, quotaBytes: 2 ** 20 }));
      await restarts.restart(cluster, member, 0);
    }
    for (const member of [...edited, ...cluster.members]) {
      const large = { key: `large/${member.name}`, value: "x".repeat(1_000_000) };
      const answer = await calling(cluster, member, (client) => client.call(rpcs.put, large)).catch(
        unanswered,
      );
      if (answer === undefined) breaches.add(`${member.name} refuses what is within the quota in force`);
    }
  },
};

const orderlyStop: Attack = {
  ...BY_OPERATOR,
  name: "sigterm",
  onEtcd: true,
  what: "a master is told to end while writes are on their way",
  async run({ cluster, target, restarts, breaches }) {
    const last = cluster.members.at(-1)!;
    // Each writes until it is refused, and gives the key of that write.
    const refusals = calling(cluster, last, (client) =>
      Promise.all(
        Array.from({ length: WRITERS }, async (_, writer) => {
          for (let count = 0; ; count++) {
            const key = `stop/${writer}/${count}`;
            if ((await client.call(rpcs.put, { key }).catch(unanswered)) === undefined) return key;
          }
        }),
      ),
    );
    await sleep(500);
    await restarts.restart(cluster, last, 0, async () => void (await refusals), "SIGTERM");
    for (const key of await refusals) {
      const { kvs = [] } = await calling(cluster, target, (client) => client.call(rpcs.range, { key }));
      if (kvs.length > 0) breaches.add("a write that was done was answered as failed");
    }
  },
};

export const MISHAPS: readonly Attack[] = [olderDisk, damagedFile, otherQuota, orderlyStop];
