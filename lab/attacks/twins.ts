/** Twins: two real processes with one master's keys and data, each linked with a part of the others. */
import type { ChildProcess } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { parseDocument } from "yaml";
import { freePorts } from "../../src/cli/free-ports.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { nextIncarnation } from "../../src/node/incarnation.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { isAlive } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import type { Arena, Attack } from "./attack.ts";
import { replaceProcess, spawnMaster, stopAttacker } from "./replaced.ts";
import { compareAnswers, STORY_KEY } from "./two-stories.ts";

const TWIN = new URL("./twin.ts", import.meta.url);
/** Members with a lower number dial, and know the first one's port only. The second one needs a quorum to catch up. */
const PARTS = [[0], [2, 3]];
/** Longer than both take to start. */
const INCARNATION_AHEAD_MS = 120_000;
const WRITE_INTERVAL_MS = 250;

/** Kills the target, and copies its folder for a master with ports of its own. */
async function copyTarget({ cluster, target, folder }: Arena): Promise<ClusterMember> {
  const pid = target.pid!;
  cluster.kill(target.name);
  while (isAlive(pid)) await sleep(10);
  // Both go on from this one. With two incarnations they would be one master before and after a restart.
  nextIncarnation(target.dataDir, Date.now() + INCARNATION_AHEAD_MS);
  const dataDir = join(folder, "twin", "data");
  cpSync(dirname(target.dataDir), dirname(dataDir), { recursive: true });
  const [clientPort, peerPort] = await freePorts(2);
  const clientUrl = `https://127.0.0.1:${clientPort}`;
  const copy = { name: `${target.name}-twin`, pid: undefined, clientUrl, dataDir };
  const config = parseDocument(readFileSync(configFileOf(copy), "utf8"));
  config.set("dataDir", dataDir);
  config.setIn(["client", "listen"], clientUrl);
  config.setIn(["peer", "listen"], `127.0.0.1:${peerPort}`);
  config.delete("console");
  writeFileSync(configFileOf(copy), String(config));
  return copy;
}

/** At the same moment, so that both give their writes the same numbers. Nobody waits for the answers. */
function writeAtBoth({ cluster, target, going }: Arena, copy: ClusterMember): Promise<void> {
  return calling(cluster, target, (first) =>
    calling(cluster, copy, async (second) => {
      while (going()) {
        first.call(rpcs.put, { key: STORY_KEY, value: "3" }).catch(unanswered);
        second.call(rpcs.put, { key: STORY_KEY, value: "0" }).catch(unanswered);
        await sleep(WRITE_INTERVAL_MS);
      }
    }),
  );
}

/** Neither process contradicts itself: that the master is caught shows that both have spoken. */
export function twins(): Attack {
  let copy: ClusterMember;
  let processes: readonly ChildProcess[];
  return {
    name: "twin-leader",
    by: "master",
    what: "a leader runs twice with the same keys and data, each with a part of the others and writes of its own",
    onEtcd: false,
    isFlood: false,
    leads: true,
    isProvable: true,
    async prepare(arena) {
      copy = await copyTarget(arena);
      // Calm is measured with the first one alone.
      const second = spawnMaster(arena, copy, TWIN, { KMMR_LAB_ALONE: "1" });
      arena.atEnd.push(() => stopAttacker(second));
      processes = [await replaceProcess(arena, arena.target, TWIN), second];
    },
    async run(arena) {
      const { cluster, going } = arena;
      for (const [i, { stdio }] of processes.entries())
        (stdio[3] as Writable).write(`${JSON.stringify(PARTS[i])}\n`);
      // It never does where their votes have convicted them by then.
      await untilServing(copy.clientUrl, cluster.tls, Number.POSITIVE_INFINITY, () => !going()).catch(
        unanswered,
      );
      await Promise.all([writeAtBoth(arena, copy), compareAnswers(arena)]);
    },
  };
}
