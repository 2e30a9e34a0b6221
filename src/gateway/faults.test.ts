/** No exception in the door ends a process: whatever of the backend throws, wherever a client came in. */
import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import test, { type TestContext } from "node:test";
import { Http2Connection } from "../grpc/http2/connection.ts";
import { ConnectionMemory } from "../grpc/memory.ts";
import { MethodStats } from "../grpc/server/method-stats.ts";
import type { EtcdClient } from "./testing/client.ts";
import { type Fixture, KV, LEASE, startGateway, until, WATCH } from "./testing/fixture.ts";
import { WatchStream } from "./watch/watch-stream.ts";

const TIMEOUT_MS = 3_000;
/** More than any request here asks of the backend. */
const USES_MAX = 60;

/** Each resolves once its client has heard something, or that its connection is gone. */
type Way = (fixture: Fixture) => Promise<unknown>;

const unary =
  (path: string, request: object = {}): Way =>
  ({ client }) =>
    client.unary(path, request).catch(() => {});

function streamed(open: (client: EtcdClient) => ReturnType<EtcdClient["duplex"]>, request?: object): Way {
  return async ({ client }) => {
    const conversation = open(client);
    if (request !== undefined) conversation.send(request);
    await conversation.next(2 * TIMEOUT_MS).catch(() => {});
    conversation.cancel();
  };
}

const overHttp1 =
  (path: string, body?: object): Way =>
  ({ port }) =>
    fetch(`http://127.0.0.1:${port}${path}`, body && { method: "POST", body: JSON.stringify(body) }).then(
      (response) => response.body?.cancel(),
      () => {},
    );

const overHttp2 =
  (path: string, body?: object): Way =>
  async ({ port }) => {
    const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
    const request = session.request({ ":path": path, ":method": body ? "POST" : "GET" });
    if (body) request.end(JSON.stringify(body));
    await new Promise((resolve) => request.on("response", resolve).on("close", resolve).on("error", resolve));
    session.destroy();
  };

