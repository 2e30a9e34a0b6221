/** A real Prometheus that looks at a cluster once a second. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stringify } from "yaml";
import { z } from "zod";
import { freePorts } from "../../src/cli/free-ports.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { logTail, spawnLogged, stopChild } from "../clusters/processes.ts";

/** etcd's mixin looks only at jobs with "etcd" in their names. */
export const JOB = "kmmr-etcd";

const START_PATIENCE_MS = 30_000;

const answerSchema = z.object({
  data: z.object({
    result: z.array(
      z.object({ metric: z.record(z.string(), z.string()), value: z.tuple([z.number(), z.string()]) }),
    ),
  }),
});

/** A series with its value now. */
export interface Found {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export class Prometheus {
  readonly #url: string;
  readonly #stop: () => Promise<void>;

  private constructor(url: string, stop: () => Promise<void>) {
    this.#url = url;
    this.#stop = stop;
  }

  static async start(cluster: Cluster, folder: string, rules: string): Promise<Prometheus> {
    mkdirSync(folder, { recursive: true });
    const config = join(folder, "prometheus.yml");
    const targets = cluster.members.map(({ clientUrl }) => new URL(clientUrl).host);
    const settings = {
      global: { scrape_interval: "1s", evaluation_interval: "1s" },
      rule_files: [rules],
      scrape_configs: [{ job_name: JOB, static_configs: [{ targets }] }],
    };
    writeFileSync(config, stringify(settings));
    const [port] = await freePorts(1);
    const log = join(folder, "prometheus.log");
    const child = spawnLogged(log, "prometheus", [
      `--config.file=${config}`,
      `--storage.tsdb.path=${join(folder, "data")}`,
      `--web.listen-address=127.0.0.1:${port}`,
    ]);
    const prometheus = new Prometheus(`http://127.0.0.1:${port}`, () => stopChild(child, 10_000));
    for (const endMs = performance.now() + START_PATIENCE_MS; ; await sleep(200)) {
      if (await prometheus.#isReady()) return prometheus;
      if (performance.now() > endMs) throw new Error(`Prometheus does not serve:\n${logTail(log)}`);
    }
  }

  async #isReady(): Promise<boolean> {
    try {
      return (await fetch(`${this.#url}/-/ready`)).ok;
    } catch {
      return false;
    }
  }

  /** What an expression gives now; or so much later, were no more figures to come. */
  async ask(expression: string, aheadMs = 0): Promise<Found[]> {
    const parameters = new URLSearchParams({ query: expression, time: `${(Date.now() + aheadMs) / 1000}` });
    const response = await fetch(`${this.#url}/api/v1/query?${parameters}`);
    if (!response.ok) throw new Error(`${expression}: ${await response.text()}`);
    const { data } = answerSchema.parse(await response.json());
    return data.result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }));
  }

  stop(): Promise<void> {
    return this.#stop();
  }
}
