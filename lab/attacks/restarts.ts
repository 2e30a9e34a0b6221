/**
 * Honest masters that an attack has restarted. While one is down and another one lies, more fail than may, and nothing is
 * promised: that time is not counted. All that comes once its process answers is.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";

const CALL_TIMEOUT_MS = 1_000;
const ASK_AGAIN_MS = 20;

export class Restarts {
  /** Also of those that are cut off. Their own clients wait, whatever anybody else does. */
  readonly names = new Set<string>();
  #downMs = 0;
  #downSinceMs: number | undefined;

  get isOneDown(): boolean {
    return this.#downSinceMs !== undefined;
  }

  /** A steady clock that stands still while one is down. */
  get nowMs(): number {
    return (this.#downSinceMs ?? performance.now()) - this.#downMs;
  }

  /**
   * One at a time. Throws ClusterStartError.
   *
   * @param meanwhile is done before the master is started
   */
  async restart(
    cluster: Cluster,
    { name, clientUrl }: ClusterMember,
    afterMs: number,
    meanwhile?: () => void | Promise<void>,
    signal?: NodeJS.Signals,
  ): Promise<void> {
    this.names.add(name);
    let started: Promise<void> | undefined;
    await this.uncounted(async () => {
      cluster.kill(name, signal);
      await sleep(afterMs);
      await meanwhile?.();
      started = cluster.restart(name);
      const client = new EtcdClient(clientUrl, readTlsFiles(cluster.tls ?? {}), CALL_TIMEOUT_MS);
      const isUp = () =>
        Promise.race([
          started!.then(() => true),
          client.status().then(
            () => true,
            () => sleep(ASK_AGAIN_MS, false),
          ),
        ]);
      while (!(await isUp()));
      client.close();
    });
    await started;
  }

  /** The clock stands still while this goes on. One at a time. */
  async uncounted(work: () => Promise<void>): Promise<void> {
    this.#downSinceMs = performance.now();
    await work();
    this.#downMs += performance.now() - this.#downSinceMs;
    this.#downSinceMs = undefined;
  }
}
