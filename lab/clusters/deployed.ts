/** KmMR as it is deployed: each master on a host of its own, with the files that `kmmr init` makes for it. */
import type { ChildProcess } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { formatEndpoint } from "../../src/node/address.ts";
import {
  ADMIN_FOLDER,
  CONFIG_FILE,
  clientUrlOf,
  type PlannedMaster,
  writeDeployment,
} from "../../src/node/deployment.ts";
import {
  type Cluster,
  type ClusterMember,
  type ClusterOptions,
  ClusterStartError,
  type Host,
} from "./cluster.ts";
import { logTail, spawnLogged, stopChild } from "./processes.ts";
import { untilServing } from "./serving.ts";

const COMMAND = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const START_TIMEOUT_MS = 60_000;
const STOP_PATIENCE_MS = 6_000;
const CLIENT_PORT = 2379;
const PEER_PORT = 2380;

/** Starts a master on each host and waits until all serve. Throws ClusterStartError. */
export async function startDeployed(options: ClusterOptions, hosts: readonly Host[]): Promise<Cluster> {
  const { clientTls, nodeFlags = [] } = options;
  const folder = join(options.folder, "cluster");
  mkdirSync(folder, { recursive: true });
  const masters = hosts.slice(0, options.members).map(
    ({ address, dataDir = "data" }, index): PlannedMaster => ({
      name: `m${index + 1}`,
      host: address,
      peerPort: PEER_PORT,
      clientPort: CLIENT_PORT,
      listenHost: "0.0.0.0",
      clientListenHost: "0.0.0.0",
      dataDir,
    }),
  );
  await writeDeployment(folder, { masters, clientTls });
  const admin = (name: string) => join(folder, ADMIN_FOLDER, name);
  const tls = clientTls
    ? { cacert: admin("ca.crt"), cert: admin("client.crt"), key: admin("client.key") }
    : undefined;
  const children = new Map<string, ChildProcess>();
  const members = masters.map(
    (master): ClusterMember => ({
      name: master.name,
      pid: undefined,
      clientUrl: clientUrlOf(master, clientTls),
      peerUrl: formatEndpoint({ host: master.host, port: master.peerPort, tls: true }),
      dataDir: resolve(folder, master.name, master.dataDir),
    }),
  );
  const logOf = (name: string) => join(folder, `${name}.log`);
  const start = (member: ClusterMember, host: Host): void => {
    const config = join(folder, member.name, CONFIG_FILE);
    const [first, ...rest] = host.enter;
    const parameters = [...rest, process.execPath, ...nodeFlags, COMMAND, "node", "--config", config];
    const child = spawnLogged(logOf(member.name), first, parameters);
    children.set(member.name, child);
    member.pid = child.pid;
  };
  const stop = async (): Promise<void> => {
    await Promise.all([...children.values()].map((child) => stopChild(child, STOP_PATIENCE_MS)));
  };
  for (const [index, member] of members.entries()) start(member, hosts[index]!);
  try {
    await Promise.all(
      members.map(async ({ name, clientUrl }) => {
        const hasEnded = () => children.get(name)!.exitCode !== null;
        await untilServing(clientUrl, tls, START_TIMEOUT_MS, hasEnded).catch((error: Error) => {
          throw new ClusterStartError(`${name} does not serve: ${error.message}\n${logTail(logOf(name))}`);
        });
      }),
    );
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    name: "kmmr",
    description: "KmMR",
    members,
    tls,
    kill: (name, signal = "SIGKILL") => {
      children.get(name)!.kill(signal);
      members.find((member) => member.name === name)!.pid = undefined;
    },
    restart: async (name) => {
      await stopChild(children.get(name)!, STOP_PATIENCE_MS);
      const index = members.findIndex((member) => member.name === name);
      start(members[index]!, hosts[index]!);
    },
    stop,
  };
}
