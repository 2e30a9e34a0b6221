/** The port with TLS: certificates and handshakes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import https from "node:https";
import net from "node:net";
import test, { type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import { credentials } from "@grpc/grpc-js";
import { Gate } from "../transport/gate.ts";
import { dialByHand } from "../transport/key-updates.fixture.ts";
import type { GatewayOptions } from "./gateway.ts";
import { createCertificates } from "./testing/certificates.ts";
import { EtcdClient } from "./testing/client.ts";
import { KV, startGateway, until } from "./testing/fixture.ts";
import { TIMEOUT_MS, usedBytes } from "./testing/memory-scene.ts";

test("TLS with required client certificates serves both protocols, and renews certificates", async (context) => {
  const certificates = await createCertificates();
  const { ca, serverCert, serverKey, clientCert, clientKey } = certificates;
  const tls = { cert: serverCert, key: serverKey, ca, requireClientCert: true };
  const { port, gateway } = await startGateway(context, { tls });
  const channel = credentials.createSsl(Buffer.from(ca), Buffer.from(clientKey), Buffer.from(clientCert));
  const client = new EtcdClient(port, { channel });
  context.after(() => client.close());
  const { header } = await client.unary(`${KV}/Put`, { key: "a" });
  assert.equal(header.revision, "2");
  const version = await new Promise<string>((resolve, reject) => {
    const request = https.get(
      { port, host: "127.0.0.1", path: "/version", ca, cert: clientCert, key: clientKey },
      (response) => {
        response.setEncoding("utf8");
        response.on("data", resolve);
      },
    );
    request.on("error", reject);
  });
  assert.match(version, /"etcdserver":"3\.7\.\d+"/);
  const stranger = new EtcdClient(port, { channel: credentials.createSsl(Buffer.from(ca)) });
  context.after(() => stranger.close());
  assert.equal((await stranger.failure(`${KV}/Range`, { key: "a" })).code, 14);
  const renewed = await createCertificates();
  gateway.renewTls({ ...tls, cert: renewed.serverCert, key: renewed.serverKey, ca: renewed.ca });
  const later = new EtcdClient(port, {
    channel: credentials.createSsl(
      Buffer.from(renewed.ca),
      Buffer.from(renewed.clientKey),
      Buffer.from(renewed.clientCert),
    ),
  });
  context.after(() => later.close());
  assert.equal((await later.unary(`${KV}/Range`, { key: "a" })).count, "1");
  // Connections from before go on.
  assert.equal((await client.unary(`${KV}/Range`, { key: "a" })).count, "1");
});

test("a client of TLS 1.2 gets no second handshake on its connection", async (context) => {
  const { ca, serverCert, serverKey } = await createCertificates();
  const { port } = await startGateway(context, {
    tls: { cert: serverCert, key: serverKey, requireClientCert: false },
  });
  const socket = tls.connect({ port, host: "127.0.0.1", ca, maxVersion: "TLSv1.2" });
  context.after(() => socket.destroy());
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  const outcome = await new Promise<string>((resolve) => {
    socket.once("error", () => resolve("refused"));
    socket.once("close", () => resolve("refused"));
    socket.renegotiate({}, (error) => resolve(error === null ? "done" : "refused"));
  });
  assert.equal(outcome, "refused");
});

test("a client that sends key updates without end is closed, and gets no connection for a while", async (context) => {
  const { ca, serverCert, serverKey, clientCert, clientKey } = await createCertificates();
  const noise = { freeSizeBytes: 4096, burstSizeBytes: 4096, bytesPerSecond: 16 };
  const { port } = await startGateway(context, {
    tls: { cert: serverCert, key: serverKey, ca, requireClientCert: true },
    limits: { noise },
  });
  const channel = credentials.createSsl(Buffer.from(ca), Buffer.from(clientKey), Buffer.from(clientCert));
  const quiet = new EtcdClient(port, { channel });
  context.after(() => quiet.close());
  const files = { ca, cert: clientCert, key: clientKey };
  // What each record has beside its data is more here.
  const ciphers = "ECDHE-ECDSA-AES128-SHA256:ECDHE-RSA-AES128-SHA256";
  const old = tls.createSecureContext({ ...files, ciphers, maxVersion: "TLSv1.2" });
  const older = new EtcdClient(port, { channel: credentials.createFromSecureContext(old) });
  context.after(() => older.close());
  for (let i = 0; i < 1000; i++) {
    await quiet.unary(`${KV}/Range`, { key: "a" });
    await older.unary(`${KV}/Range`, { key: "a" });
  }
  const options = { cert: clientCert, key: clientKey, ciphers: "TLS_AES_128_GCM_SHA256" };
  const noisy = await dialByHand(port, options);
  const ended = once(noisy.socket, "close");
  noisy.sendKeyUpdates(1200);
  await ended;
  const again = tls.connect({ ...options, port, host: "127.0.0.1", ca });
  again.on("error", () => {});
  // No settings are said to it.
  assert.equal(
    await Promise.race([once(again, "data"), once(again, "close").then(() => "closed")]),
    "closed",
  );
  // Of the same client, but not noisy.
  assert.equal((await older.unary(`${KV}/Range`, { key: "a" })).count, "0");
  assert.equal((await quiet.unary(`${KV}/Range`, { key: "a" })).count, "0");
});

/** Gives what dials a new door for HTTP/1.1. Each `send` there is a record of its own. */
async function startForHttp1(context: TestContext, limits: GatewayOptions["limits"] = {}) {
  const { ca, serverCert, serverKey } = await createCertificates();
  const settings = { cert: serverCert, key: serverKey, requireClientCert: false };
  const { port } = await startGateway(context, { tls: settings, limits });
  return async (maxVersion: tls.SecureVersion = "TLSv1.3") => {
    const socket = tls.connect({ port, host: "127.0.0.1", ca, maxVersion, ALPNProtocols: ["http/1.1"] });
    context.after(() => socket.destroy());
    await once(socket, "secureConnect");
    let text = "";
    socket.on("data", (chunk) => (text += chunk)).on("error", () => {});
    // After a reset a write over TLS may never end.
    const closed = new Promise((resolve) => socket.once("close", resolve));
    const send = (data: string) =>
      Promise.race([closed, new Promise((sent) => socket.setNoDelay(true).write(data, sent))]);
    return { socket, send, answers: () => text.split("HTTP/1.1 200").length - 1 };
  };
}

