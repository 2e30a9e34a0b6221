/** What clients of the JSON gateway rely on beside the messages. What is expected was seen with a real etcd 3.7.4. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import http2 from "node:http2";
import net from "node:net";
import test, { type TestContext } from "node:test";
import { KV, startGateway, until } from "../testing/fixture.ts";

type Headers = Record<string, string>;
/** Gives the status, and all text to its end. */
type Post = (path: string, body: string, headers?: Headers) => Promise<[number, string]>;

const PROTOCOLS: Readonly<Record<string, (context: TestContext, port: number) => Post>> = {
  "HTTP/1.1":
    (_, port) =>
    async (path, body, headers = {}) => {
      const response = await fetch(`http://127.0.0.1:${port}/v3/${path}`, { method: "POST", body, headers });
      return [response.status, await response.text()];
    },
  "HTTP/2": (context, port) => {
    const session = http2.connect(`http://127.0.0.1:${port}`);
    context.after(() => session.destroy());
    return async (path, body, headers = {}) => {
      const stream = session.request({ ":method": "POST", ":path": `/v3/${path}`, ...headers }).end(body);
      const [head] = await once(stream, "response");
      return [head[":status"], (await stream.toArray()).join("")];
    };
  },
};

const WATCH_A = '{"create_request":{"key":"YQ=="}}';
const NO_LEADER = '{"code":14,"message":"etcdserver: no leader"}';
const lastLineOf = (text: string) => JSON.parse(text.trim().split("\n").at(-1)!);

for (const [protocol, connect] of Object.entries(PROTOCOLS)) {
  test(`${protocol}: who requires a leader is refused without one, and its stream ends`, async (context) => {
    const { port, backend, gateway } = await startGateway(context, {
      limits: { noLeaderStreamTimeoutMs: 0 },
    });
    const post = connect(context, port);
    const required = { "grpc-metadata-hasleader": "true" };
    assert.equal((await post("kv/put", '{"key":"YQ=="}', required))[0], 200);
    const watching = post("watch", WATCH_A, required);
    while (!/^etcd_debugging_mvcc_watcher_total 1$/m.test(await gateway.registry.metrics()))
      await new Promise(setImmediate);
    backend.leader = false;
    assert.deepEqual(lastLineOf((await watching)[1]), { error: JSON.parse(NO_LEADER) });
    assert.deepEqual(await post("kv/put", '{"key":"YQ=="}', required), [503, NO_LEADER]);
    assert.deepEqual(await post("watch", WATCH_A, required), [503, `{"error":${NO_LEADER}}\n`]);
    assert.equal(backend.store.revision, 2);
  });

  test(`${protocol}: Grpc-Timeout ends a call that waits, and a stream`, async (context) => {
    const { port, client } = await startGateway(context);
    const post = connect(context, port);
    const soon = { "grpc-timeout": "100m" };
    for (const id of [1, 2]) await post("lease/grant", `{"ID":${id},"TTL":600}`);
    assert.equal((await post("lock/lock", '{"name":"bA==","lease":1}', { "grpc-timeout": "1H" }))[0], 200);
    const [status, text] = await post("lock/lock", '{"name":"bA==","lease":2}', soon);
    assert.deepEqual([status, JSON.parse(text).code], [504, 4]);
    // Who has given up leaves the queue.
    while ((await client.unary(`${KV}/Range`, { key: "l", range_end: "m" })).count !== "1");
    assert.equal(lastLineOf((await post("watch", WATCH_A, soon))[1]).error.code, 4);
    for (const timeout of ["1n", "-1S"])
      assert.equal((await post("kv/put", '{"key":"YQ=="}', { "grpc-timeout": timeout }))[0], 504, timeout);
    for (const timeout of ["0S", "", "+5S", "5000000000n", "9999999999999999999H"])
      assert.equal((await post("kv/put", '{"key":"Yg=="}', { "grpc-timeout": timeout }))[0], 200, timeout);
    assert.deepEqual(await post("kv/put", '{"key":"YQ=="}', { "grpc-timeout": "soon" }), [
      400,
      '{"code":3,"message":"invalid grpc-timeout: soon"}',
    ]);
    assert.equal((await client.unary(`${KV}/Range`, { key: "a" })).count, "0");
  });

  test(`${protocol}: a token is found in each of its places`, async (context) => {
    const { port, client } = await startGateway(context);
    const post = connect(context, port);
    await client.unary("/etcdserverpb.Auth/UserAdd", { name: "root", password: "secret" });
    await client.unary("/etcdserverpb.Auth/UserGrantRole", { user: "root", role: "root" });
    await client.unary("/etcdserverpb.Auth/AuthEnable");
    const { token } = JSON.parse((await post("auth/authenticate", '{"name":"root","password":"secret"}'))[1]);
    assert.equal((await post("kv/range", '{"key":"YQ=="}'))[0], 400);
    for (const place of ["authorization", "grpc-metadata-authorization", "grpc-metadata-token"])
      assert.equal((await post("kv/range", '{"key":"YQ=="}', { [place]: token }))[0], 200, place);
  });
}

