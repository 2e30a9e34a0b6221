import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:https";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { startDemo, tlsOf } from "./testing/demo.ts";

test("a master that stood still does the writes whose clients still wait, and no others", async (context) => {
  const { child, line } = await startDemo("--ephemeral");
  context.after(() => child.kill() && once(child, "exit"));
  const [tls, endpoint, { pid }] = [tlsOf(line), line.endpoints[3]!, line.masters[3]!];
  const [hasty, leaving, patient] = [1_500, 30_000, 30_000].map((ms) => new EtcdClient(endpoint, tls, ms));
  context.after(() => [hasty, patient].map((client) => client!.close()));
  const put = (client: EtcdClient, key: string) => client.call(rpcs.put, { key, value: "v" });
  for (const client of [patient, leaving]) await put(client!, "before");
  await hasty!.status();
  const body = JSON.stringify({ key: btoa("given up/json") });
  const json = request(`${endpoint}/v3/kv/put`, { ...tls, method: "POST" }).on("error", () => {});
  await new Promise((connected) => json.once("socket", (socket) => socket.once("secureConnect", connected)));
  await hasty!.status();

  process.kill(pid, "SIGSTOP");
  const awaited = put(patient!, "awaited");
  try {
    json.end(body);
    const left = assert.rejects(put(leaving!, "given up/closed"));
    await Promise.all(Array.from({ length: 30 }, (_, i) => assert.rejects(put(hasty!, `given up/${i}`))));
    json.destroy();
    leaving!.close();
    await left;
    await delay(100);
  } finally {
    process.kill(pid, "SIGCONT");
  }
  await awaited;
  await put(patient!, "behind");
  const { kvs = [] } = await patient!.call(rpcs.range, { key: "a", range_end: "z" });
  assert.deepEqual(
    kvs.map(({ key }) => key),
    ["awaited", "before", "behind"],
  );
});
