/** etcd's JSON gateway over HTTP/1.1 and HTTP/2. What is expected was seen with a real etcd 3.7.4. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import net from "node:net";
import test from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { startGateway, until } from "../testing/fixture.ts";
import { ROUTES } from "./routes.ts";

interface Answer {
  readonly status: number;
  readonly text: string;
}

function post(port: number, path: string, body: string, method = "POST"): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const request = http.request({ port, host: "127.0.0.1", path: `/v3/${path}`, method }, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (part: string) => (text += part));
      response.on("end", () => resolve({ status: response.statusCode!, text }));
      response.on("error", reject);
    });
    request.on("error", reject);
    request.end(body);
  });
}

/** The answer without its header, which differs from cluster to cluster. */
function bodyOf({ status, text }: Answer): unknown {
  const { header: _, ...body } = JSON.parse(text);
  return status === 200 ? body : { status, ...body };
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");

test("calls are made with JSON, and answered as etcd answers", async (context) => {
  const { port } = await startGateway(context);
  const ask = async (path: string, body: unknown): Promise<unknown> =>
    bodyOf(await post(port, path, typeof body === "string" ? body : JSON.stringify(body)));
  const foo = base64("foo");
  assert.deepEqual(await ask("kv/put", { key: foo, value: base64("bar") }), {});
  assert.deepEqual(await ask("kv/put", { key: foo, value: base64("baz"), prevKv: true }), {
    prev_kv: { key: foo, create_revision: "2", mod_revision: "2", version: "1", value: base64("bar") },
  });
  const kv = { key: foo, create_revision: "2", mod_revision: "3", version: "2", value: base64("baz") };
  const range = { key: foo, limit: "2", sort_order: "DESCEND", sortTarget: 0, unknown: 1, revision: null };
  assert.deepEqual(await ask("kv/range", range), { kvs: [kv], count: "1" });
  const txn = {
    compare: [{ target: "CREATE", key: foo, createRevision: "2", result: "EQUAL" }],
    success: [{ requestRange: { key: foo } }, { request_put: { key: foo, value: "eA==" } }],
  };
  assert.deepEqual(await ask("kv/txn", txn), {
    succeeded: true,
    responses: [
      { response_range: { header: { revision: "3" }, kvs: [kv], count: "1" } },
      { response_put: { header: { revision: "4" } } },
    ],
  });
  assert.deepEqual(await ask("lease/grant", { TTL: 100, ID: "7" }), { ID: "7", TTL: "100" });
  assert.equal(typeof ((await ask("maintenance/hash", {})) as { hash: unknown }).hash, "number");
});

test("each path stands for a call that the door has", async (context) => {
  const { port } = await startGateway(context);
  for (const path of ROUTES.keys()) {
    // They wait: for changes, and for whoever holds the lock without a name.
    if (/watch|observe|campaign/.test(path)) continue;
    const { text } = await post(port, path.slice("/v3/".length), "{}");
    assert.ok(!text.includes("Not Found") && !text.includes("unknown"), `${path}: ${text}`);
  }
});

test("what is wrong with a request is said in JSON", async (context) => {
  const { port } = await startGateway(context);
  const refused = async (path: string, body: string, method?: string): Promise<unknown> =>
    bodyOf(await post(port, path, body, method));
  const noKey = { status: 400, code: 3, message: "etcdserver: key is not provided" };
  assert.deepEqual(await refused("kv/range", ""), noKey);
  assert.deepEqual(await refused("kv/range", "{}"), noKey);
  const badBytes = { status: 400, code: 3, message: 'proto: invalid value for bytes field key: "***"' };
  assert.deepEqual(await refused("kv/range", '{"key":"***"}'), badBytes);
  const cutShort = { status: 400, code: 3, message: "unexpected EOF" };
  for (const body of ["{", '{"key"', '{"key":"Zm9v"', '{"key":"Zm9'])
    assert.deepEqual(await refused("kv/range", body), cutShort, body);
  const noLease = { status: 404, code: 5, message: "etcdserver: requested lease not found" };
  assert.deepEqual(await refused("lease/revoke", '{"ID":"99"}'), noLease);
  assert.deepEqual(await refused("kv/nope", "{}"), { status: 404, code: 5, message: "Not Found" });
  const notAllowed = { status: 501, code: 12, message: "Method Not Allowed" };
  assert.deepEqual(await refused("kv/range", "{}", "PUT"), notAllowed);
  const deep = `${`{"success":[{"request_txn":`.repeat(5_000)}{}${"}]}".repeat(5_000)}`;
  assert.deepEqual(await refused("kv/txn", deep), {
    status: 400,
    code: 3,
    message: "proto: exceeded max recursion depth",
  });
  const many = { status: 400, code: 3, message: "a request has more than 20000 values" };
  assert.deepEqual(await refused("kv/txn", `{"success":[${"{},".repeat(100_000)}{}]}`), many);
  const large = await post(port, "kv/put", JSON.stringify({ key: "YQ==", value: base64("x".repeat(4e6)) }));
  assert.equal(large.status, 429);
  // Its text is short enough, and its message is not.
  const key = base64("x".repeat(2_200_000));
  assert.equal((await post(port, "kv/range", JSON.stringify({ key }))).status, 429);
  assert.equal((await post(port, "watch", JSON.stringify({ create_request: { key } }))).status, 429);
});

test("a long answer comes whole, and a slow reader holds little of it", async (context) => {
  const { port, client } = await startGateway(context);
  const value = "v".repeat(1_000_000);
  for (let i = 0; i < 20; i++) await client.unary("/etcdserverpb.KV/Put", { key: `long${i}`, value });
  const joined = context.mock.method(Buffer, "concat");
  const { status, text } = await post(port, "kv/range", JSON.stringify({ key: "AA==", range_end: "AA==" }));
  assert.equal(status, 200);
  assert.ok(
    joined.mock.calls.every(({ result }) => result!.length < 5_000_000),
    "it was copied in one step",
  );
  const { kvs } = JSON.parse(text) as { kvs: { value: string }[] };
  assert.equal(kvs.length, 20);
  for (const kv of kvs) assert.equal(Buffer.from(kv.value, "base64").toString(), value);
});

test("a watch is a line for each answer, and ends with its request", async (context) => {
  const { port, backend, client } = await startGateway(context);
  const lines: unknown[] = [];
  const request = http.request({ port, host: "127.0.0.1", path: "/v3/watch", method: "POST" }, (response) => {
    let text = "";
    response.setEncoding("utf8");
    response.on("data", (part: string) => {
      const parts = (text + part).split("\n");
      text = parts.pop()!;
      lines.push(...parts.map((line) => JSON.parse(line).result));
    });
    response.on("error", () => {});
  });
  request.on("error", () => {});
  request.end('{"create_request":{"key":"YQ=="}}');
  await until(() => lines.length === 1);
  await client.unary("/etcdserverpb.KV/Put", { key: "a", value: "1" });
  await client.unary("/etcdserverpb.KV/DeleteRange", { key: "a" });
  const events = (): { type?: string }[] =>
    lines.flatMap((line) => (line as { events?: { type?: string }[] }).events ?? []);
  await until(() => events().length === 2);
  assert.deepEqual(
    events().map(({ type }) => type),
    [undefined, "DELETE"],
  );
  request.destroy();
  assert.equal(backend.store.revision, 3);
});

test("requests of a stream come one behind the other, however they are cut", async (context) => {
  const { port } = await startGateway(context);
  await post(port, "lease/grant", '{"TTL":100,"ID":7}');
  const { status, text } = await post(port, "lease/keepalive", '{"ID":"7"} {"ID":"70"}\n');
  assert.equal(status, 200);
  const lines = text.trim().split("\n");
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).result.TTL),
    ["100", undefined],
  );
  const wrong = await post(port, "lease/keepalive", '{"ID":"7"} x');
  assert.match(wrong.text, /"error":\{"code":3,"message":"invalid character 'x'/);
});

test("the same over HTTP/2", async (context) => {
  const { port } = await startGateway(context);
  const session = http2.connect(`http://127.0.0.1:${port}`);
  context.after(() => session.destroy());
  const stream = session.request({
    ":method": "POST",
    ":path": "/v3/kv/put",
    "content-type": "application/json",
  });
  let status = 0;
  let text = "";
  stream.setEncoding("utf8");
  stream.on("response", (headers) => (status = headers[":status"]!));
  stream.on("data", (part: string) => (text += part));
  stream.end('{"key":"YQ=="}');
  await new Promise((resolve) => stream.on("close", resolve));
  assert.equal(status, 200);
  assert.equal(JSON.parse(text).header.revision, "2");
});

/** A connection that has said all but the last byte of a request with this body. */
async function begin(port: number, path: string, body: string): Promise<net.Socket> {
  const socket = net.connect(port, "127.0.0.1");
  socket.on("error", () => {});
  const head = `POST /v3/${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n`;
  await new Promise<void>((resolve) => socket.write(head + body.slice(0, -1), () => resolve()));
  return socket;
}

test("a body in tiny pieces takes no more memory than one in a piece", async (context) => {
  const { port, gateway } = await startGateway(context);
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const socket = net.connect(port, "127.0.0.1");
  context.after(() => socket.destroy());
  const send = (text: string): Promise<void> => new Promise((resolve) => socket.write(text, () => resolve()));
  await send("POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n");
  const heldBytes = (): number => {
    collect();
    const { heapUsed, external } = process.memoryUsage();
    return heapUsed + external;
  };
  const beforeBytes = heldBytes();
  for (let i = 0; i < 20; i++) await send("1\r\n \r\n".repeat(10_000));
  const hasCome = async (): Promise<boolean> => {
    const [, countedBytes] = /^kmmr_gateway_client_memory_bytes (\d+)$/m.exec(
      await gateway.registry.metrics(),
    )!;
    return Number(countedBytes) >= 200_000;
  };
  while (!(await hasCome())) await new Promise((resolve) => setTimeout(resolve, 10));
  assert.ok(heldBytes() - beforeBytes < 10_000_000);
});

test("long requests that are complete at once are read one a turn", async (context) => {
  const { port } = await startGateway(context);
  const body = `{"success":[${Array(4_900).fill(`{"request_put":{"key":"${"A".repeat(360)}"}}`)}]}`;
  const sockets = await Promise.all(Array.from({ length: 20 }, () => begin(port, "kv/txn", body)));
  context.after(() => {
    for (const socket of sockets) socket.destroy();
  });
  // What was sent has to be here.
  await new Promise((resolve) => setTimeout(resolve, 500));
  let answered = 0;
  let turnsWithAnswers = 0;
  for (const socket of sockets) socket.once("data", () => answered++).write("}");
  for (let seen = 0; seen < sockets.length;) {
    await new Promise((resolve) => setImmediate(resolve));
    if (answered > seen) turnsWithAnswers++;
    seen = answered;
  }
  assert.ok(turnsWithAnswers >= sockets.length / 2, `${turnsWithAnswers} turns`);
});

test("the longest answer of a watch is written between other work", async (context) => {
  const { port, client } = await startGateway(context);
  const value = "v".repeat(1_000_000);
  for (let i = 0; i < 40; i++) await client.unary("/etcdserverpb.KV/Put", { key: `long${i}`, value });
  const { header } = await client.unary("/etcdserverpb.KV/DeleteRange", { key: "long", range_end: "m" });
  const create = { key: "AA==", range_end: "AA==", start_revision: header.revision, prev_kv: true };
  const request = http.request({ port, host: "127.0.0.1", path: "/v3/watch", method: "POST" });
  request.on("error", () => {});
  context.after(() => request.destroy());
  request.end(JSON.stringify({ create_request: create }));
  const [response] = await once(request, "response");
  let readBytes = 0;
  response.on("error", () => {}).on("data", (part: Buffer) => (readBytes += part.length));
  let longestMs = 0;
  let totalMs = 0;
  // Of the processor, so that others on this machine do not count.
  for (let before = process.cpuUsage(); readBytes < 53_000_000; before = process.cpuUsage()) {
    await new Promise((resolve) => setImmediate(resolve));
    const { user, system } = process.cpuUsage(before);
    longestMs = Math.max(longestMs, (user + system) / 1000);
    totalMs += (user + system) / 1000;
  }
  assert.ok(longestMs < totalMs / 2, `${longestMs} of ${totalMs} ms`);
});

test("who does not go on, in a request or in the answer, is not waited for", async (context) => {
  const { port, client } = await startGateway(context, { limits: { progressTimeoutMs: 300 } });
  await client.unary("/etcdserverpb.KV/Put", { key: "a", value: "v".repeat(1_400_000) });
  const session = http2.connect(`http://127.0.0.1:${port}`);
  context.after(() => session.destroy());
  const open = (path: string): http2.ClientHttp2Stream =>
    session.request({ ":method": "POST", ":path": `/v3/${path}`, "content-type": "application/json" });
  for (const path of ["kv/range", "watch"]) {
    const half = open(path);
    half.write("{");
    const [headers] = await once(half, "response");
    assert.equal(headers[":status"], 499);
    half.close();
  }
  const unread = open("kv/range");
  unread.end('{"key":"YQ=="}');
  unread.on("error", () => {});
  await once(unread, "response");
  await until(() => unread.rstCode === http2.constants.NGHTTP2_CANCEL);
});

test("the old prefix /v3beta/ is /v3/, over both protocols and with the same rights", async (context) => {
  const { port, client } = await startGateway(context);
  const origin = `http://127.0.0.1:${port}`;
  const ask = async (path: string): Promise<Answer> => {
    const response = await fetch(`${origin}${path}`, { method: "POST", body: '{"key":"YQ=="}' });
    return { status: response.status, text: await response.text() };
  };
  assert.deepEqual(bodyOf(await ask("/v3beta/kv/put?x=1")), {});
  assert.deepEqual(bodyOf(await ask("/v3beta/kv/nope")), { status: 404, code: 5, message: "Not Found" });
  for (const path of ["/v3alpha/kv/put", "/v3beta/v3beta/kv/put", "/v3betakv/put"])
    assert.equal((await ask(path)).status, 404, path);

  const session = http2.connect(origin);
  context.after(() => session.destroy());
  const stream = session.request({ ":method": "POST", ":path": "/v3beta/kv/range" }).end('{"key":"YQ=="}');
  assert.equal(JSON.parse((await stream.toArray()).join("")).count, "1");

  await client.unary("/etcdserverpb.Auth/UserAdd", { name: "root", options: { no_password: true } });
  await client.unary("/etcdserverpb.Auth/UserGrantRole", { user: "root", role: "root" });
  await client.unary("/etcdserverpb.Auth/AuthEnable");
  const nobody = { status: 400, code: 3, message: "etcdserver: user name is empty" };
  assert.deepEqual(bodyOf(await ask("/v3beta/kv/range")), nobody);
});

test("a page in a browser writes nothing, over either protocol", async (context) => {
  const { port, client } = await startGateway(context);
  const [url, body] = [`http://127.0.0.1:${port}`, '{"key":"YQ=="}'];
  const headers = { origin: "https://a.example" };
  assert.equal((await fetch(`${url}/v3/kv/put`, { method: "POST", headers, body })).status, 403);
  const session = http2.connect(url);
  context.after(() => session.destroy());
  const stream = session.request({ ":method": "POST", ":path": "/v3/kv/put", ...headers }).end(body);
  assert.equal(JSON.parse((await stream.toArray()).join("")).code, 7);
  assert.equal((await client.unary("/etcdserverpb.KV/Range", { key: "a" })).count, "0");
});

test("a password that is no UTF-8 is refused, as bytes and as escapes", async (context) => {
  const { port } = await startGateway(context);
  const statusFor = async (password: string): Promise<number> => {
    const body = Buffer.from(`{"name":"a","password":"${password}"}`, "latin1");
    return (await fetch(`http://127.0.0.1:${port}/v3/auth/user/add`, { method: "POST", body })).status;
  };
  assert.deepEqual(
    [await statusFor("\xff"), await statusFor("\\ud800"), await statusFor("\xc3\xa4")],
    [400, 400, 200],
  );
});

test("the parts of a snapshot make a file that ends in its hash", async (context) => {
  const { port } = await startGateway(context);
  const value = "v".repeat(200_000);
  await post(port, "kv/put", JSON.stringify({ key: base64("k"), value: base64(value) }));
  const lines = (await post(port, "maintenance/snapshot", "{}")).text.trim().split("\n");
  const file = Buffer.concat(lines.map((line) => Buffer.from(JSON.parse(line).result.blob, "base64")));
  assert.ok(file.includes(value));
  assert.deepEqual(file.subarray(-32), createHash("sha256").update(file.subarray(0, -32)).digest());
});
