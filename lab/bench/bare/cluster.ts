/** Bare masters on this machine, for `npm run bench -- --bare`: what KmMR would do if its defences cost nothing. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../../src/cli/free-ports.ts";
import { createPeerCertificate } from "../../../src/node/pki.ts";
import { memberEnvironment, memberNodeFlags } from "../../../src/node/v8-flags.ts";
import { type Cluster, type ClusterOptions, ClusterStartError } from "../../clusters/cluster.ts";
import { logTail, spawnLogged, stopChild } from "../../clusters/processes.ts";
import { untilServing } from "../../clusters/serving.ts";
import type { BareMasterOptions } from "./master.ts";

const PROGRAM = join(import.meta.dirname, "master.ts");
const COMPILE_CACHE = join(import.meta.dirname, "..", "..", "..", ".cache", "compile");
const START_TIMEOUT_MS = 60_000;
const STOP_PATIENCE_MS = 5_000;

/** Heeds `members`, `folder` and `relay`. Throws ClusterStartError. */
export async function startBare({ members: count, folder, relay }: ClusterOptions): Promise<Cluster> {
  const ports = await freePorts(3 * count);
  const [clientPorts, peerPorts, hiddenPorts] = [0, 1, 2].map((i) => ports.slice(i * count, (i + 1) * count));
  for (const [self, port] of peerPorts!.entries()) await relay?.add(port, hiddenPorts![self]!);
  const credentials = await createPeerCertificate("bare");
  // Without the cache each would strip its types, which takes memory that KmMR's masters do not have.
  const environment = { NODE_COMPILE_CACHE: COMPILE_CACHE, ...memberEnvironment() };
  const masters = clientPorts!.map((clientPort, self) => {
    const name = `m${self + 1}`;
    const dataDir = join(folder, name);
    mkdirSync(dataDir, { recursive: true });
    const listenPort = (relay === undefined ? peerPorts : hiddenPorts)![self]!;
    const options: BareMasterOptions = {
      self,
      listenPort,
      peerPorts: peerPorts!,
      credentials,
      clientPort,
      dataDir,
    };
    const logPath = join(folder, `${name}.log`);
    const parameters = [...memberNodeFlags(), PROGRAM, JSON.stringify(options)];
    const child = spawnLogged(logPath, process.execPath, parameters, environment);
    return { name, dataDir, clientUrl: `http://127.0.0.1:${clientPort}`, pid: child.pid, child, logPath };
  });
  const stop = async () => {
    await Promise.all(masters.map(({ child }) => stopChild(child, STOP_PATIENCE_MS)));
  };
  const hasEnded = () => masters.some(({ child }) => child.exitCode !== null);
  try {
    await Promise.all(
      masters.map(({ clientUrl }) => untilServing(clientUrl, undefined, START_TIMEOUT_MS, hasEnded)),
    );
  } catch (error) {
    await stop();
    const logs = masters.map(({ logPath }) => logTail(logPath)).join("");
    throw new ClusterStartError(`bare masters do not serve: ${(error as Error).message}\n${logs}`);
  }
  return {
    name: "kmmr",
    description: "KmMR without its defences (--bare)",
    members: masters,
    tls: undefined,
    kill: (name, signal = "SIGKILL") => masters.find((one) => one.name === name)!.child.kill(signal),
    restart: () => Promise.reject(new Error("a bare master does not come back")),
    stop,
  };
}
