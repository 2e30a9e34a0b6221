/** What is too little for kept-memory.test.ts to see in the memory of this process is counted all the same. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import net from "node:net";
import { Duplex } from "node:stream";
import test, { type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { FrameType } from "../grpc/http2/constants.ts";
import { ClientMemory, ConnectionMemory } from "../grpc/memory.ts";
import { frameBytes } from "../grpc/testing/raw-client.ts";
import { Lane } from "../grpc/turns.ts";
import { Passwords } from "./auth/passwords.ts";
import { Http1Exchange, TRAILERS_SIZE_BYTES } from "./json/exchange.ts";
import { WebSocketExchange } from "./json/websocket-exchange.ts";
import { SNAPSHOT_HELD_BYTES } from "./services/snapshot-stream.ts";
import { startGateway, until } from "./testing/fixture.ts";
import { ANY_PACKING, FrameCaller, field, headOf, plain, zipped } from "./testing/frame-caller.ts";
import { startScene, usedBytes } from "./testing/memory-scene.ts";

const CONNECTION_SIZE_BYTES = 64 * 1024;

/** `counts` waits until what clients hold is counted within these bounds. */
async function start(context: TestContext) {
  const sockets: net.Socket[] = [];
  context.after(() => {
    for (const socket of sockets) socket.destroy();
  });
  const { port, gateway, backend } = await startGateway(context, { limits: ANY_PACKING });
  const counts = async (least: number, most = Number.POSITIVE_INFINITY): Promise<number> => {
    for (const endMs = performance.now() + 5_000; ; await sleep(5)) {
      const line = await gateway.registry.getSingleMetricAsString("kmmr_gateway_client_memory_bytes");
      const sizeBytes = Number(/ (\d+)$/.exec(line)![1]);
      if (sizeBytes >= least && sizeBytes <= most) return sizeBytes;
      assert.ok(performance.now() < endMs, `${sizeBytes} bytes are counted`);
    }
  };
  const ask = async (head: string): Promise<net.Socket> => {
    const socket = net.connect(port, "127.0.0.1");
    sockets.push(socket);
    socket.write(`${head}\r\nHost: x\r\n\r\n`);
    await once(socket, "data");
    return socket;
  };
  const caller = (): FrameCaller => {
    const made = new FrameCaller(port);
    sockets.push(made.raw.socket);
    return made;
  };
  return { backend, counts, ask, caller };
}

test("a connection with HTTP/1.1 counts while it asks nothing", async (context) => {
  const { counts, ask } = await start(context);
  const socket = await ask("GET /version HTTP/1.1");
  await counts(CONNECTION_SIZE_BYTES, CONNECTION_SIZE_BYTES);
  socket.destroy();
  await counts(0, 0);
});

test("the headers of a WebSocket count while it is open", async (context) => {
  const { counts, ask } = await start(context);
  const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13";
  const socket = await ask(
    `GET /v3/watch HTTP/1.1\r\n${upgrade}\r\nSec-WebSocket-Key: ${"a".repeat(15_000)}`,
  );
  await counts(CONNECTION_SIZE_BYTES + 15_000);
  socket.destroy();
  await counts(0, 0);
});

test("each frame of a WebSocket counts, with more than its bytes, until it is written", async () => {
  const unwritten: (() => void)[] = [];
  const socket = new Duplex({
    read: () => {},
    write: (_chunk, _encoding, done) => void unwritten.push(done),
  });
  const memory = new ClientMemory(1024 ** 3).connect("client", () => {});
  const exchange = new WebSocketExchange(
    { url: "/v3/watch", headers: {}, rawHeaders: [] } as unknown as IncomingMessage,
    Object.assign(socket, { setTimeout: () => {} }),
    { memory, lane: new Lane() },
    1_000,
    assert.ifError,
  );
  const beforeBytes = memory.sizeBytes;
  for (let i = 0; i < 100; i++) exchange.write("a\n");
  assert.ok(memory.sizeBytes - beforeBytes > 100 * 200);
  while (unwritten.length > 0) unwritten.shift()!();
  await new Promise(setImmediate);
  assert.equal(memory.sizeBytes, beforeBytes);
});

