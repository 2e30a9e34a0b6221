/** What a member of a cluster says at /metrics. */
import { get, type RequestOptions } from "node:https";
import { text } from "node:stream/consumers";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import type { Cluster, ClusterMember } from "./cluster.ts";

/** @param options with the certificates, or an agent that has them */
export function metricsPageOf({ clientUrl }: ClusterMember, options: RequestOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    get(`${clientUrl}/metrics`, options, (answer) => resolve(text(answer))).on("error", reject);
  });
}

/** One series of a master's /metrics, named with its labels; NaN where there is none. */
export async function metricOf({ tls }: Cluster, member: ClusterMember, series: string): Promise<number> {
  const page = await metricsPageOf(member, { ...readTlsFiles(tls ?? {}), agent: false });
  return seriesIn(page, series);
}

/** The same, of a page that was read already. */
export function seriesIn(page: string, series: string): number {
  return Number(
    page
      .split("\n")
      .find((line) => line.startsWith(`${series} `))
      ?.slice(series.length),
  );
}
