import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { ended, startDemo, tlsOf } from "./testing/demo.ts";

test("masters compact by themselves where their config says so", async () => {
  const { child, line } = await startDemo("--ephemeral", "--no-load", "--set", "autoCompactionSeconds=1");
  const client = new EtcdClient(line.endpoints[0]!, tlsOf(line), 20_000);
  try {
    const revision = (await client.call(rpcs.put, { key: "k", value: "old" })).header!.revision!;
    await client.call(rpcs.put, { key: "k", value: "new" });
    await assert.rejects(async () => {
      for (let tries = 0; tries < 200; tries++) {
        await client.call(rpcs.range, { key: "k", revision });
        await sleep(100);
      }
    }, /compacted/);
    assert.equal((await client.call(rpcs.range, { key: "k" })).kvs![0]!.value, "new");
  } finally {
    client.close();
    child.kill("SIGINT");
    await ended(child);
  }
});
