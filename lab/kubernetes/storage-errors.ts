/** What kube-apiservers complain of about their store, in kinds that can be compared between two stores. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Api } from "./api.ts";

/** How often each kind came. */
export type ErrorCounts = ReadonlyMap<string, number>;

/** Errors of gRPC and of the store, and what the apiserver says of watches and objects that cannot be right. */
const IN_LOG =
  /rpc error: code = \w+ desc = [^"\\\n]+|(?:etcdserver|kmmr): [^"\\\n]+|PrevKv=nil|StorageError: corrupt object|Cache consistency check failed|Too large resource version/g;
const IN_METRICS =
  /^(etcd_request_errors_total|apiserver_storage_decode_errors_total)\{(?:.*operation="(\w+)")?.*\} (\S+)$/gm;
/** From Kubernetes 1.38 a compare that fails counts as an error. Each round has those, and they would hide all others of writes. */
const CONFLICT = 'reason="Conflict"';
/** A cache that has not caught up with its store in 3 s. A client's read is counted in this metric, one of the apiserver's own is logged. */
const LATE_CACHE = "a cache did not catch up in time";
const FALLBACKS = /^apiserver_watch_cache_consistent_read_total\{.*fallback="true".*\} (\S+)$/gm;

/** A flow kills the scheduler, which may be renewing its lease just then: the apiserver cancels that update, and counts it as an error. */
const CANCELED_WRITE = /KV\/Txn".*code = Canceled/g;
const CANCELED = "a write was canceled";
const FAILED_UPDATE = "etcd_request_errors_total update";

function kindOf(text: string): string {
  // Whether the connection to a killed process ends or is reset depends on whether it had read all.
  if (text.includes("error reading from server")) return "the connection was lost";
  if (text === "Too large resource version") return LATE_CACHE;
  return text.replace(/^rpc .*?desc = /, "").replaceAll(/\d+/g, "N");
}

/** Those in this log and these metrics. What an apiserver has canceled itself is none. */
export function countErrors(log: string, metrics: string): ErrorCounts {
  const counts = new Map<string, number>();
  const add = (kind: string, count: number) => counts.set(kind, (counts.get(kind) ?? 0) + count);
  for (const [text] of log.matchAll(IN_LOG)) {
    if (!text.includes("code = Canceled")) add(kindOf(text), 1);
  }
  for (const _ of log.matchAll(CANCELED_WRITE)) add(CANCELED, 1);
  for (const [series, name, operation = "", count] of metrics.matchAll(IN_METRICS)) {
    if (!series.includes(CONFLICT)) add(`${name} ${operation}`.trim(), Number(count));
  }
  for (const [, count] of metrics.matchAll(FALLBACKS)) add(LATE_CACHE, Number(count));
  return counts;
}

/** The kinds that came in between, also where they had come before. */
export function kindsBetween(before: ErrorCounts, after: ErrorCounts): string[] {
  const countOf = (kind: string) => (after.get(kind) ?? 0) - (before.get(kind) ?? 0);
  const excusedOf = (kind: string) => (kind === FAILED_UPDATE ? countOf(CANCELED) : 0);
  return [...after.keys()].filter((kind) => kind !== CANCELED && countOf(kind) > excusedOf(kind));
}

/** The newest line of the log with an error of this kind, for whoever has to find its cause; none for those of the metrics. */
export function lastLineOf(kind: string, log: string): string | undefined {
  return log.split("\n").findLast((line) => countErrors(line, "").has(kind));
}

/** `directory` is its control plane's. */
export function logOf(api: Api, directory: string): string {
  return readFileSync(join(directory, `${api.server.name}-kube-apiserver.log`), "utf8");
}

/** Those since it was started; `directory` is its control plane's. */
export async function storageErrors(api: Api, directory: string): Promise<ErrorCounts> {
  const metrics = await api.once("GET", "/metrics");
  return countErrors(logOf(api, directory), metrics);
}
