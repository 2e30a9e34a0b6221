/** The JSON gateway's streams over WebSockets, asked by Node's own client. What is expected was seen with a real etcd 3.7.4. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import http from "node:http";
import type { Duplex } from "node:stream";
import test from "node:test";
import { startGateway, until } from "../testing/fixture.ts";
import { asksForWebSocket } from "./websocket-exchange.ts";

interface Result {
  readonly ID?: string;
  readonly TTL?: string;
  readonly events?: readonly { readonly type?: string; readonly kv: { readonly value?: string } }[];
}

class Client {
  readonly socket: WebSocket;
  readonly results: Result[] = [];
  readonly errors: unknown[] = [];

  constructor(port: number, path: string, protocols: readonly string[] = []) {
    this.socket = new WebSocket(`ws://127.0.0.1:${port}/v3/${path}`, [...protocols]);
    this.socket.onmessage = ({ data }) => {
      const { result, error } = JSON.parse(String(data));
      if (error === undefined) this.results.push(result);
      else this.errors.push(error);
    };
  }

  async send(...messages: readonly unknown[]): Promise<void> {
    if (this.socket.readyState === WebSocket.CONNECTING) await once(this.socket, "open");
    for (const message of messages) this.socket.send(JSON.stringify(message));
  }
}

test("a watch: requests and answers are messages, until the client closes", async (context) => {
  const { port, client } = await startGateway(context);
  const watcher = new Client(port, "watch");
  await watcher.send({ create_request: { key: "YQ==" } });
  await until(() => watcher.results.length === 1);
  // Longer than a part of an answer, so that it comes in several frames.
  const value = "v".repeat(1_000_000);
  await client.unary("/etcdserverpb.KV/Put", { key: "a", value });
  await client.unary("/etcdserverpb.KV/DeleteRange", { key: "a" });
  const events = () => watcher.results.flatMap((result) => result.events ?? []);
  await until(() => events().length === 2);
  assert.equal(events()[0]!.kv.value, Buffer.from(value).toString("base64"));
  assert.equal(events()[1]!.type, "DELETE");
  await watcher.send({ create_request: { key: "Yg==" } });
  await until(() => watcher.results.length === 4);
  watcher.socket.close(1000);
  const [{ code }] = await once(watcher.socket, "close");
  assert.equal(code, 1000);
});

test("keeping leases alive, and what is no request", async (context) => {
  const { port, client } = await startGateway(context);
  await client.unary("/etcdserverpb.Lease/LeaseGrant", { TTL: 100, ID: 7 });
  const keeper = new Client(port, "lease/keepalive");
  await keeper.send({ ID: "7" }, { ID: "70" });
  await until(() => keeper.results.length === 2);
  assert.deepEqual(
    keeper.results.map(({ TTL }) => TTL),
    ["100", undefined],
  );
  await keeper.send("text");
  await once(keeper.socket, "close");
  assert.deepEqual(keeper.errors.length, 1);
});

test("a token comes as a name of a protocol", async (context) => {
  const { port, client } = await startGateway(context);
  const auth = (method: string, request = {}) => client.unary(`/etcdserverpb.Auth/${method}`, request);
  await auth("UserAdd", { name: "root", password: "secret" });
  await auth("RoleAdd", { name: "root" });
  await auth("UserGrantRole", { user: "root", role: "root" });
  await auth("AuthEnable");
  const { token } = (await auth("Authenticate", { name: "root", password: "secret" })) as { token: string };
  const watch = { create_request: { key: "YQ==" } };
  const stranger = new Client(port, "watch");
  await stranger.send(watch);
  await until(() => stranger.results.length === 1);
  assert.match(JSON.stringify(stranger.results), /"canceled":true/);
  const known = new Client(port, "watch", ["Bearer", token]);
  await known.send(watch);
  await until(() => known.results.length === 1);
  assert.equal(known.socket.protocol, "Bearer");
  assert.doesNotMatch(JSON.stringify(known.results), /"canceled":true/);
});

function askFor(port: number, path: string, headers: Record<string, string> = {}): http.ClientRequest {
  return http.get({
    port,
    host: "127.0.0.1",
    path,
    headers: {
      connection: "upgrade",
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA==",
      ...headers,
    },
  });
}

/** The status of the answer to a request for a WebSocket. */
async function statusOf(port: number, path: string, headers: Record<string, string>): Promise<number> {
  const request = askFor(port, path, headers);
  request.on("upgrade", (_, socket) => socket.destroy());
  const response = await Promise.race([
    once(request, "response").then(([answer]) => answer),
    once(request, "upgrade").then(([answer]) => answer),
  ]);
  request.on("error", () => {}).destroy();
  return response.statusCode;
}

test("a WebSocket is opened for streams only, and for no page in a browser", async (context) => {
  const { port } = await startGateway(context);
  assert.equal(await statusOf(port, "/v3/watch", {}), 101);
  assert.equal(await statusOf(port, "/v3/watch", { origin: "http://a.example" }), 403);
  assert.equal(await statusOf(port, "/v3/kv/range", {}), 501);
  assert.equal(await statusOf(port, "/v3/nope", {}), 404);
  assert.equal(await statusOf(port, "/version", {}), 200);
  assert.equal(await statusOf(port, "/version", { upgrade: "h2c" }), 200);
});

test("of very many pings the last one is answered, and few others", async (context) => {
  const { port } = await startGateway(context);
  const [, socket] = (await once(askFor(port, "/v3/watch"), "upgrade")) as [unknown, Duplex];
  const pings = Array.from({ length: 10_000 }, (_, i) => Buffer.of(0x89, 0x82, 0, 0, 0, 0, i >> 8, i & 0xff));
  let pongs = Buffer.alloc(0);
  socket.on("data", (chunk: Buffer) => {
    pongs = Buffer.concat([pongs, chunk]);
  });
  socket.write(Buffer.concat(pings));
  const last = Buffer.of(0x8a, 2, 9_999 >> 8, 9_999 & 0xff);
  await until(() => pongs.subarray(-last.length).equals(last));
  assert.ok(pongs.length / last.length < 1_000, `${pongs.length / last.length} pongs`);
  socket.destroy();
});

test("a stream is open below the old prefix /v3beta/, too", async (context) => {
  const { port } = await startGateway(context);
  const socket = new WebSocket(`ws://127.0.0.1:${port}/v3beta/watch`);
  context.after(() => socket.close());
  const signal = AbortSignal.timeout(5_000);
  await once(socket, "open", { signal });
  socket.send('{"create_request":{"key":"YQ=="}}');
  const [{ data }] = await once(socket, "message", { signal });
  assert.equal(JSON.parse(data).result.created, true);
});

test("a request with a body opens no WebSocket", () => {
  const asks = (more: object, rawHeaders: string[] = []) => {
    const headers = {
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": "x",
      ...more,
    };
    return asksForWebSocket({ headers, rawHeaders } as IncomingMessage);
  };
  const bodies = [
    {},
    { "content-length": "0" },
    { "content-length": "1" },
    { "transfer-encoding": "chunked" },
  ];
  assert.deepEqual(
    bodies.map((more) => asks(more)),
    [true, true, false, false],
  );
  assert.equal(asks({}, Array(2_000).fill("a")), false, "nor one whose last headers Node does not show");
});
