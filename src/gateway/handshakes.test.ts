/** What handshakes at the client port may cost, and that honest ones go on. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import test, { type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import { withCostlyChain } from "../transport/costly-chain.fixture.ts";
import { Handshakes, secureContextOf } from "./handshakes.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway } from "./testing/fixture.ts";

const { ca, serverCert, serverKey, clientCert, clientKey } = await createCertificates();
const honest = { cert: clientCert, key: clientKey };
const REQUEST = "GET /version HTTP/1.1\r\nHost: x\r\n";

async function start(context: TestContext, requireClientCert: boolean): Promise<number> {
  const settings = { cert: serverCert, key: serverKey, ca, requireClientCert };
  return (await startGateway(context, { tls: settings })).port;
}

function dial(context: TestContext, port: number, options: tls.ConnectionOptions): tls.TLSSocket {
  const socket = tls.connect({ port, host: "127.0.0.1", ca, ...options }).on("error", () => {});
  context.after(() => socket.destroy());
  return socket;
}

function isAnswered(socket: tls.TLSSocket, request = `${REQUEST}\r\n`): Promise<boolean> {
  socket.write(request);
  return new Promise((resolve) => {
    socket.once("data", (data) => resolve(String(data).startsWith("HTTP/1.1 200")));
    socket.once("close", () => resolve(false));
  });
}

for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
  test(`${maxVersion}: a long chain of certificates is not checked, one of 8 KB is`, async (context) => {
    const port = await start(context, true);
    const withMore = (issuers: number) => {
      const cert = `${clientCert}\n${withCostlyChain(honest, issuers).cert}`;
      return dial(context, port, { ...honest, cert, maxVersion });
    };
    assert.equal(await isAnswered(withMore(20)), false);
    assert.ok(await isAnswered(withMore(5)));
  });

  // OpenSSL has one list of errors for the whole thread.
  test(`${maxVersion}: a forged signature in a certificate costs its own connection, and no other`, async (context) => {
    for (const requireClientCert of [false, true]) {
      const port = await start(context, requireClientCert);
      const other = dial(context, port, { ...honest, maxVersion });
      assert.ok(await isAnswered(other));
      const forged = dial(context, port, { ...withCostlyChain(honest, 2), maxVersion });
      assert.equal(await isAnswered(forged), false);
      assert.ok(await isAnswered(other));
      assert.ok(await isAnswered(other));
    }
  });

  test(`${maxVersion}: the reason is told for which a certificate with a wrong signature is refused`, async (context) => {
    const reasons: string[] = [];
    const settings = { cert: serverCert, key: serverKey, ca, requireClientCert: true };
    const handshakes = new Handshakes(secureContextOf(settings), {
      tls: { requestCert: true, rejectUnauthorized: true },
      timeoutMs: 10_000,
      strangersMax: () => 1,
      onSecure: () => assert.fail(),
      onFailed() {},
      onRefused: (_, code) => reasons.push(code),
    });
    const server = net.createServer((socket) => handshakes.accept(socket));
    context.after(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as net.AddressInfo;
    await isAnswered(dial(context, port, { ...withCostlyChain(honest, 2), maxVersion }));
    assert.equal(reasons.length, 1);
  });

  test(`${maxVersion}: much may follow the handshake, and strangers are refused`, async (context) => {
    const port = await start(context, true);
    const first = dial(context, port, { ...honest, maxVersion });
    const body = "a".repeat(300_000);
    const put = JSON.stringify({ key: "YQ==", value: body });
    const head = `POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: ${put.length}\r\n\r\n`;
    assert.ok(await isAnswered(first, head + put));
    assert.equal(await isAnswered(dial(context, port, { ...withCostlyChain(honest, 0), maxVersion })), false);
    assert.equal(await isAnswered(dial(context, port, { maxVersion })), false);
  });

  test(`${maxVersion}: a session stands in for no certificate, which may have expired since`, async (context) => {
    const port = await start(context, true);
    const first = dial(context, port, { ...honest, maxVersion });
    const [[session]] = await Promise.all([once(first, "session"), isAnswered(first)]);
    assert.equal(await isAnswered(dial(context, port, { maxVersion, session })), false);
    assert.ok(await isAnswered(dial(context, port, { ...honest, maxVersion, session })));
  });

  test(`${maxVersion}: sessions resume where no certificates are asked for`, async (context) => {
    const settings = { cert: serverCert, key: serverKey, requireClientCert: false };
    const { port } = await startGateway(context, { tls: settings });
    const first = dial(context, port, { maxVersion });
    const [[session]] = await Promise.all([once(first, "session"), isAnswered(first)]);
    const second = dial(context, port, { maxVersion, session });
    assert.ok(await isAnswered(second));
    assert.ok(second.isSessionReused());
  });
}

/** The first bytes of a client. */
async function recordHello(context: TestContext): Promise<Buffer> {
  const recorder = net.createServer().listen(0, "127.0.0.1");
  context.after(() => recorder.close());
  await once(recorder, "listening");
  dial(context, (recorder.address() as net.AddressInfo).port, { maxVersion: "TLSv1.2" });
  const [recorded] = await once(recorder, "connection");
  return (await once(recorded, "data"))[0];
}

