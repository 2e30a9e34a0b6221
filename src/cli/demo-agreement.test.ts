import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { startGateway } from "../gateway/testing/fixture.ts";
import { put } from "../gateway/testing/watching.ts";
import { compareStates } from "./demo-agreement.ts";

test("masters that hold the same have one hash, and one that differs only in a value has another", async (context) => {
  const clients = new Map<string, EtcdClient>();
  for (const [name, value] of Object.entries({ m1: "right", m2: "right", m3: "wrong" })) {
    const { backend, port } = await startGateway(context);
    put(backend, "key", value);
    const client = new EtcdClient(`http://127.0.0.1:${port}`, {}, 60_000);
    context.after(() => client.close());
    clients.set(name, client);
  }
  const { hashes, missing } = await compareStates(clients, 2);
  assert.deepEqual([hashes.size, [...missing]], [3, []]);
  assert.equal(hashes.get("m1"), hashes.get("m2"));
  assert.notEqual(hashes.get("m1"), hashes.get("m3"));
});