const VERSION = "GET /version HTTP/1.1\r\nHost: x\r\n";

/** Requests behind one that never ends: from some on the connection is not read any more. */
async function block(send: (data: string) => Promise<unknown>): Promise<void> {
  const watch = '{"create_request":{"key":"YQ=="}}';
  await send(`POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: ${watch.length}\r\n\r\n${watch}`);
  for (let i = 0; i < 60; i++) {
    await send(`GET /metrics HTTP/1.1\r\nHost: x\r\nX: ${"a".repeat(200)}\r\n\r\n`);
    await sleep(2);
  }
}

test("single bytes that wait keep nothing of what other connections have sent between them", async (context) => {
  const dial = await startForHttp1(context);
  const [waiting, other] = [await dial(), await dial()];
  await block(waiting.send);
  await other.send(`${VERSION}Content-Length: 1000000000\r\n\r\n`);
  const filler = "a".repeat(65_536);
  const beforeBytes = usedBytes();
  for (let i = 0; i < 400; i++) {
    await waiting.send("x");
    await other.send(filler);
    await sleep(1);
  }
  const keptBytes = usedBytes() - beforeBytes;
  assert.ok(keptBytes < 8_000_000, `${keptBytes} bytes are kept`);
  assert.ok(!waiting.socket.destroyed && !other.socket.destroyed);
});

