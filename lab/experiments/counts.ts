/** What a master has counted by its own clock. */

/** Totals since its start. */
export interface Counts {
  /** Requests that it has answered, and how long they took there in all. */
  readonly requests: number;
  readonly tookMs: number;
  /** Only KmMR: instances that were decided, those of them in two steps, and messages to other masters. */
  readonly own?: { readonly instances: number; readonly fast: number; readonly messages: number };
}

/** From the /metrics of KmMR or of etcd: both time a transaction from its arrival until it is agreed on and done. */
export function countsIn(page: string, system: "kmmr" | "etcd"): Counts {
  const lines = page.split("\n");
  const total = (metric: string, label = "") =>
    lines
      .filter((line) => line.startsWith(metric) && /[ {]/.test(line[metric.length]!) && line.includes(label))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" "))), 0);
  const [histogram, label] =
    system === "kmmr"
      ? ["grpc_server_handling_seconds", 'grpc_method="Txn"']
      : ["etcd_server_request_duration_seconds", 'type="Txn"'];
  const counts = {
    requests: total(`${histogram}_count`, label),
    tookMs: total(`${histogram}_sum`, label) * 1_000,
  };
  if (system === "etcd") return counts;
  const own = {
    instances: total("etcd_server_proposals_committed_total"),
    fast: total("kmmr_fast_instances_total"),
    messages: total("kmmr_link_sent_messages_total"),
  };
  return { ...counts, own };
}

/** The mean time of the requests between two counts; null where it answered none, or did not say. */
export function meanMsBetween(before: Counts | undefined, after: Counts | undefined): number | null {
  if (before === undefined || after === undefined || after.requests <= before.requests) return null;
  return (after.tookMs - before.tookMs) / (after.requests - before.requests);
}

/** The part of the instances between two counts that took two steps; null where there were none, or is no such way. */
export function fastShareBetween(before: Counts | undefined, after: Counts | undefined): number | null {
  const [from, to] = [before?.own, after?.own];
  if (from === undefined || to === undefined || to.instances <= from.instances) return null;
  return (to.fast - from.fast) / (to.instances - from.instances);
}
