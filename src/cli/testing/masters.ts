/** Commands of kmmr, and masters of a real cluster as processes of their own, for tests. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../../client/etcd-client.ts";
import type { PlannedMaster } from "../../node/deployment.ts";
import { memberEnvironment, memberNodeFlags } from "../../node/v8-flags.ts";
import { KMMR, kmmrIn } from "./demo.ts";

/** Runs a command to its end, in this folder. */
export async function kmmr(
  args: readonly string[],
  cwd = process.cwd(),
): Promise<{ code: number; output: string }> {
  const { code, stdout, stderr } = await kmmrIn(cwd, args);
  return { code, output: stdout + stderr };
}

export class TestMasters {
  readonly #processes = new Map<string, ChildProcess>();

  start(configFile: string, onLog?: (text: string) => void): void {
    const child = spawn(process.execPath, [KMMR, "node", "--config", configFile], {
      stdio: ["ignore", "ignore", onLog === undefined ? "ignore" : "pipe"],
    });
    if (onLog !== undefined) child.stderr!.setEncoding("utf8").on("data", onLog);
    this.#processes.set(configFile, child);
  }

  /** Starts one as the demo does, so that it can be told to lie; it confesses by messages. */
  startWithEar(configFile: string): ChildProcess {
    const ear = `--import=${new URL("../../lies/ear.ts", import.meta.url)}`;
    const command = [join(import.meta.dirname, "..", "main.ts"), "node", "--config", configFile];
    const child = spawn(process.execPath, [...memberNodeFlags(), ear, ...command], {
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      env: memberEnvironment(),
    });
    this.#processes.set(configFile, child);
    return child;
  }

  async stop(configFile: string): Promise<void> {
    const child = this.#processes.get(configFile)!;
    this.#processes.delete(configFile);
    if (child.exitCode !== null) return;
    child.kill("SIGKILL");
    await once(child, "exit");
  }

  async stopAll(): Promise<void> {
    for (const configFile of [...this.#processes.keys()]) await this.stop(configFile);
  }
}

/** As long as a test may take: one that has run out of time would else wait for its stopped masters for ever, and the suite with it. */
const HEALTHY_WITHIN_MS = 120_000;

/** Until these masters serve, and know the same members. */
export async function becomeHealthy(names: string, endpoints: readonly string[]): Promise<void> {
  const untilMs = performance.now() + HEALTHY_WITHIN_MS;
  for (const endpoint of endpoints) {
    for (;;) {
      const client = new EtcdClient(endpoint, {}, 5_000);
      const members = await client.members().catch(() => []);
      const isHealthy = await client.healthy().catch(() => false);
      client.close();
      if (isHealthy && members.map(({ name }) => name).join(" ") === names) break;
      if (performance.now() > untilMs)
        throw new Error(`${endpoint} is not healthy with the members ${names}`);
      await delay(50);
    }
  }
}

/** Four masters on this host: each has two of the ports, for its peers and its clients. */
export function fourMasters(ports: readonly number[]): PlannedMaster[] {
  return [0, 1, 2, 3].map((index) => ({
    name: `m${index + 1}`,
    host: "127.0.0.1",
    peerPort: ports[2 * index]!,
    clientPort: ports[2 * index + 1]!,
    listenHost: "127.0.0.1",
    clientListenHost: "127.0.0.1",
    dataDir: "data",
  }));
}
