/** What a client can do with records of TLS 1.2 that no library of TLS would send. */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import test, { type TestContext } from "node:test";
import { dialOldByHand, type HandMadeOldTls, RecordType } from "../transport/old-tls.fixture.ts";
import { type NoiseLimits, NoisyClients } from "./noisy-clients.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway, until } from "./testing/fixture.ts";

const { serverCert: cert, serverKey: key } = await createCertificates();
const TIGHT: NoiseLimits = { freeSizeBytes: 4096, burstSizeBytes: 4096, bytesPerSecond: 16 };
const VERSION = "GET /version HTTP/1.1\r\nHost: x\r\n\r\n";

/** A connection to a new door that has answered a request on it. */
async function connect(context: TestContext, noise?: NoiseLimits): Promise<HandMadeOldTls> {
  const tls = { cert, key, requireClientCert: false };
  const { port } = await startGateway(context, { tls, limits: { ...(noise && { noise }) } });
  const client = await dialOldByHand(port, "http/1.1");
  context.after(() => client.socket.destroy());
  const { bytesRead } = client.socket;
  client.socket.write(client.seal(RecordType.data, Buffer.from(VERSION)));
  await until(() => client.socket.bytesRead > bytesRead + 100);
  assert.ok(!client.socket.closed);
  return client;
}

test("a record that cannot be decrypted ends its connection: Node would keep all that follows", async (context) => {
  const client = await connect(context);
  client.socket.write(client.seal(RecordType.data, Buffer.from("x")).fill(0, 13));
  await until(() => client.socket.closed);
});

test("who asks for a second handshake again and again loses its connection", async (context) => {
  const client = await connect(context);
  const clientHello = Uint8Array.of(1, 0, 0, 0);
  for (let i = 0; i < 10; i++) client.socket.write(client.seal(RecordType.handshake, clientHello));
  await until(() => client.socket.closed);
});

test("so does who begins one, and after a few its client loses all others before they are read", async (context) => {
  const { mock } = context.mock.method(NoisyClients.prototype, "admit");
  const { port } = await startGateway(context, { tls: { cert, key, requireClientCert: false } });
  const clients = await Promise.all(Array.from({ length: 30 }, () => dialOldByHand(port, "h2")));
  await until(() => mock.callCount() === clients.length);
  let inTurn = 0;
  const turns: number[] = [];
  for (const call of mock.calls) {
    (call.arguments[0] as Socket).once("error", () => {
      if (inTurn++ === 0) setImmediate(() => turns.push(inTurn) && (inTurn = 0));
    });
  }
  // The head of a long hello, of which nothing else would be heard.
  const head = Uint8Array.of(1, 1, 255, 255);
  for (const client of clients) client.socket.write(client.seal(RecordType.handshake, head));
  await until(() => clients.every(({ socket }) => socket.closed));
  assert.ok(turns.length > 0 && turns.length <= 8 && turns.every((count) => count === 1), String(turns));
});

test("empty records are noise", async (context) => {
  const [borne, ended] = [await connect(context), await connect(context, TIGHT)];
  for (const client of [borne, ended]) {
    for (const byte of Buffer.from(VERSION.repeat(3))) {
      // OpenSSL bears 32 in a row.
      const empty = Array.from({ length: 30 }, () => client.seal(RecordType.data, new Uint8Array()));
      client.socket.write(Buffer.concat([...empty, client.seal(RecordType.data, Uint8Array.of(byte))]));
    }
  }
  await until(() => ended.socket.closed);
  assert.ok(!borne.socket.closed);
});
