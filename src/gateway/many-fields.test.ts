/** A request is read in one step, so no call may take any number of fields. */
import assert from "node:assert/strict";
import test from "node:test";
import { REQUEST_FIELDS_MAX } from "../grpc/protobuf/proto-reader.ts";
import { authRpcs } from "./messages/auth-api.ts";
import { electionRpcs, lockRpcs } from "./messages/concurrency-api.ts";
import { rpcs } from "./messages/etcd-api.ts";
import { healthRpcs } from "./messages/health-api.ts";
import { kmmrRpcs } from "./messages/kmmr-api.ts";
import { readWatchRequest } from "./messages/watch-messages.ts";
import { KV, startGateway } from "./testing/fixture.ts";

/** Fields of the number 15, which no request has. */
const unknown = (count: number): Buffer => Buffer.alloc(2 * count, Buffer.from("7800", "hex"));

test("no call reads a request of very many fields", async (context) => {
  const { client } = await startGateway(context);
  const all = [rpcs, authRpcs, kmmrRpcs, lockRpcs, electionRpcs, healthRpcs].flatMap(Object.values);
  // These two do not look at their requests.
  const deaf = [rpcs.downgrade, kmmrRpcs.execution];
  const taken: string[] = [];
  for (const { path } of all.filter((each) => !deaf.includes(each))) {
    const outcome = await client.raw(path, unknown(30_000), { timeoutMs: 5_000 }).then(String, String);
    if (!/too many fields|cannot parse invalid/.test(outcome)) taken.push(`${path}: ${outcome}`);
  }
  assert.deepEqual(taken, []);
  await client.raw(rpcs.status.path, unknown(REQUEST_FIELDS_MAX));
});

test("the filters of a watch count, though they are one field", () => {
  // A request to create a watch, of 5,003 bytes, with a packed list of 5,000.
  const request = Buffer.concat([Buffer.from("0a8b272a8827", "hex"), Buffer.alloc(5_000)]);
  assert.throws(() => readWatchRequest(request), /too many fields/);
});

test("the largest transaction has room for all fields of its operations", async (context) => {
  const { client } = await startGateway(context);
  const numbers = ["limit", "revision", "sort_order", "sort_target"];
  const flags = ["serializable", "keys_only", "count_only"];
  const bounds = ["min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"];
  const request_range = {
    key: "a",
    range_end: "b",
    ...Object.fromEntries([...numbers, ...flags, ...bounds].map((name) => [name, 1])),
  };
  const inner = { request_txn: { success: Array(120).fill({ request_range }) } };
  const { responses } = await client.unary(`${KV}/Txn`, { success: Array(8).fill(inner) });
  assert.equal(responses.length, 8);
});
