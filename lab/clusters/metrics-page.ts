/** What a member of a cluster says at /metrics. */
import { get, type RequestOptions } from "node:https";
import { text } from "node:stream/consumers";
import type { ClusterMember } from "./cluster.ts";

/** @param options with the certificates, or an agent that has them */
export function metricsPageOf({ clientUrl }: ClusterMember, options: RequestOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    get(`${clientUrl}/metrics`, options, (answer) => resolve(text(answer))).on("error", reject);
  });
}
