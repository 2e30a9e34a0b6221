/** What a master answers that cannot take part, and what it says while nothing happens. */
import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { GrpcCode } from "../grpc/status.ts";
import { Access } from "./auth/access.ts";
import { StatusError } from "./errors.ts";
import { SERVING_WAIT_MAX_MS } from "./services/serving-waits.ts";
import { KV, startGateway, until } from "./testing/fixture.ts";

async function statusOf(port: number, path: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { connection: "close" } });
  await response.text();
  return response.status;
}

test("a process that cannot serve now is alive, and reads what it has for whoever wants no more", async (context) => {
  const { port, backend, client } = await startGateway(context);
  await client.unary(`${KV}/Put`, { key: "a", value: "1" });
  const read = (serializable: boolean) => client.unary(`${KV}/Range`, { key: "a", serializable });
  backend.reason = "stopped";
  assert.equal(await statusOf(port, "/livez"), 200);
  assert.equal(await statusOf(port, "/health?serializable=true"), 503);
  await assert.rejects(read(true), { details: "etcdserver: server stopped" });
  backend.isWhole = true;
  assert.equal(await statusOf(port, "/health?serializable=true"), 200);
  assert.equal(await statusOf(port, "/health"), 503);
  assert.equal((await read(true)).kvs[0].value, "1");
  await assert.rejects(read(false), { details: "etcdserver: server stopped" });
});

test("calls that come while a master catches up wait for that, but not for long", async (context) => {
  const { backend, client } = await startGateway(context);
  const { mock } = context.mock.method(backend, "isCatchingUp");
  const ask = async () => {
    [backend.reason, backend.catchesUp] = ["stopped", true];
    mock.resetCalls();
    const calls = [client.unary(`${KV}/Put`, { key: "a" }), client.unary(`${KV}/Range`, { key: "a" })];
    const settled = Promise.allSettled(calls);
    await until(() => mock.callCount() > 5);
    return { outcomes: settled.then((all) => all.map(({ status }) => status)) };
  };
  const served = await ask();
  backend.reason = undefined;
  assert.deepEqual(await served.outcomes, ["fulfilled", "fulfilled"]);
  const refused = await ask();
  const now = performance.now.bind(performance);
  context.mock.method(performance, "now", () => now() + SERVING_WAIT_MAX_MS);
  assert.deepEqual(await refused.outcomes, ["rejected", "rejected"]);
  assert.equal(backend.store.revision, 2);
});

test("a write is not done whose time to wait is over while its master wakes", async (context) => {
  const { backend, client } = await startGateway(context);
  const { mock } = context.mock.method(backend, "isWaking", () => true);
  const put = client.unary(`${KV}/Put`, { key: "a" });
  await until(() => mock.callCount() > 2);
  const now = performance.now.bind(performance);
  context.mock.method(performance, "now", () => now() + SERVING_WAIT_MAX_MS);
  await assert.rejects(put, { details: "etcdserver: request timed out" });
  assert.equal(backend.store.revision, 1);
});

test("a master that found its state wrong is alive, but not ready", async (context) => {
  const { port, backend } = await startGateway(context);
  const status = backend.status();
  backend.status = () => ({ ...status, errors: ["some other trouble"] });
  assert.equal(await statusOf(port, "/readyz"), 200);
  backend.status = () => ({ ...status, errors: ["some other trouble", "alarm:CORRUPT instance 57"] });
  assert.equal(await statusOf(port, "/readyz"), 503);
  assert.equal(await statusOf(port, "/readyz?exclude=data_corruption"), 200);
  assert.equal(await statusOf(port, "/livez"), 200);
});

test("what is left of a lease grows less while nobody writes", async (context) => {
  const { backend, client } = await startGateway(context);
  backend.clockAheadMs = -9_500;
  await client.unary("/etcdserverpb.Lease/LeaseGrant", { TTL: 60, ID: 7 });
  backend.clockAheadMs = 0;
  const { TTL } = await client.unary("/etcdserverpb.Lease/LeaseTimeToLive", { ID: 7 });
  assert.equal(Number(TTL), 50);
});

test("what is left of a lease does not hang on the clock of the machine that is asked", async (context) => {
  const { backend, client } = await startGateway(context);
  backend.clockAheadMs = -3_600_000;
  await client.unary("/etcdserverpb.Lease/LeaseGrant", { TTL: 600, ID: 7 });
  const { TTL } = await client.unary("/etcdserverpb.Lease/LeaseTimeToLive", { ID: 7 });
  assert.ok(Number(TTL) > 500, `${TTL} s are left`);
});

test("a write that comes while a master starts waits and is done, and probes are answered meanwhile", async (context) => {
  const { port, backend, client, gateway } = await startGateway(context);
  backend.reason = "stopped";
  gateway.hold(true);
  const put = client.unary(`${KV}/Put`, { key: "a", value: "1" });
  assert.equal(await statusOf(port, "/livez"), 200);
  assert.equal(await Promise.race([put, sleep(200, "waits")]), "waits");
  backend.reason = undefined;
  gateway.hold(false);
  await put;
});

test("calls in JSON wait while a master starts, and none is answered from the state that it has found", async (context) => {
  const { port, backend, client, gateway } = await startGateway(context);
  const post = async (path: string, body: object) => {
    const request = { method: "POST", headers: { connection: "close" }, body: JSON.stringify(body) };
    const response = await fetch(`http://127.0.0.1:${port}/v3/${path}`, request);
    return { status: response.status, text: await response.text() };
  };
  const range = { key: btoa("a"), serializable: true };
  const reads = () => [
    post("kv/range", range),
    post("kv/txn", { success: [{ request_range: range }] }),
    post("maintenance/hashkv", {}),
    post("maintenance/snapshot", {}),
    post("maintenance/status", {}),
    post("cluster/member/list", {}),
  ];
  await client.unary(`${KV}/Put`, { key: "a", value: "old" });
  [backend.reason, backend.isWhole] = ["stopped", true];
  gateway.hold(true);
  for (const { text } of await Promise.all(reads())) assert.match(text, /server stopped/);
  const calls = [...reads(), post("kv/put", { key: btoa("b") })];
  assert.equal(await Promise.race([...calls, sleep(200, "waits")]), "waits");
  backend.reason = undefined;
  gateway.hold(false);
  for (const { status } of await Promise.all(calls)) assert.equal(status, 200);
  // One that has found nobody to catch up with.
  backend.reason = "stopped";
  gateway.hold(true);
  const alone = post("kv/range", range);
  await sleep(100);
  gateway.hold(false);
  assert.ok((await alone).text.includes(btoa("old")));
  // Who may ask is not known before either.
  backend.reason = undefined;
  gateway.hold(true);
  const stranger = post("maintenance/hashkv", {});
  await sleep(100);
  context.mock.method(Access.prototype, "toAdminister", () => {
    throw new StatusError({ code: GrpcCode.permissionDenied, message: "users were switched on" });
  });
  gateway.hold(false);
  assert.match((await stranger).text, /users were switched on/);
});
