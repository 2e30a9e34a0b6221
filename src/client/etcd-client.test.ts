import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import {
  type ClientHttp2Stream,
  createServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import { type AddressInfo, createServer as createTcpServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { STORE_STATUS } from "../gateway/errors.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { encodeFrame } from "../grpc/protobuf/message-type.ts";
import { CallError, EtcdClient } from "./etcd-client.ts";

async function clientOf(server: Http2Server, context: TestContext, timeoutMs = 5_000): Promise<EtcdClient> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = new EtcdClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {}, timeoutMs);
  context.after(() => {
    client.close();
    server.close();
  });
  return client;
}

test("calls at the same time share one connection, and a call after its end opens the next one", async (context) => {
  const server = createServer();
  const sessions: ServerHttp2Session[] = [];
  server.on("session", (session) => sessions.push(session));
  server.on("stream", (stream: ServerHttp2Stream) => {
    stream.resume();
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.end(encodeFrame(rpcs.put.response, { header: { revision: sessions.length } }));
  });
  const client = await clientOf(server, context);
  const put = async () => (await client.call(rpcs.put, { key: "k" })).header?.revision;

  assert.deepEqual(await Promise.all([put(), put(), put()]), [1, 1, 1]);
  // With GOAWAY, as a master does that is told to end.
  sessions[0]!.close();
  await once(sessions[0]!, "close");
  const next = await put().catch((error: unknown) => {
    // It may have left before the end was known here.
    assert.ok(error instanceof CallError);
    return put();
  });
  assert.equal(next, 2);
});

test("a connection whose stream ids run out, as after six days at 2,000 calls a second, gives way to another", async (context) => {
  const server = createServer((request, response) => {
    request.resume();
    response.writeHead(200, { "grpc-status": 0 }).end(encodeFrame(rpcs.put.response, {}));
  });
  const client = await clientOf(server, context);
  const age = (message: unknown) => {
    const { session } = (message as { stream: ClientHttp2Stream }).stream;
    (session as unknown as { setNextStreamID(id: number): void }).setNextStreamID(2 ** 31 - 9);
  };
  subscribe("http2.client.stream.created", age);
  await client.call(rpcs.put, { key: "k" }).finally(() => unsubscribe("http2.client.stream.created", age));
  for (let i = 0; i < 10; i++) await client.call(rpcs.put, { key: "k" });
});

test("no call fails that has been given the connection just before that gives way", async (context) => {
  const server = createServer((request, response) => {
    request.resume();
    response.writeHead(200, { "grpc-status": 0 }).end(encodeFrame(rpcs.put.response, {}));
  });
  const client = await clientOf(server, context);
  const put = () => client.call(rpcs.put, { key: "k" });
  const age = (message: unknown) => {
    const { session } = (message as { stream: ClientHttp2Stream }).stream;
    (session as unknown as { setNextStreamID(id: number): void }).setNextStreamID(2 ** 30 - 1);
  };
  subscribe("http2.client.stream.created", age);
  await put().finally(() => unsubscribe("http2.client.stream.created", age));
  await Promise.all([put(), Promise.resolve().then(put), put()]);
});

test("who closes a connection that is on its way has none", async (context) => {
  // It takes connections and says nothing.
  const server = createTcpServer().listen(0, "127.0.0.1");
  context.after(() => server.close());
  await once(server, "listening");
  const client = new EtcdClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {}, 600_000);
  const connected = assert.rejects(client.connect(), CallError);
  const [socket] = (await once(server, "connection")) as [Socket];
  client.close();
  await once(socket.resume(), "close");
  await connected;
});

test("a client that is refused knows whether what it asked for may be done", async (context) => {
  const answers = [STORE_STATUS.noSpace, STORE_STATUS.answerTooLarge];
  const server = createServer((request, response) => {
    request.resume();
    const { code, message } = answers.shift()!;
    response.writeHead(200, {
      "content-type": "application/grpc",
      "grpc-status": code,
      "grpc-message": message,
    });
    response.end();
  });
  const client = await clientOf(server, context);
  for (const mayBeDone of [false, true]) {
    await assert.rejects(client.call(rpcs.txn, {}), { name: "CallError", mayBeDone });
  }
});

test("a master that does not take the request, and sends pings, is not waited for without end", async (context) => {
  const server = createServer({ settings: { initialWindowSize: 0 } });
  server.on("stream", (stream) => stream.on("error", () => {}));
  server.on("session", (session) => {
    const timer = setInterval(() => session.destroyed || session.ping(() => {}), 100);
    session.on("error", () => {}).on("close", () => clearInterval(timer));
  });
  const client = await clientOf(server, context, 2_000);
  const ended = Promise.race([client.status(), delay(4 * client.timeoutMs, undefined, { ref: false })]);
  await assert.rejects(ended, { name: "CallError", message: /no answer in time/ });
});

test("the timeout is for all of a call, however late its answer begins", async (context) => {
  const server = createServer().on("stream", async (stream: ServerHttp2Stream) => {
    stream.on("error", () => {}).resume();
    stream.respond({ "grpc-status": 0 });
    for (const piece of [Buffer.alloc(2), Buffer.alloc(3)]) {
      await delay(1_300);
      if (!stream.destroyed) stream.write(piece);
    }
    stream.end();
  });
  const client = await clientOf(server, context, 2_000);
  await assert.rejects(client.status(), { name: "CallError", message: /no answer in time/ });
});

test("who takes long for a part of a stream is not told that the other end is silent", async (context) => {
  const taken = Promise.withResolvers<void>();
  const server = createServer().on("stream", async (stream: ServerHttp2Stream) => {
    stream.on("error", () => {}).resume();
    stream.respond({ "grpc-status": 0 });
    stream.write(Buffer.alloc(5));
    await taken.promise.then(() => delay(10));
    stream.end();
  });
  const client = await clientOf(server, context, 3_000);
  await client.stream(rpcs.snapshot, {}, () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, client.timeoutMs + 50);
    taken.resolve();
  });
});

test("a large request has the time that a slow link takes for it", async (context) => {
  const server = createServer().on("stream", async (stream: ServerHttp2Stream) => {
    await delay(3_100);
    stream.on("error", () => {}).resume();
    await once(stream, "end");
    stream.respond({ "grpc-status": 0 });
    stream.end(Buffer.alloc(5));
  });
  const client = await clientOf(server, context, 3_000);
  await client.call(rpcs.put, { key: "large", value: "x".repeat(2 ** 20) });
});
