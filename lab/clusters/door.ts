import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePorts } from "../../src/cli/free-ports.ts";
import { type Cluster, type ClusterOptions, ClusterStartError } from "./cluster.ts";
import { logTail, spawnLogged, stopChild } from "./processes.ts";
import { untilServing } from "./serving.ts";

const PROGRAM = fileURLToPath(new URL("door-program.ts", import.meta.url));
const START_TIMEOUT_MS = 60_000;
const STOP_PATIENCE_MS = 5_000;

/** Starts KmMR's door over a store in memory: one process, whatever the options ask for. */
export async function startDoor({ folder }: ClusterOptions): Promise<Cluster> {
  mkdirSync(folder, { recursive: true });
  const log = join(folder, "door.log");
  const [port] = await freePorts(1);
  const clientUrl = `http://127.0.0.1:${port}`;
  const child = spawnLogged(log, process.execPath, [PROGRAM, String(port)]);
  const stop = async (): Promise<void> => {
    await stopChild(child, STOP_PATIENCE_MS);
  };
  try {
    await untilServing(clientUrl, undefined, START_TIMEOUT_MS, () => child.exitCode !== null);
  } catch (error) {
    const text = logTail(log);
    await stop();
    throw new ClusterStartError(`the door does not serve: ${(error as Error).message}\n${text}`);
  }
  return {
    name: "kmmr",
    description: "KmMR's door over a store in memory",
    members: [{ name: "door", pid: child.pid, clientUrl, dataDir: folder }],
    tls: undefined,
    kill: () => child.kill("SIGKILL"),
    restart: () => Promise.reject(new Error("a store in memory does not come back")),
    stop,
  };
}
