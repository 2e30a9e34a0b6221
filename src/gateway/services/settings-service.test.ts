import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdClient } from "../../client/etcd-client.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { startGateway } from "../testing/fixture.ts";

test("a change of members that comes too soon is told whom it waits for", async (context) => {
  const { backend, port } = await startGateway(context);
  const client = new EtcdClient(`http://127.0.0.1:${port}`, {}, 30_000);
  context.after(() => client.close());
  backend.settingsRefusal = "notReady";
  backend.cluster.unready = ["m2", "m5"];
  await assert.rejects(client.call(kmmrRpcs.changeMembers, {}), /wait for m2, m5, or replace/);
});