test("headers that wait for their continuation count", async (context) => {
  const { counts, caller } = await start(context);
  const { raw } = caller();
  const part = Buffer.alloc(16_000);
  const more = frameBytes(FrameType.continuation, 0, 1, part);
  raw.send(frameBytes(FrameType.headers, 0, 1, part), more, more);
  await counts(CONNECTION_SIZE_BYTES + 3 * part.length);
  raw.socket.destroy();
  await counts(0, 0);
});

test("a password that waits for bcrypt counts, also when its call is over", async (context) => {
  const { backend, counts, caller } = await start(context);
  for (const change of [
    { type: "addUser", name: "root", hasPassword: true, passwordHash: new Uint8Array(60) },
    { type: "addRole", name: "root" },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
  ] as const) {
    backend.execute({ type: "auth", change });
  }
  const checked = Promise.withResolvers<boolean>();
  const { mock } = context.mock.method(Passwords.prototype, "matches", () => checked.promise);
  const client = caller();
  const request = zipped(field(1, "root"), field(2, "a".repeat(1_000_000)));
  const streamId = client.call("/etcdserverpb.Auth/Authenticate", request);
  await until(() => mock.callCount() === 1);
  client.reset(streamId);
  await client.read();
  await counts(1_000_000);
  checked.resolve(false);
  await counts(CONNECTION_SIZE_BYTES, CONNECTION_SIZE_BYTES);
});

const WATCH_REQUEST =
  'POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: 33\r\n\r\n{"create_request":{"key":"aw=="}}';

test("requests that Node would refuse by itself count while they wait behind a watch, or end the connection", async (context) => {
  const { counts, ask } = await start(context);
  const long = `A: ${"a".repeat(10_000)}\r\n\r\n`;
  for (const head of ["GET / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: x\r\nExpect: much\r\n"]) {
    const socket = await ask("GET /version HTTP/1.1");
    socket.write(WATCH_REQUEST + (head + long).repeat(50));
    await counts(50 * long.length);
    socket.destroy();
    await counts(0, 0);
  }
  const socket = await ask("GET /version HTTP/1.1");
  socket.write(WATCH_REQUEST + "GET / HTTP/1.1\r\nHost: x\r\n\r\n".repeat(101));
  await counts(0, 0);
});

test("and so do the trailers that they may end with", async (context) => {
  const { counts, ask } = await start(context);
  const trailers = "a: b\r\n".repeat(90);
  const request = `GET /version HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n${trailers}\r\n`;
  const socket = await ask("GET /version HTTP/1.1");
  socket.write(WATCH_REQUEST + request.repeat(20));
  await counts(20 * TRAILERS_SIZE_BYTES);
  socket.destroy();
  await counts(0, 0);
});

test("trailers count until they end, also behind the answer, and very many headers are refused", async (context) => {
  const { counts, ask } = await start(context);
  const many = "a: b\r\n".repeat(90);
  const socket = await ask(`GET /version HTTP/1.1\r\nHost: x\r\n${many}Transfer-Encoding: chunked`);
  socket.write(`0\r\n${many}`);
  await counts(CONNECTION_SIZE_BYTES + TRAILERS_SIZE_BYTES, CONNECTION_SIZE_BYTES + TRAILERS_SIZE_BYTES);
  socket.write("\r\n");
  await counts(0, CONNECTION_SIZE_BYTES);
  socket.write(`GET /version HTTP/1.1\r\nHost: x\r\n${many}${many}\r\n`);
  assert.match(String(await once(socket, "data")), /^HTTP\/1.1 431/);
});

for (const [path, sorting, heldBytes] of [
  ["/etcdserverpb.Lease/LeaseLeases", "leasesInParts", 0],
  ["/etcdserverpb.Maintenance/Snapshot", "leasesById", SNAPSHOT_HELD_BYTES],
] as const) {
  test(`a list of all leases counts before it is sorted: ${path}`, async (context) => {
    const { backend, counts, caller } = await start(context);
    for (let id = 1n; id <= 10_000n; id++) backend.execute({ type: "leaseGrant", id, ttlSeconds: 1_000 });
    context.mock.method(backend.store, sorting, function* () {
      for (;;) yield;
    });
    caller().call(path, plain());
    await counts(heldBytes + 240_000);
  });
}

