/** Many reads at once of an object that is large: all tenants of a kube-apiserver share its connection. */
import assert from "node:assert/strict";
import http2 from "node:http2";
import test from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { LINE_LENGTH_MAX } from "../grpc/memory-accounts.ts";
import type { Gateway } from "./gateway.ts";
import { KV, startGateway } from "./testing/fixture.ts";
import { putAll } from "./testing/watching.ts";

const heldBytes = async ({ registry }: Gateway) =>
  Number((await registry.getSingleMetricAsString("kmmr_gateway_client_memory_bytes")).split(" ").at(-1));

for (const [what, method, request] of [
  ["gets", "Range", { key: "k" }],
  ["lists", "Range", { key: "k", range_end: "l" }],
  ["sorted lists", "Range", { key: "k", range_end: "l", sort_order: "DESCEND" }],
  ["transactions that read", "Txn", { success: [{ request_range: { key: "k" } }] }],
] as const) {
  test(`a burst of ${what} of one large object costs no connection`, async (context) => {
    const limits = { clientMemorySizeBytesMax: 64 << 20 };
    const { client, backend, gateway } = await startGateway(context, { limits });
    putAll(backend, ["k"], Buffer.alloc(1_000_000));
    const fences: (() => void)[] = [];
    // All at once, as behind one round of the masters.
    context.mock.method(backend, "fence", (done: (error: undefined) => void) => {
      if (fences.push(() => done(undefined)) === 100) for (const fence of fences) fence();
    });
    const answers = await Promise.all(
      Array.from({ length: 100 }, () => client.unary(`${KV}/${method}`, request)),
    );
    for (const answer of answers)
      assert.equal((answer.responses?.[0].response_range ?? answer).kvs[0].value.length, 1_000_000);
    const ended = await gateway.registry.getSingleMetricAsString("kmmr_gateway_connections_ended_total");
    assert.match(ended, / 0$/);
  });
}

test("a large object does not wait behind the lists of its client that are not read", async (context) => {
  const limits = { clientMemorySizeBytesMax: 64 << 20 };
  const { client, backend, port, gateway } = await startGateway(context, { limits });
  putAll(backend, ["k1", "k2", "k3"], Buffer.alloc(1_000_000));
  const headers = { ":method": "POST", ":path": `${KV}/Range`, "content-type": "application/grpc" };
  const sessions = [0, 1].map(() => http2.connect(`http://127.0.0.1:${port}`).on("error", () => {}));
  context.after(() => sessions.map((session) => session.destroy()));
  for (let i = 0; i < 100; i++)
    sessions[i % 2]!.request(headers)
      .on("error", () => {})
      .end(Buffer.from("00000000060a016b12016c", "hex"));
  while ((await heldBytes(gateway)) < 24 << 20) await delay(10);
  await delay(100);
  assert.equal((await client.unary(`${KV}/Range`, { key: "k1" }, { timeoutMs: 10_000 })).kvs.length, 1);
});

for (const [what, request] of [
  ["gets", "00000000030a016b"],
  ["the last two of a range, which count as a long answer", "000000000c0a016b12016c180228023003"],
] as const) {
  test(`a client has only some thousand reads waiting for room, and further ones are refused: ${what}`, async (context) => {
    const limits = { clientMemorySizeBytesMax: 256 << 20 };
    const { client, backend, port, gateway } = await startGateway(context, { limits });
    for (const key of ["k", "k1", "k2"]) putAll(backend, [key], Buffer.alloc(1_420_000));
    const headers = { ":method": "POST", ":path": `${KV}/Range`, "content-type": "application/grpc" };
    const options = { settings: { initialWindowSize: 0 } };
    const sessions = [0, 1].map(() =>
      http2.connect(`http://127.0.0.1:${port}`, options).on("error", () => {}),
    );
    context.after(() => sessions.map((session) => session.destroy()));
    const { promise: refusal, resolve } = Promise.withResolvers<unknown>();
    for (let i = 0; i < LINE_LENGTH_MAX + 200; i++)
      sessions[i % 2]!.request(headers)
        .on("error", () => {})
        .on("response", (head) => head["grpc-message"] && resolve(head["grpc-message"]))
        .end(Buffer.from(request, "hex"));
    const patience = delay(20_000, "all wait", { ref: false });
    assert.equal(await Promise.race([refusal, patience]), "etcdserver: too many requests");
    const ended = await gateway.registry.getSingleMetricAsString("kmmr_gateway_connections_ended_total");
    assert.match(ended, / 0$/);
    for (const session of sessions) session.destroy();
    while ((await heldBytes(gateway)) >= 1 << 20) await delay(10);
    assert.equal((await client.unary(`${KV}/Range`, { key: "k" })).kvs.length, 1);
  });
}