for (const version of ["TLSv1.2", "TLSv1.3"] as const) {
  const noise = { freeSizeBytes: 4096, burstSizeBytes: 4096, bytesPerSecond: 16 };
  const records = 3000;

  test(`${version}: records of data over HTTP/1.1 are no noise, however many`, async (context) => {
    const dial = await startForHttp1(context, { noise });
    const first = await dial(version);
    await first.send(`${VERSION}Content-Length: ${records}\r\n\r\n`);
    for (let i = 0; i < records; i++) {
      await first.send("x");
      if (i % 100 === 0) await sleep(5);
    }
    await first.send(`${VERSION}Connection: close\r\n\r\n`);
    // A client is charged at the end of a connection at the latest.
    await until(() => first.socket.closed, TIMEOUT_MS);
    const second = await dial(version);
    await second.send(`${VERSION}Connection: close\r\n\r\n`);
    await until(() => second.socket.closed, TIMEOUT_MS);
    assert.deepEqual([first.answers(), second.answers()], [2, 1]);
  });

  test(`${version}: thousands of single bytes that wait are noise, and end their connection`, async (context) => {
    const dial = await startForHttp1(context, { noise });
    const { socket, send } = await dial(version);
    await block(send);
    assert.ok(!socket.closed);
    for (let i = 0; i < records && !socket.destroyed; i++) await send("x");
    await until(() => socket.closed);
  });
}

test("strangers that ask for handshakes all at once get them a few at a time", async (context) => {
  const { ca, serverCert, serverKey } = await createCertificates();
  let inTurn = 0;
  let most = 0;
  const { pass } = Gate.prototype;
  const begun = new Set<Gate>();
  context.mock.method(Gate.prototype, "pass", function (this: Gate, bytes: Buffer) {
    if (!begun.has(this)) {
      begun.add(this);
      if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
      most = Math.max(most, inTurn);
    }
    pass.call(this, bytes);
  });
  const { port } = await startGateway(context, {
    tls: { cert: serverCert, key: serverKey, requireClientCert: false },
  });
  const silent = Array.from({ length: 20 }, () => net.connect(port, "127.0.0.1"));
  context.after(() => silent.forEach((socket) => void socket.destroy()));
  const sockets = Array.from({ length: 60 }, () => tls.connect({ port, host: "127.0.0.1", ca }));
  await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.once("secureConnect", resolve))));
  for (const socket of sockets) socket.destroy();
  assert.ok(most > 0 && most <= 4, String(most));
});

test("strangers that say nothing do not keep others out", async (context) => {
  const { ca, serverCert, serverKey } = await createCertificates();
  const { port } = await startGateway(context, {
    tls: { cert: serverCert, key: serverKey, requireClientCert: false },
    limits: { connectionsMax: 8 },
  });
  const beSilent = async (): Promise<void> => {
    for (let i = 0; i < 12; i++) {
      const socket = net.connect(port, "127.0.0.1").on("error", () => {});
      context.after(() => socket.destroy());
      await new Promise((resolve) => socket.once("connect", resolve));
    }
  };
  await beSilent();
  const clients = Array.from({ length: 3 }, async () => {
    const socket = tls.connect({ port, host: "127.0.0.1", ca });
    context.after(() => socket.destroy());
    await new Promise((resolve, reject) => socket.once("secureConnect", resolve).once("error", reject));
    // Its ticket says that the door's side of the handshake is done, too: until then it is a stranger there.
    await once(socket.resume(), "session");
    return socket;
  });
  const sockets = await Promise.all(clients);
  await beSilent();
  for (const socket of sockets) {
    socket.write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    const [answer] = await once(socket, "data");
    assert.match(String(answer), /^HTTP\/1.1 200 OK/);
  }
});

test("the oldest TLS and the ciphers can be chosen, and stay when certificates are renewed", async (context) => {
  const { ca, serverCert: cert, serverKey: key } = await createCertificates();
  const settings = {
    cert,
    key,
    requireClientCert: false,
    minVersion: "TLSv1.2",
    ciphers: "ECDHE-ECDSA-AES256-GCM-SHA384",
  } as const;
  const { port, gateway } = await startGateway(context, { tls: settings });
  const cipher = (options: tls.ConnectionOptions): Promise<string> =>
    new Promise((resolve, reject) => {
      const socket = tls.connect({ port, host: "127.0.0.1", ca, ...options }, () => {
        resolve(socket.getCipher().name);
        socket.destroy();
      });
      socket.on("error", reject);
    });
  assert.equal(await cipher({ maxVersion: "TLSv1.2" }), settings.ciphers);
  await assert.rejects(cipher({ maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" }));
  gateway.renewTls({ cert, key, requireClientCert: false, minVersion: "TLSv1.3" });
  await assert.rejects(cipher({ maxVersion: "TLSv1.2" }));
  assert.match(await cipher({}), /^TLS_/);
});
