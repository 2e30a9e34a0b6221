import assert from "node:assert/strict";
import test from "node:test";
import { startGateway } from "../testing/fixture.ts";

const HEALTH = "/grpc.health.v1.Health";

test("the list of health has the whole server, and nothing else", async (context) => {
  const { client, backend } = await startGateway(context);
  assert.deepEqual(await client.unary(`${HEALTH}/List`), { statuses: { "": { status: "SERVING" } } });
  backend.reason = "noLeader";
  assert.deepEqual(await client.unary(`${HEALTH}/List`), { statuses: { "": { status: "NOT_SERVING" } } });
});

test("a service that is a number is passed over, as by etcd", async (context) => {
  const { client } = await startGateway(context);
  assert.equal((await client.raw(`${HEALTH}/Check`, Buffer.from("0805", "hex"))).toString("hex"), "0801");
});
