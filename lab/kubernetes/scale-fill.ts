/** Brings the config maps of a large Kubernetes into its store. */
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import type { Cluster } from "../clusters/cluster.ts";
import type { Api } from "./api.ts";
import { configMap, core } from "./objects.ts";

export const BULK = "/api/v1/namespaces/bulk/configmaps";
const WRITERS = 64;
const COPIERS = 512;
const PUT_TIMEOUT_MS = 60_000;

/** All are as long, so that one can take another's place in stored bytes. */
const nameOf = (number: number) => `object-${String(number).padStart(9, "0")}`;
const keyOf = (number: number) => `/registry/configmaps/bulk/${nameOf(number)}`;
const randomText = (length: number) => randomBytes(length).toString("base64").slice(0, length);

/** Does the work for each number below `count`. */
export async function inParallel(
  count: number,
  atOnce: number,
  work: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
}

/** Makes the first `count` through the apiservers. */
export async function applyObjects(apis: readonly Api[], count: number, sizeBytes: number): Promise<void> {
  await apis[0]!.apply("/api/v1/namespaces", core("Namespace", "bulk"));
  await inParallel(count, WRITERS, (number) =>
    apis[number % apis.length]!.apply(BULK, configMap(nameOf(number), randomText(sizeBytes))),
  );
}

/**
 * Puts those from number `from` to before `to` straight into the store: what an apiserver stored of the first, with another name,
 * uid and value. Through apiservers they would be most of a run's time.
 */
export async function copyObjects(api: Api, store: Cluster, from: number, to: number): Promise<void> {
  const { metadata, data } = await api.get(`${BULK}/${nameOf(0)}`);
  const tls = readTlsFiles(store.tls ?? {});
  const clients = store.members.map(({ clientUrl }) => new EtcdClient(clientUrl, tls, PUT_TIMEOUT_MS));
  try {
    const stored = Buffer.from(
      (await clients[0]!.call(rpcs.range, { key: keyOf(0) })).kvs![0]!.value!,
      "latin1",
    );
    const [nameAt, uidAt] = [stored.indexOf(metadata.name), stored.indexOf(metadata.uid)];
    const valueAt = stored.lastIndexOf(data.value);
    assert.ok(Math.min(nameAt, uidAt, valueAt) > 0, "the object is stored in plain");
    await inParallel(to - from, COPIERS, (number) => {
      const value = Buffer.from(stored);
      value.write(nameOf(from + number), nameAt);
      value.write(randomUUID(), uidAt);
      value.write(randomText(data.value.length), valueAt);
      return clients[number % clients.length]!.call(rpcs.put, {
        key: keyOf(from + number),
        value: value.toString("latin1"),
      });
    });
  } finally {
    for (const client of clients) client.close();
  }
}
