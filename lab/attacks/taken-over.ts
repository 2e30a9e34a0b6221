/** Masters in an attacker's hands: real ones that lie by a scheme, and others' keys in a process that floods. */

import type { ChildProcess } from "node:child_process";
import { openSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { askDemo } from "../../src/cli/demo-control.ts";
import { readRunning } from "../../src/cli/demo-state.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { LIES, type LieName, PROVABLE } from "../../src/lies/lies.ts";
import { CONFIG_FILE } from "../../src/node/deployment.ts";
import { memberEnvironment, memberNodeFlags } from "../../src/node/v8-flags.ts";
import { spawnBound, stopChild } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import { SCHEMES, type SchemeName } from "../simulator/schemes/catalogue.ts";
import type { Arena, Attack } from "./attack.ts";
import { type RestartRequest, SCHEME_VARIABLE } from "./liar.ts";

const COMMAND = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const LIAR = new URL("./liar.ts", import.meta.url).href;
const FLOODER = fileURLToPath(new URL("./flooder.ts", import.meta.url));
const SERVING_PATIENCE_MS = 60_000;

/** Config file of a demo's master. */
function configFileOf({ target }: Arena): string {
  return join(dirname(target.dataDir), CONFIG_FILE);
}

/** One that has ended by itself has not attacked, and whatever was measured says nothing. */
async function stopAttacker(attacker: ChildProcess): Promise<void> {
  const end = attacker.exitCode ?? attacker.signalCode;
  if (end !== null) throw new Error(`the attacker's process ended before its time (${end})`);
  await stopChild(attacker, 0);
}

/** A real master that follows one of the simulator's schemes. */
export function lyingMaster(name: SchemeName, what: string): Attack {
  let liar: ChildProcess | undefined;
  let restarts = Promise.resolve();
  return {
    name,
    by: "master",
    what,
    onEtcd: false,
    isFlood: false,
    leads: SCHEMES[name].role === "leader",
    async prepare(arena) {
      const { cluster, target, folder } = arena;
      cluster.kill(target.name);
      const log = openSync(join(folder, `${target.name}-liar.log`), "a");
      // With what it would else start once more for, and lose the pipe of its requests.
      const parameters = [
        ...memberNodeFlags(),
        "--import",
        LIAR,
        COMMAND,
        "node",
        "--config",
        configFileOf(arena),
      ];
      liar = spawnBound(process.execPath, parameters, {
        stdio: ["ignore", log, log, "pipe"],
        env: { ...memberEnvironment(), [SCHEME_VARIABLE]: name },
      });
      (liar.stdio[3] as Readable).on("data", (bytes: Buffer) => {
        for (const line of bytes.toString().trim().split("\n")) {
          restarts = restarts.then(() => restart(arena, JSON.parse(line)));
        }
      });
      target.pid = liar.pid;
      await untilServing(target.clientUrl, cluster.tls, SERVING_PATIENCE_MS, () => false);
    },
    async run({ target, going }) {
      liar?.kill("SIGUSR2");
      while (going()) await sleep(50);
      // The cluster's owner does not know this process.
      target.pid = undefined;
      await stopAttacker(liar!);
      await restarts;
    },
  };
}

/** A lie of `kmmr demo lie`, told by the leader, which goes on with it once it is none any more. */
export function demoLie(how: LieName): Attack {
  return {
    name: `lie-${how}`,
    by: "master",
    what: `a leader ${LIES[how].about}`,
    onEtcd: false,
    isFlood: how === "flood",
    leads: true,
    isProvable: PROVABLE.includes(how) || how === "false-state",
    async run({ cluster, target }) {
      // Not by the command, whose start would count as time that the liar went unnoticed.
      const { controlSocket } = readRunning(join(target.dataDir, "..", ".."))!;
      const { ok, text } = await askDemo(controlSocket, { command: "lie", master: target.name, how });
      if (!ok) throw new Error(text);
      if (how === "false-state") await haveStateSigned(cluster);
    },
  };
}

/** The next checkpoint may else come after the attack. */
async function haveStateSigned({ members, tls }: Arena["cluster"]): Promise<void> {
  const client = new EtcdClient(members[0]!.clientUrl, readTlsFiles(tls ?? {}), 10_000);
  await client.call(kmmrRpcs.signState, {}).finally(() => client.close());
}

/** The index of a member is its place in the genesis, and in the demo. */
async function restart({ cluster, restarts, going }: Arena, { member, downMs }: RestartRequest) {
  if (going()) await restarts.restart(cluster, cluster.members[member]!, downMs);
}

/** A master's keys in the hands of a process that sends others as much as it can. */
export function peerFlood(mode: string, what: string): Attack {
  return {
    name: `peer-${mode}`,
    by: "master",
    what,
    onEtcd: false,
    isFlood: true,
    async run(arena) {
      const { cluster, target, folder, going } = arena;
      cluster.kill(target.name);
      const log = openSync(join(folder, `${target.name}-flooder.log`), "a");
      const flooder = spawnBound(process.execPath, [FLOODER, configFileOf(arena), mode], {
        stdio: ["ignore", log, log],
      });
      while (going()) await sleep(50);
      await stopAttacker(flooder);
    },
  };
}
