/** Masters of a demo whose processes are started by an attack, with something loaded into them. */
import type { ChildProcess } from "node:child_process";
import { openSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { memberEnvironment, memberNodeFlags } from "../../src/node/v8-flags.ts";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { spawnBound, stopChild } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import type { Arena } from "./attack.ts";

const COMMAND = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const SERVING_PATIENCE_MS = 60_000;

/** One that has ended by itself has not attacked, and whatever was measured says nothing. */
export async function stopAttacker(attacker: ChildProcess): Promise<void> {
  const end = attacker.exitCode ?? attacker.signalCode;
  if (end !== null) throw new Error(`the attacker's process ended before its time (${end})`);
  await stopChild(attacker, 0);
}

/** The process of a member, with a file loaded first, and a pipe as file descriptor 3. */
export function spawnMaster(
  { folder }: Arena,
  member: ClusterMember,
  loaded: URL,
  variables: NodeJS.ProcessEnv,
  configFile: string = configFileOf(member),
): ChildProcess {
  const log = openSync(join(folder, `${member.name}-replaced.log`), "a");
  // With what it would else start once more for, and lose the pipe.
  const flags = [...memberNodeFlags(), "--import", loaded.href];
  return spawnBound(process.execPath, [...flags, COMMAND, "node", "--config", configFile], {
    stdio: ["ignore", log, log, "pipe"],
    env: { ...memberEnvironment(), ...variables },
  });
}

/** Starts the member again in that way. Returns when it serves; it ends with the arena. */
export async function replaceProcess(
  arena: Arena,
  member: ClusterMember,
  loaded: URL,
  variables: NodeJS.ProcessEnv = {},
): Promise<ChildProcess> {
  const { cluster, target, atEnd } = arena;
  cluster.kill(member.name);
  const child = spawnMaster(arena, member, loaded, variables);
  member.pid = child.pid;
  atEnd.push(() => {
    // The cluster's owner does not know this process.
    if (member.pid === child.pid) member.pid = undefined;
    return member === target ? stopAttacker(child) : stopChild(child, 0);
  });
  await untilServing(member.clientUrl, cluster.tls, SERVING_PATIENCE_MS, () => false);
  return child;
}
