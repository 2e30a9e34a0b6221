/** What kube-apiservers complain of about their store, in kinds that can be compared between two stores. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Api } from "./api.ts";

/** Errors of gRPC and of the store, and what the apiserver says of watches and objects that cannot be right. */
const IN_LOG =
  /rpc error: code = \w+ desc = [^"\\\n]+|(?:etcdserver|kmmr): [^"\\\n]+|PrevKv=nil|StorageError: corrupt object/g;
const IN_METRICS =
  /^(etcd_request_errors_total|apiserver_storage_decode_errors_total)\{(?:.*operation="(\w+)")?.*\} [1-9]/gm;

/** The kinds in one's log and metrics. What it has canceled itself is none. */
function errorKinds(log: string, metrics: string): string[] {
  const logged = (log.match(IN_LOG) ?? []).filter((kind) => !kind.includes("code = Canceled"));
  const counted = [...metrics.matchAll(IN_METRICS)].map(([, name, operation = ""]) =>
    `${name} ${operation}`.trim(),
  );
  return [...logged.map((kind) => kind.replace(/^rpc .*?desc = /, "").replaceAll(/\d+/g, "N")), ...counted];
}

/** Those of all of them since they were started; `directory` is their control plane's. */
export async function storageErrors(apis: readonly Api[], directory: string): Promise<Set<string>> {
  const kinds = apis.map(async (api) => {
    const log = readFileSync(join(directory, `${api.server.name}-kube-apiserver.log`), "utf8");
    return errorKinds(log, await api.once("GET", "/metrics"));
  });
  return new Set((await Promise.all(kinds)).flat());
}
