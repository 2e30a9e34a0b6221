import assert from "node:assert/strict";
import test from "node:test";
import { Metadata } from "@grpc/grpc-js";
import { KV, startGateway } from "./testing/fixture.ts";
import { create } from "./testing/watching.ts";

test("calls are counted by their clients' versions, and made-up versions add no series", async (context) => {
  const { client, gateway, port } = await startGateway(context);
  for (const version of ["3.7", "3.5", "3.7", "3.1000", 'made "up"']) {
    const metadata = new Metadata();
    metadata.set("client-api-version", version);
    await client.unary(`${KV}/Range`, { key: "k" }, { metadata });
  }
  await create(client, { key: "k" }).next();
  const json = await fetch(`http://127.0.0.1:${port}/v3/kv/range`, {
    method: "POST",
    body: '{"key":"aw=="}',
  });
  await json.text();
  assert.deepEqual((await gateway.registry.metrics()).match(/(?<=^etcd_server_client_requests_total).*/gm), [
    '{client_api_version="unknown",type="unary"} 3',
    '{client_api_version="unknown",type="stream"} 1',
    '{client_api_version="3.5",type="unary"} 1',
    '{client_api_version="3.7",type="unary"} 2',
  ]);
});