const overWebSocket =
  (path: string, request: object): Way =>
  async ({ port }) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`);
    socket.onopen = () => socket.send(JSON.stringify(request));
    await Promise.race([once(socket, "message"), once(socket, "close")]).catch(() => {});
    socket.close();
  };

const KEY = { key: "YQ==" };
const WAYS: Readonly<Record<string, Way>> = {
  put: unary(`${KV}/Put`, { key: "a" }),
  range: unary(`${KV}/Range`, { key: "a", range_end: "z" }),
  "a transaction that reads": unary(`${KV}/Txn`, { success: [{ request_range: { key: "a" } }] }),
  "a lease's time": unary(`${LEASE}/LeaseTimeToLive`, { ID: 7 }),
  status: unary("/etcdserverpb.Maintenance/Status"),
  members: unary("/etcdserverpb.Cluster/MemberList", { linearizable: true }),
  lock: unary("/v3lockpb.Lock/Lock", { name: "YQ==", lease: 7 }),
  campaign: unary("/v3electionpb.Election/Campaign", { name: "YQ==", lease: 7 }),
  "a new user": unary("/etcdserverpb.Auth/UserAdd", { name: "u", password: "p" }),
  users: unary("/etcdserverpb.Auth/UserList"),
  hash: unary("/etcdserverpb.Maintenance/HashKV"),
  defragment: unary("/etcdserverpb.Maintenance/Defragment"),
  alarms: unary("/etcdserverpb.Maintenance/Alarm"),
  "a signed state": ({ client }) => client.raw("/kmmr.Cluster/SignState", Buffer.alloc(0)).catch(() => {}),
  "stream of a snapshot": streamed((client) => client.serverStream("/etcdserverpb.Maintenance/Snapshot", {})),
  "stream of a watch": streamed((client) => client.duplex(WATCH), { create_request: { key: "a" } }),
  "stream of keep-alives": streamed((client) => client.duplex(`${LEASE}/LeaseKeepAlive`), { ID: 7 }),
  "stream of a range": streamed((client) => client.serverStream(`${KV}/RangeStream`, { key: "a" })),
  "stream of health": streamed((client) => client.serverStream("/grpc.health.v1.Health/Watch", {})),
  "JSON put": overHttp1("/v3/kv/put", KEY),
  "JSON range over HTTP/2": overHttp2("/v3/kv/range", KEY),
  "JSON watch": overHttp1("/v3/watch", { create_request: KEY }),
  "WebSocket watch": overWebSocket("/v3/watch", { create_request: KEY }),
  "WebSocket keep-alive": overWebSocket("/v3/lease/keepalive", { ID: "7" }),
  "/health": overHttp1("/health"),
  "/readyz over HTTP/2": overHttp2("/readyz"),
  "/metrics": overHttp1("/metrics"),
};

for (const [name, ask] of Object.entries(WAYS)) {
  test(`${name}: the client hears of it, wherever the backend begins to throw`, async (context) => {
    const { backend } = await startGateway(context);
    backend.execute({ type: "leaseGrant", id: 7n, ttlSeconds: 1_000 });
    let usesLeft = Number.POSITIVE_INFINITY;
    const failing = new Proxy(backend, {
      get(target, property) {
        if (usesLeft-- <= 0) throw new Error("planted");
        const found = Reflect.get(target, property);
        return typeof found === "function" ? found.bind(target) : found;
      },
    });
    const fixture = await startGateway(context, { backend: failing });
    let uses = 0;
    for (let hasThrown = true; hasThrown && uses < USES_MAX; uses++) {
      usesLeft = uses;
      const late = once(AbortSignal.timeout(TIMEOUT_MS), "abort").then(() => "late");
      const outcome = await Promise.race([ask(fixture), late]);
      hasThrown = usesLeft < 0;
      usesLeft = Number.POSITIVE_INFINITY;
      assert.notEqual(outcome, "late", `no answer where use ${uses} throws`);
    }
    assert.ok(uses > 1, "nothing has thrown");
    await fixture.client.unary(`${KV}/Put`, { key: "b" });
  });
}

for (const looks of [0, 1]) {
  test(`a move of the leader fails where the backend throws at look ${looks + 1} for its end`, async (context) => {
    const { backend, client } = await startGateway(context);
    const [own] = backend.members();
    backend.listed = [own!, { ...own!, number: 1, id: 5n }];
    const status = context.mock.method(backend, "status").mock;
    context.mock.method(backend, "moveLeader").mock.mockImplementation((_, done) => {
      status.mockImplementationOnce(() => assert.fail("planted"), status.callCount() + looks);
      setImmediate(done, { refusal: undefined });
    });
    await assert.rejects(client.unary("/etcdserverpb.Maintenance/MoveLeader", { targetID: 5 }), /planted/);
  });
}

for (const name of ["range", "lock", "JSON put"]) {
  test(`${name}: the client hears of the end of a call though it cannot be booked`, {
    timeout: 20_000,
  }, async (context) => {
    const fixture = await startGateway(context);
    const { mock } = context.mock.method(MethodStats.prototype, "end", () => assert.fail("planted"));
    await WAYS[name]!(fixture);
    assert.ok(mock.callCount() > 0);
  });
}

/** Has the backend throw whenever `caller` is on the stack. */
function plantUnder(context: TestContext, { backend }: Fixture, caller: string) {
  return context.mock.method(backend, "unavailable", () => {
    assert.ok(!new Error().stack!.includes(caller), "planted");
  }).mock;
}

/** The first events of a watch from this revision on, behind which something is written. */
async function watched({ client }: Fixture, revision: number) {
  const watch = client.duplex(WATCH);
  watch.send({ create_request: { key: "a", start_revision: revision } });
  await watch.next();
  await client.unary(`${KV}/Put`, { key: "a" });
  return (await watch.next()).events;
}

async function figureOf({ gateway }: Fixture, name: string): Promise<number> {
  return Number(new RegExp(`^${name} (.+)$`, "m").exec(await gateway.registry.metrics())?.[1]);
}

for (const [caller, revision] of Object.entries({ "watch-service.ts": 0, runPump: 0, "catch-up.ts": 1 })) {
  test(`a watch ends and is forgotten where the backend throws in ${caller}`, async (context) => {
    const fixture = await startGateway(context);
    const planted = plantUnder(context, fixture, caller);
    await assert.rejects(watched(fixture, revision), /planted/);
    planted.restore();
    assert.equal(await figureOf(fixture, "etcd_debugging_mvcc_watch_stream_total"), 0);
    assert.ok((await watched(fixture, revision)).length > 0);
  });
}

for (const method of ["close", "failWith"] as const) {
  test(`reading up neither spins nor stands still where a stream's ${method} throws, too`, async (context) => {
    const fixture = await startGateway(context);
    const planted = plantUnder(context, fixture, "catch-up.ts");
    const { mock } = context.mock.method(WatchStream.prototype, method, () => assert.fail("planted"));
    const first = watched(fixture, 1).catch(() => {});
    await until(() => mock.callCount() > 0);
    const before = planted.callCount();
    for (let turn = 0; turn < 200; turn++) await new Promise(setImmediate);
    assert.ok(planted.callCount() - before < 100);
    context.mock.restoreAll();
    assert.ok((await watched(fixture, 1)).length > 0);
    await first;
  });
}

