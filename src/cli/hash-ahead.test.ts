import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { writeDeployment } from "../node/deployment.ts";
import { freePorts } from "./free-ports.ts";
import { HASH_AHEAD, hashAhead } from "./hash-ahead.ts";
import { kmmr } from "./testing/demo.ts";
import { becomeHealthy, fourMasters, TestMasters } from "./testing/masters.ts";

test("what a compaction has changed is hashed before the members change, and nothing is waited for else", async (context) => {
  const cluster = mkdtempSync(join(tmpdir(), "kmmr-hash-ahead-"));
  const running = new TestMasters();
  context.after(async () => {
    await running.stopAll();
    rmSync(cluster, { recursive: true, force: true });
  });
  const ports = await freePorts(10);
  const masters = fourMasters(ports);
  await writeDeployment(cluster, { masters, clientTls: false });
  for (const { name } of masters) running.start(join(cluster, name, "kmmr.yaml"));
  const urls = masters.map(({ clientPort }) => `http://127.0.0.1:${clientPort}`);
  await becomeHealthy("m1 m2 m3 m4", urls);
  const client = new EtcdClient(urls[0]!, {}, 30_000);
  context.after(() => client.close());
  const member = async (...args: string[]) => {
    const { code, stderr } = await kmmr("member", ...args, "--cluster", cluster, "--endpoints", urls.join());
    assert.equal(code, 0, stderr);
    return stderr;
  };

  for (const value of "abc") await client.call(rpcs.put, { key: "k", value });
  await client.call(rpcs.compact, { revision: 4 });
  const add = [
    "add",
    "m5=127.0.0.1",
    "--learner",
    "--peer-port",
    `${ports[8]}`,
    "--client-port",
    `${ports[9]}`,
  ];
  assert.match(await member(...add), /^the masters first hash what a compaction has changed[^\n]*\n$/);
  await client.call(rpcs.put, { key: "k", value: "d" });
  await becomeHealthy("m1 m2 m3 m4 m5", urls);
  assert.equal(await member("remove", "m5"), "");
});

test("neither a liar nor compactions without end hold a change back for ever", async (context) => {
  const said = context.mock.method(console, "error", () => {}).mock;
  let [nowMs, keptInstance] = [0, 7];
  context.mock.method(performance, "now", () => (nowMs += HASH_AHEAD.withinMs / 4));
  context.mock.method(EtcdClient.prototype, "call", async (rpc: unknown) => ({
    instance: rpc === kmmrRpcs.signState ? 7 : keptInstance,
  }));
  const lastWords = async () => {
    await hashAhead("http://127.0.0.1:1", { tls: {}, timeoutMs: 1 });
    return String(said.calls.at(-1)!.arguments);
  };
  assert.match(await lastWords(), /compacts again and again. So writes may wait/);
  keptInstance = 6;
  assert.match(await lastWords(), /not hashed in time/);
});
