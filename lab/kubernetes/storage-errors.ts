/** What kube-apiservers complain of about their store, in kinds that can be compared between two stores. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Api } from "./api.ts";

/** How often each kind came. */
export type ErrorCounts = ReadonlyMap<string, number>;

/** Errors of gRPC and of the store, and what the apiserver says of watches and objects that cannot be right. */
const IN_LOG =
  /rpc error: code = \w+ desc = [^"\\\n]+|(?:etcdserver|kmmr): [^"\\\n]+|PrevKv=nil|StorageError: corrupt object/g;
const IN_METRICS =
  /^(etcd_request_errors_total|apiserver_storage_decode_errors_total)\{(?:.*operation="(\w+)")?.*\} (\S+)$/gm;

/** Those in this log and these metrics. What an apiserver has canceled itself is none. */
export function countErrors(log: string, metrics: string): ErrorCounts {
  const counts = new Map<string, number>();
  const add = (kind: string, count: number) => counts.set(kind, (counts.get(kind) ?? 0) + count);
  for (const [text] of log.matchAll(IN_LOG)) {
    if (!text.includes("code = Canceled"))
      add(text.replace(/^rpc .*?desc = /, "").replaceAll(/\d+/g, "N"), 1);
  }
  for (const [, name, operation = "", count] of metrics.matchAll(IN_METRICS)) {
    add(`${name} ${operation}`.trim(), Number(count));
  }
  return counts;
}

/** The kinds that came in between, also where they had come before. */
export function kindsBetween(before: ErrorCounts, after: ErrorCounts): string[] {
  return [...after].filter(([kind, count]) => count > (before.get(kind) ?? 0)).map(([kind]) => kind);
}

/** Those of all of them since they were started; `directory` is their control plane's. */
export async function storageErrors(apis: readonly Api[], directory: string): Promise<ErrorCounts> {
  const metrics = await Promise.all(apis.map((api) => api.once("GET", "/metrics")));
  const logs = apis.map(({ server }) =>
    readFileSync(join(directory, `${server.name}-kube-apiserver.log`), "utf8"),
  );
  return countErrors(logs.join("\n"), metrics.join("\n"));
}
