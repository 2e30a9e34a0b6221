import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { type IncomingMessage, ServerResponse } from "node:http";
import { connect, Socket } from "node:net";
import { finished } from "node:stream/promises";
import { test } from "node:test";
import { Registry } from "prom-client";
import { HttpEndpoints } from "../gateway/http-endpoints.ts";
import { ARRIVALS } from "../gateway/small-listener.ts";
import { LocalBackend } from "../gateway/testing/local-backend.ts";
import { metricsListener } from "./metrics-listener.ts";

test("silent connections do not keep probes out", async (context) => {
  const listener = metricsListener(new LocalBackend(), new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  const silent = Array.from({ length: 300 }, () => connect(port, "127.0.0.1").on("error", () => {}));
  context.after(async () => {
    for (const socket of silent) socket.destroy();
    await listener.close();
  });
  await Promise.all(silent.map((socket) => once(socket, "connect")));
  for (let i = 0; i < 20; i++) {
    const response = await fetch(`http://127.0.0.1:${port}/health`, { headers: { connection: "close" } });
    assert.equal(response.status, 200);
  }
});

test("another machine that connects again and again loses all its connections, and others only busy ones", async (context) => {
  const listener = metricsListener(new LocalBackend(), new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  context.after(() => listener.close());
  let address = "2001:db8::1";
  type Named = { _peername?: object; _getpeername(): object };
  context.mock.method(Socket.prototype as unknown as Named, "_getpeername", function (this: Named) {
    this._peername ??= { address };
    return this._peername;
  });
  let nowMs = performance.now();
  context.mock.method(performance, "now", () => nowMs);
  let token = "";
  const ask = (
    socket = connect(port, "127.0.0.1")
      .on("error", () => {})
      .setMaxListeners(0),
  ) =>
    new Promise<Socket | undefined>((resolve) => {
      socket.once("data", () => resolve(socket)).once("close", () => resolve(undefined));
      socket.write(`GET /livez HTTP/1.1\r\nauthorization: ${token}\r\n\r\n`);
    });
  const [probe, busy] = [await ask(), await ask()];
  // As Prometheus asks, on one connection for ever.
  token = "t".repeat(2_000);
  for (let i = 0; i < 20; i++, nowMs += 15_000) await ask(probe);
  await ask(probe);
  token = "";
  for (let i = 0; i < 50; i++) await ask(busy);
  address = "2001:db8::2";
  const first = await ask();
  for (let i = 1; i < ARRIVALS.atOnce; i++) (await ask())!.destroy();
  const closed = Promise.all([once(first!, "close"), once(busy!, "close")]);
  assert.equal(await ask(), undefined);
  await closed;
  address = "2001:db8::1";
  assert.ok(!probe!.closed && (await ask(probe)) && (await ask()));
});

test("silent connections end none that waits for its answer", async (context) => {
  const backend = new LocalBackend();
  backend.held = true;
  const { mock: fences } = context.mock.method(backend, "fence");
  const listener = metricsListener(backend, new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  context.after(() => listener.close());
  const answer = fetch(`http://127.0.0.1:${port}/health`);
  while (fences.callCount() === 0) await new Promise(setImmediate);
  const silent = Array.from({ length: 150 }, () => connect(port, "127.0.0.1").on("error", () => {}));
  await new Promise((resolve) => silent[0]!.once("close", resolve));
  backend.held = false;
  backend.release();
  assert.equal((await answer).status, 200);
});

test("connections that all wait do not have a probe ended before it has asked", async (context) => {
  const backend = new LocalBackend();
  backend.held = true;
  const { mock: asked } = context.mock.method(HttpEndpoints.prototype, "handle");
  const listener = metricsListener(backend, new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  context.after(() => listener.close());
  const open = () => connect(port, "127.0.0.1").on("error", () => {});
  const ask = async (socket: Socket) => {
    const before = asked.callCount();
    socket.write("GET /health HTTP/1.1\r\nhost: m\r\n\r\n");
    while (asked.callCount() === before) await new Promise(setImmediate);
  };
  for (let i = 0; i < 99; i++) await ask(open());
  const probe = open();
  await once(probe, "connect");
  await ask(open());
  probe.write("GET /livez HTTP/1.1\r\nhost: m\r\n\r\n");
  assert.match(String(await once(probe, "data", { signal: AbortSignal.timeout(5_000) })), /200 OK/);
  const long = await fetch(`http://127.0.0.1:${port}/livez?${"ab&".repeat(100)}`);
  assert.equal(long.status, 414, "and a query of very many parameters is not kept");
});

test("requests behind each other that cannot be answered end their connection, and answered ones do not", async (context) => {
  const backend = new LocalBackend();
  const listener = metricsListener(backend, new Registry());
  const socket = connect(await listener.listen({ host: "127.0.0.1", port: 0 }), "127.0.0.1");
  context.after(() => listener.close());
  const request = "GET /health HTTP/1.1\r\nhost: master\r\n\r\n";
  for (let i = 0; i < 40; i++) {
    socket.write(request);
    assert.match(String(await once(socket, "data")), /200 OK/);
  }
  context.mock.method(backend, "fence", () => {});
  socket.resume().write(request.repeat(40));
  await once(socket, "close", { signal: AbortSignal.timeout(5_000) });
});

test("of thousands of requests in one packet few are parsed, also of those that Node would refuse by itself", async (context) => {
  const backend = new LocalBackend();
  context.mock.method(backend, "fence", () => {});
  const listener = metricsListener(backend, new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  let parsed = 0;
  const count = () => parsed++;
  subscribe("http.server.request.start", count);
  context.after(() => listener.close().finally(() => unsubscribe("http.server.request.start", count)));
  for (const headers of ["", "host: m\r\nexpect: x\r\n"]) {
    parsed = 0;
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    socket
      .resume()
      .write(`GET /health HTTP/1.1\r\nhost: m\r\n\r\n${`GET / HTTP/1.1\r\n${headers}\r\n`.repeat(1_500)}`);
    await new Promise((resolve) => socket.once("close", resolve).setTimeout(5_000, () => socket.destroy()));
    assert.ok(parsed > 16 && parsed < 200, `${parsed} were parsed`);
  }
});

test("whoever asks for metrics without a pause gets new ones each time, and a small part of the time", async (context) => {
  const registry = new Registry();
  const begunMs: number[] = [];
  context.mock.method(registry, "metrics", async () => {
    begunMs.push(performance.now());
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    return String(begunMs.length);
  });
  const listener = metricsListener(new LocalBackend(), registry);
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  context.after(() => listener.close());
  for (const page of ["1", "2", "3"])
    assert.equal(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text(), page);
  assert.ok(begunMs[2]! - begunMs[1]! > 150);
});

test("all who wait for one page are answered in turns", async (context) => {
  const backend = new LocalBackend();
  backend.held = true;
  const listener = metricsListener(backend, new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  context.after(() => listener.close());
  const { mock: asked } = context.mock.method(HttpEndpoints.prototype, "handle");
  const { writeHead } = ServerResponse.prototype;
  let sent = 0;
  context.mock.method(
    ServerResponse.prototype,
    "writeHead",
    function (this: ServerResponse, ...head: Parameters<typeof writeHead>) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
      sent++;
      return writeHead.apply(this, head);
    },
  );
  const answers = Array.from({ length: 20 }, () => fetch(`http://127.0.0.1:${port}/health`));
  while (asked.callCount() < answers.length) await new Promise(setImmediate);
  backend.held = false;
  backend.release();
  while (sent < answers.length) {
    const before = sent;
    await new Promise(setImmediate);
    assert.ok(sent - before <= 4, `${sent - before} in one turn`);
  }
  await Promise.all(answers);
});

test("the body of a request that waits is not kept", async (context) => {
  const backend = new LocalBackend();
  backend.held = true;
  const listener = metricsListener(backend, new Registry());
  const socket = connect(await listener.listen({ host: "127.0.0.1", port: 0 }), "127.0.0.1").on(
    "error",
    () => {},
  );
  const { promise, resolve } = Promise.withResolvers<unknown>();
  subscribe("http.server.request.start", resolve);
  context.after(() => listener.close().finally(() => unsubscribe("http.server.request.start", resolve)));
  socket.write(
    `GET /health HTTP/1.1\r\nhost: m\r\ntransfer-encoding: chunked\r\n\r\n${"1\r\na\r\n".repeat(100)}0\r\n\r\n`,
  );
  const { request } = (await promise) as { request: IncomingMessage };
  await finished(request, { signal: AbortSignal.timeout(5_000) });
});