test("no handshake is begun for a client that gave up waiting", async (context) => {
  const port = await start(context, true);
  const hello = await recordHello(context);
  const giveUp = async () => {
    const socket = net.connect(port, "127.0.0.1").on("error", () => {});
    await new Promise((resolve) => socket.resume().end(hello).once("close", resolve));
    return socket.bytesRead;
  };
  const answered = (await Promise.all(Array.from({ length: 400 }, giveUp))).filter((size) => size > 0);
  // The first ones do not wait: 60 to 110, more on a quicker machine. Without the rule all are answered.
  assert.ok(answered.length < 300, `${answered.length} were answered`);
});

test("certificates that come unasked with the first bytes are not read", async (context) => {
  const port = await start(context, false);
  const hello = await recordHello(context);
  const socket = net.connect(port, "127.0.0.1").on("error", () => {});
  context.after(() => socket.destroy());
  socket.resume().write(Buffer.concat([hello, Buffer.alloc(20_000)]));
  await new Promise((resolve) => socket.once("close", resolve));
  assert.equal(socket.bytesRead, 0);
});

/** A client whose handshake begins when these pieces wait at the door, each as it came. */
async function withWaitingPieces(context: TestContext, pieces: readonly Buffer[]) {
  const server = net.createServer();
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = net.connect((server.address() as net.AddressInfo).port, "127.0.0.1").on("error", () => {});
  context.after(() => client.destroy());
  const [waiting] = (await once(server, "connection")) as [net.Socket];
  for (const piece of pieces) {
    client.setNoDelay().write(piece);
    while (waiting.bytesRead < client.bytesWritten) await sleep(1);
  }
  const settings = { cert: serverCert, key: serverKey, ca, requireClientCert: true };
  const options = { tls: { requestCert: true }, timeoutMs: 2_000, strangersMax: () => 1 };
  const handshakes = new Handshakes(secureContextOf(settings), { ...options, onSecure() {}, onFailed() {} });
  context.after(() => handshakes.destroy());
  handshakes.accept(waiting);
  return client;
}

test("nothing that came in pieces while a connection waited gets past the gate", async (context) => {
  const client = await withWaitingPieces(context, [await recordHello(context), Buffer.alloc(20_000)]);
  await new Promise((resolve) => client.resume().once("close", resolve));
  assert.equal(client.bytesRead, 0);
});

test("a hello that came in pieces while its connection waited is answered", async (context) => {
  const hello = await recordHello(context);
  const client = await withWaitingPieces(context, [hello.subarray(0, 100), hello.subarray(100)]);
  const answer = await new Promise<Buffer | boolean>((resolve) =>
    client.once("data", resolve).once("close", resolve),
  );
  assert.equal(Buffer.isBuffer(answer) && answer[0], 22, "a record of the handshake");
});

test("a flood of costly handshakes gets a part of the thread, and another address is served", {
  skip: process.platform !== "linux" && "needs many loopback addresses",
}, async (context) => {
  // All of loopback is one source.
  const prototype = net.Socket.prototype as unknown as { _getpeername(): net.AddressInfo };
  const { _getpeername } = prototype;
  context.mock.method(prototype, "_getpeername", function (this: net.Socket) {
    const peer = _getpeername.call(this);
    return peer.address === "127.0.0.2" ? { ...peer, address: "10.0.0.2" } : peer;
  });
  const port = await start(context, false);
  const secureContext = tls.createSecureContext({ ...withCostlyChain(honest, 10), ca });
  let served = 0;
  for (let i = 0; i < 40; i++) void isAnswered(dial(context, port, { secureContext })).then(() => served++);
  while (served < 2) await sleep(5);
  const [usedBefore, beforeMs] = [process.threadCpuUsage(), performance.now()];
  const socket = net.connect({ port, host: "127.0.0.1", localAddress: "127.0.0.2" });
  assert.ok(await isAnswered(dial(context, port, { ...honest, socket })));
  assert.ok(served < 20, `${served} were served before`);
  await sleep(1500);
  const part = process.threadCpuUsage(usedBefore).user / 1000 / (performance.now() - beforeMs);
  assert.ok(part < 0.6, `${part} of the thread`);
});

test("a client gets in from the address of a flood whose handshakes come to nothing", async (context) => {
  const port = await start(context, true);
  const secureContext = tls.createSecureContext({ ca });
  let refused = 0;
  let isOver = false;
  const flood = async () => {
    for (; !isOver; refused++) await isAnswered(dial(context, port, { secureContext }));
  };
  const floods = Array.from({ length: 20 }, flood);
  // By then they have taken more than a source may in vain.
  while (refused < 250) await sleep(5);
  const isServed = await isAnswered(dial(context, port, honest));
  isOver = true;
  await Promise.all(floods);
  assert.ok(isServed);
});