test("a request counts no longer though its answer's memory cannot be given back", async (context) => {
  const fixture = await startGateway(context);
  const { mock } = context.mock.method(ConnectionMemory.prototype, "addRequest");
  context.mock
    .method(ConnectionMemory.prototype, "forget")
    .mock.mockImplementationOnce(() => assert.fail("planted"));
  await WAYS["JSON put"]!(fixture);
  await until(
    () => mock.callCount() > 0 && mock.calls.reduce((sum, call) => sum + call.arguments[0], 0) === 0,
  );
});

test("a connection is forgotten though its memory cannot be given back", async (context) => {
  const { client, gateway } = await startGateway(context);
  await client.unary(`${KV}/Put`, { key: "a" });
  const { mock } = context.mock.method(ConnectionMemory.prototype, "close", () => assert.fail("planted"));
  client.close();
  await until(() => mock.callCount() > 0);
  const farewell = context.mock.method(Http2Connection.prototype, "goAway");
  await gateway.close();
  assert.equal(farewell.mock.callCount(), 0);
});

const COUNTED = { put: "submit", range: "fence", "stream of keep-alives": "submit" } as const;

for (const [name, method] of Object.entries(COUNTED)) {
  test(`${name}: a request that the backend throws at counts no longer for its client`, async (context) => {
    const fixture = await startGateway(context, { limits: { pendingRequestsPerClientMax: 1 } });
    const { mock } = context.mock.method(fixture.backend, method);
    mock.mockImplementationOnce(() => assert.fail("planted"));
    await WAYS[name]!(fixture);
    assert.equal(mock.callCount(), 1);
    await fixture.client.unary(`${KV}/Put`, { key: "b" });
  });
}

test("a backend that throws and answers all the same gives its client no more room than it had", async (context) => {
  const { backend, client } = await startGateway(context, { limits: { pendingRequestsPerClientMax: 1 } });
  const put = () => client.unary(`${KV}/Put`, { key: "a" });
  context.mock.method(backend, "submit").mock.mockImplementationOnce((_, done) => {
    queueMicrotask(() => done("timeout"));
    assert.fail("planted");
  });
  await assert.rejects(put());
  backend.held = true;
  const first = put();
  await until(() => backend.waiting === 1);
  await assert.rejects(put(), /too many requests/);
  backend.release();
  await first;
});
