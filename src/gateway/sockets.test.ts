/** What a connection can cost the door in the states that nobody thinks of: before its handshake, and after its end. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { Duplex } from "node:stream";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { ClientMemory } from "../grpc/memory.ts";
import { dialByHand } from "../transport/key-updates.fixture.ts";
import { HandshakeTime } from "./handshake-time.ts";
import { FrameReader } from "./json/websocket-frames.ts";
import { NoisyClients } from "./noisy-clients.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway, until } from "./testing/fixture.ts";

const { serverCert: cert, serverKey: key } = await createCertificates();
const tls = { cert, key, requireClientCert: false };

test("a stranger that waits for its handshake has no room for hundreds of single bytes", async (context) => {
  context.mock.method(HandshakeTime.prototype, "mayBegin", () => false);
  const { port } = await startGateway(context, { tls });
  const dial = () => net.connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => {});
  const [honest, dripping] = [dial(), dial()];
  context.after(() => honest.destroy());
  context.after(() => dripping.destroy());
  for (let i = 0; i < 400 && !dripping.destroyed; i++) {
    // A long hello, in the smallest segments that TCP has.
    if (i < 16) honest.write(Buffer.alloc(536));
    dripping.write("x");
    await sleep(2);
  }
  await until(() => dripping.closed);
  assert.ok(!honest.closed);
});

test("key updates on many connections at once are stopped within the turn", async (context) => {
  const { mock } = context.mock.method(NoisyClients.prototype, "admit");
  const noise = { freeSizeBytes: 8192, burstSizeBytes: 4096, bytesPerSecond: 16 };
  const { port } = await startGateway(context, { tls, limits: { noise } });
  const dial = () => dialByHand(port, { ciphers: "TLS_AES_128_GCM_SHA256" });
  const clients = await Promise.all(Array.from({ length: 40 }, dial));
  await until(() => mock.callCount() === clients.length);
  const doors = mock.calls.map((call) => call.arguments[0] as TLSSocket);
  let updates = 0;
  for (const socket of doors) socket.on("keylog", () => updates++);
  // Less than a connection has free.
  for (const client of clients) client.sendKeyUpdates(200);
  await until(() => doors.every((socket) => socket.destroyed));
  assert.ok(updates > 0 && updates <= 10 * 200, `${updates} were made`);
});

test("what comes in one read with the end of a handshake takes the time of handshakes", async (context) => {
  const { open } = HandshakeTime.prototype;
  let time: HandshakeTime | undefined;
  context.mock.method(HandshakeTime.prototype, "open", function (this: HandshakeTime, name: string) {
    time = this;
    return open.call(this, name);
  });
  const isOpenToOthers = Promise.withResolvers<boolean>();
  // In the place of key updates, which OpenSSL makes before that read is over.
  context.mock.method(NoisyClients.prototype, "admit", () => {
    const [usedBefore, beforeMs] = [process.threadCpuUsage(), performance.now()];
    for (let used = { user: 0, system: 0 }; used.user + used.system < 200_000;)
      used = process.threadCpuUsage(usedBefore);
    setImmediate(() => isOpenToOthers.resolve(time!.mayBegin("another", beforeMs)));
    return true;
  });
  const { port } = await startGateway(context, { tls });
  const client = await dialByHand(port, {});
  context.after(() => client.socket.destroy());
  assert.equal(await isOpenToOthers.promise, false);
});

test("handshakes that take long by the clock alone do not all end in one turn", async (context) => {
  const ends: (() => void)[] = [];
  let [inTurn, most] = [0, 0];
  context.mock.method(NoisyClients.prototype, "admit", () => {
    if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
    most = Math.max(most, inTurn);
    // As if the machine had no processor for this process.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
    ends.pop();
    return true;
  });
  const { port } = await startGateway(context, { tls });
  for (let i = 0; i < 12; i++) {
    const socket = net.connect(port, "127.0.0.1").on("error", () => {});
    context.after(() => socket.destroy());
    // Keeps back the end of the handshake.
    const write = (bytes: Buffer, _: unknown, done: () => void): void => {
      if (socket.bytesRead === 0) socket.write(bytes, done);
      else ends.push(() => socket.write(bytes, done));
    };
    const tap = new Duplex({ read: () => {}, write });
    socket.on("data", (bytes) => tap.push(bytes));
    connectTls({ socket: tap, rejectUnauthorized: false }).on("error", () => {});
  }
  await until(() => ends.length === 12);
  for (const end of ends) end();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
  await until(() => ends.length === 0);
  assert.ok(most <= 2, `${most} in one turn`);
});

test("a WebSocket that the master has closed is not read on and on", async (context) => {
  const { port } = await startGateway(context);
  const socket = net.connect({ port, host: "127.0.0.1", allowHalfOpen: true }).on("error", () => {});
  socket.write(
    "GET /v3/watch HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
      "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
  );
  await once(socket, "data");
  socket.resume().write(Buffer.from("888000000000", "hex"));
  await once(socket, "end");
  const { mock } = context.mock.method(FrameReader.prototype, "push");
  let isTaken = false;
  // More than the system holds for a connection.
  socket.write(Buffer.alloc(48 * 1024 * 1024), (error) => (isTaken = !error));
  await sleep(2_000);
  const outcome = [mock.callCount(), isTaken];
  socket.resetAndDestroy();
  assert.deepEqual(outcome, [0, false]);
});

for (const hasTls of [false, true]) {
  test(`a connection ${hasTls ? "with" : "without"} TLS whose address is gone by a reset gets no share of its own`, async (context) => {
    const { port } = await startGateway(context, hasTls ? { tls } : {});
    context.mock.method(
      net.Socket.prototype as unknown as { _getpeername(): object },
      "_getpeername",
      () => ({}),
    );
    const { mock } = context.mock.method(ClientMemory.prototype, "connect");
    const socket = hasTls ? connectTls({ port, rejectUnauthorized: false }) : net.connect(port, "127.0.0.1");
    socket.on("error", () => {}).write("GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    await new Promise((resolve) => socket.resume().on("close", resolve));
    assert.equal(mock.callCount(), 0);
  });
}

test("a connection that its client has ended is closed, also where the last write never ends", async (context) => {
  const { port } = await startGateway(context, { limits: { progressTimeoutMs: 100 } });
  const socket = net.connect(port, "127.0.0.1");
  await once(socket, "connect");
  const stuck = context.mock.method(net.Socket.prototype, "_final", () => {}).mock;
  socket.destroy();
  await until(() => stuck.callCount() === 1);
  const accepted = stuck.calls[0]!.this as net.Socket;
  await until(() => accepted.destroyed, 2_000);
});