test("short roles in a snapshot count with what they take beside their bytes", async (context) => {
  const { backend, counts, caller } = await start(context);
  for (let i = 0; i < 2_000; i++)
    backend.execute({ type: "auth", change: { type: "addRole", name: `${i}` } });
  context.mock.method(backend.store, "leasesById", function* () {
    for (;;) yield;
  });
  caller().call("/etcdserverpb.Maintenance/Snapshot", plain());
  await counts(SNAPSHOT_HELD_BYTES + 600_000);
});

test("what a hash keeps between its parts is counted: little for a small store, and less than a long answer", async (context) => {
  const { port, backend } = await startGateway(context);
  const caller = new FrameCaller(port);
  context.after(() => caller.raw.socket.destroy());
  const { add } = ConnectionMemory.prototype;
  let mostBytes = 0;
  context.mock.method(
    ConnectionMemory.prototype,
    "add",
    function (this: ConnectionMemory, sizeBytes: number) {
      add.call(this, sizeBytes);
      mostBytes = Math.max(mostBytes, this.sizeBytes);
    },
  );
  const hash = async (count: number): Promise<void> => {
    caller.call("/etcdserverpb.Maintenance/HashKV", plain(Buffer.alloc(0)));
    await until(() => caller.ended === count);
  };
  await hash(1);
  assert.ok(mostBytes < 500_000, `${mostBytes}`);
  const status = { ...backend.status(), dbSizeBytes: 1e9 };
  context.mock.method(backend, "status", () => status);
  await hash(2);
  assert.ok(mostBytes > 3_000_000 && mostBytes < 4 << 20, `${mostBytes}`);
});

test("a call that is reset in the middle of a message gives its memory back once", async (context) => {
  const { counts, caller } = await start(context);
  const one = caller();
  await one.read();
  const beforeBytes = await counts(CONNECTION_SIZE_BYTES);
  for (const path of ["/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch", "/v3/kv/put", "/v3/watch"]) {
    const streamId = one.open(headOf(path));
    const begun = path.startsWith("/v3/") ? Buffer.from('{"key":"') : Buffer.of(0, 0, 16, 0, 0);
    one.data(streamId, Buffer.concat([begun, Buffer.alloc(10_000, "a")]));
    await counts(beforeBytes + 10_000);
    one.reset(streamId);
    await one.read();
    await counts(beforeBytes, beforeBytes);
  }
});

test("a body in tiny chunks counts while its stream is paused, and so does what waits behind it", async (context) => {
  const { counts, ask } = await start(context);
  const { mock } = context.mock.method(Http1Exchange.prototype, "resume", () => {});
  const socket = await ask("GET /version HTTP/1.1");
  socket.write("POST /v3/watch HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n \r\n");
  await until(() => mock.callCount() === 1);
  const beforeBytes = await counts(0);
  // Node joins the chunks of one piece. Padding gives each a piece of its own.
  socket.write(`1;${"x".repeat(1_024)}\r\n \r\n`.repeat(1_000));
  const pausedBytes = await counts(beforeBytes + 250_000, beforeBytes + 260_000);
  socket.write(`40000\r\n${" ".repeat(0x40000)}\r\n`);
  await counts(pausedBytes + 64 * 1024);
  const exchange = mock.calls[0]!.this as Http1Exchange;
  mock.restore();
  exchange.resume();
  await counts(beforeBytes, beforeBytes);
});

test("a call that still waits keeps nothing of what its ended connection had begun to send", async (context) => {
  const scene = await startScene(context);
  scene.backend.held = true;
  const [count, part] = [200, Buffer.alloc(16_000)];
  for (let i = 0; i < count; i++) {
    const caller = scene.caller();
    caller.call("/etcdserverpb.KV/Put", plain(field(1, "k")));
    const next = frameBytes(FrameType.continuation, 0, 101, part);
    caller.raw.send(frameBytes(FrameType.headers, 0, 101, part), next, next, next, next.subarray(0, 15_000));
  }
  await until(() => scene.backend.waiting === count);
  await scene.settles();
  scene.leave();
  await scene.settles();
  const keptBytes = usedBytes() - scene.beforeBytes;
  assert.ok(keptBytes < count * 50_000, `${keptBytes} bytes`);
});