test("the id of a lease may come as a number, and names no other lease", async (context) => {
  const { port } = await startGateway(context);
  const post = PROTOCOLS["HTTP/1.1"]!(context, port);
  const [, granted] = await post("lease/grant", '{"ID":7587869753191549701,"TTL":600}');
  assert.equal(JSON.parse(granted).ID, "7587869753191549701");
  assert.equal(
    lastLineOf((await post("lease/keepalive", '{"ID":7587869753191549701}'))[1]).result.TTL,
    "600",
  );
  assert.equal((await post("lease/revoke", '{"ID":7587869753191549702}'))[0], 404);
  assert.equal((await post("kv/range", '{"key":"YQ==","limit":9223372036854775807}'))[0], 200);
});

test("a watcher keeps all bits of its id", async (context) => {
  const { port } = await startGateway(context);
  const create = '{"create_request":{"key":"YQ==","watch_id":9007199254740993}}';
  const [, text] = await PROTOCOLS["HTTP/1.1"]!(context, port)("watch", create, { "grpc-timeout": "1S" });
  assert.match(text, /"watch_id":"9007199254740993","created":true/);
});

test("HEAD gets no body, for which a client of HTTP/2 would end its connection", async (context) => {
  const { port } = await startGateway(context);
  const session = http2.connect(`http://127.0.0.1:${port}`);
  context.after(() => session.destroy());
  for (let i = 0; i < 2; i++) {
    const stream = session.request({ ":method": "HEAD", ":path": "/v3/kv/range" });
    assert.equal((await once(stream, "response"))[0][":status"], 501);
    assert.deepEqual(await stream.toArray(), []);
  }
});

test("a master that stops closes a connection by HTTP/1.1 as soon as that has its answers", async (context) => {
  const { port, gateway } = await startGateway(context);
  const [idle, busy] = [net.connect(port, "127.0.0.1"), net.connect(port, "127.0.0.1")];
  idle.write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
  busy.write(
    "GET /version HTTP/1.1\r\nHost: x\r\n\r\nPOST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 14\r\n\r\n{",
  );
  let answers = "";
  busy.setEncoding("latin1").on("data", (part: string) => (answers += part));
  await Promise.all([once(idle, "data"), once(busy, "data")]);
  // With a grace time that never ends.
  const closed = gateway.close(() => true);
  await once(idle.resume(), "close");
  busy.write('"key":"YQ=="}');
  await Promise.all([once(busy, "close"), closed]);
  assert.match(answers, /"revision":"2"/);
});

/** The whole chunks of an answer by HTTP/1.1, as far as it has come. */
function chunksOf(answer: string): string[] {
  const chunks: string[] = [];
  for (let at = answer.indexOf("\r\n\r\n") + 4; ;) {
    const start = answer.indexOf("\r\n", at) + 2;
    const end = start + Number.parseInt(answer.slice(at, start), 16);
    if (start < at || !(end + 2 <= answer.length)) return chunks;
    assert.equal(answer.slice(end, end + 2), "\r\n");
    chunks.push(answer.slice(start, end));
    at = end + 2;
  }
}

for (const version of ["1.1", "1.0"]) {
  test(`HTTP/${version}: each answer of a stream is one chunk or line, however long`, async (context) => {
    const { port, client } = await startGateway(context);
    const socket = net.connect(port, "127.0.0.1");
    context.after(() => socket.destroy());
    let answer = "";
    socket.setEncoding("latin1").on("data", (part: string) => (answer += part));
    socket.write(
      `POST /v3/watch HTTP/${version}\r\nHost: x\r\nContent-Length: ${WATCH_A.length}\r\n\r\n${WATCH_A}`,
    );
    const pieces = () =>
      version === "1.1"
        ? chunksOf(answer)
        : answer
            .slice(answer.indexOf("\r\n\r\n") + 4)
            .split("\n")
            .slice(0, -1);
    await until(() => pieces().length === 1);
    const sizes = [52_000, 1, 1_400_000, 49_000, 2];
    for (const [i, size] of sizes.entries()) {
      await client.unary(`${KV}/Put`, { key: "a", value: "v".repeat(size) });
      await until(() => pieces().length > i + 1);
    }
    const values = pieces()
      .slice(1)
      .map((piece) => JSON.parse(piece).result.events[0].kv.value);
    assert.deepEqual(
      values.map((value) => Buffer.from(value, "base64").length),
      sizes,
    );
  });
}

test("short and long answers that are made at the same moment are a chunk each, in their order", async (context) => {
  const { port, client } = await startGateway(context);
  await client.unary(`${KV}/Put`, { key: "a", value: "v".repeat(200_000) });
  // How many are made at once depends on how quick the code has become.
  for (let i = 0; i < 60; i++) {
    const socket = net.connect(port, "127.0.0.1").setEncoding("latin1");
    context.after(() => socket.destroy());
    socket.write("POST /v3/maintenance/snapshot HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    const chunks = chunksOf((await socket.toArray()).join(""));
    assert.equal(chunks.pop(), "");
    const file = Buffer.concat(chunks.map((chunk) => Buffer.from(JSON.parse(chunk).result.blob, "base64")));
    assert.deepEqual(file.subarray(-32), createHash("sha256").update(file.subarray(0, -32)).digest());
  }
});

test("OPTIONS is answered, and lets no page in; a connection is kept for longer than clients keep theirs", async (context) => {
  const { port } = await startGateway(context);
  const { status, headers } = await fetch(`http://127.0.0.1:${port}/`, { method: "OPTIONS" });
  assert.deepEqual([status, headers.get("access-control-allow-origin")], [200, null]);
  assert.match(headers.get("keep-alive")!, /timeout=120\b/);
});
