import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:https";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { lockRpcs } from "../gateway/messages/concurrency-api.ts";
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
    const unlock = leaving!.call(lockRpcs.unlock, { key: "before" });
    const left = Promise.all([unlock, put(leaving!, "given up/closed")].map((call) => assert.rejects(call)));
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

test("nor does one do a write whose end comes in the same read, as behind a machine that was paused", async (context) => {
  const { child, line } = await startDemo("--ephemeral");
  context.after(() => child.kill() && once(child, "exit"));
  const [tls, endpoint] = [tlsOf(line), new URL(line.endpoints[3]!)];
  let held: Buffer[] | undefined;
  const upstream = connect(Number(endpoint.port), endpoint.hostname).on("error", () => {});
  const proxy = createServer((socket) => {
    socket.on("data", (chunk: Buffer) => (held === undefined ? upstream.write(chunk) : held.push(chunk)));
    upstream.pipe(socket.on("error", () => {}));
  }).listen(0, endpoint.hostname);
  await once(proxy, "listening");
  const client = new EtcdClient(
    `https://${endpoint.hostname}:${(proxy.address() as AddressInfo).port}`,
    tls,
    1_500,
  );
  const direct = new EtcdClient(line.endpoints[3]!, tls, 30_000);
  context.after(() => [client.close(), direct.close(), upstream.destroy(), proxy.close()]);
  await direct.call(rpcs.put, { key: "before" });
  await client.status();
  held = [];
  // More than a master reads in one turn.
  const keys = Array.from({ length: 200 }, (_, i) => `given up/${i}`);
  await Promise.all(keys.map((key) => assert.rejects(client.call(rpcs.put, { key }))));
  await delay(100);
  upstream.write(Buffer.concat(held));
  held = undefined;
  await client.status();
  await direct.call(rpcs.put, { key: "behind" });
  const { kvs = [] } = await direct.call(rpcs.range, { key: "a", range_end: "z" });
  assert.deepEqual(
    kvs.map(({ key }) => key),
    ["before", "behind"],
  );
});
