/** What Node gets wrong about the certificates of the other end. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import test from "node:test";
import tls from "node:tls";
import { EtcdClient } from "../client/etcd-client.ts";
import { peerFingerprint } from "../transport/identity.ts";
import { twinOf, withOddName } from "../transport/odd-certificate.fixture.ts";
import { clientOf, readCertificate } from "./client-name.ts";
import { Places } from "./places.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway } from "./testing/fixture.ts";

const { ca, serverCert, serverKey, clientCert, clientKey } = await createCertificates();
const own = { cert: serverCert, key: serverKey, ca };

test("who offers a session without a certificate is served as a stranger", async (context) => {
  const { port } = await startGateway(context, { tls: { ...own, requireClientCert: false } });
  const { mock } = context.mock.method(Places.prototype, "add");
  const dial = (more: tls.ConnectionOptions): tls.TLSSocket => {
    const socket = tls.connect({ port, host: "127.0.0.1", ca, minVersion: "TLSv1.3", ...more });
    context.after(() => socket.destroy());
    socket.on("error", () => {}).write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    return socket;
  };
  const [session] = await once(dial({}).resume(), "session");
  const second = dial({ session });
  const [answer] = await once(second, "data", { signal: AbortSignal.timeout(5000) });
  assert.ok(!second.isSessionReused());
  assert.match(String(answer), /^HTTP\/1.1 200/);
  // A known client gets the time of its handshake back.
  assert.equal((mock.calls.at(-1)!.arguments[0] as tls.TLSSocket).authorized, false);
});

test("a client's certificate is read once for a connection", async (context) => {
  const { port } = await startGateway(context, { tls: { ...own, requireClientCert: true } });
  const { mock } = context.mock.getter(X509Certificate.prototype, "subject");
  const socket = tls.connect({ port, host: "127.0.0.1", ca, cert: clientCert, key: clientKey });
  context.after(() => socket.destroy());
  socket.on("error", () => {}).write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
  await once(socket, "data");
  assert.equal(mock.callCount(), 1);
});

for (const nameOf of [peerFingerprint, readCertificate]) {
  test(`${nameOf.name} leaves the chain with the connection, which frees it`, async (context) => {
    const server = tls.createServer({ ...own, requestCert: true }).listen(0, "127.0.0.1");
    context.after(() => server.close());
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const shown = { cert: `${clientCert}\n${ca}`, key: clientKey };
    const client = tls.connect({ port, host: "127.0.0.1", ca, ...shown }).on("error", () => {});
    context.after(() => client.destroy());
    const [socket] = (await once(server, "secureConnection")) as [tls.TLSSocket];
    context.after(() => socket.destroy());
    assert.ok(nameOf(socket.on("error", () => {})));
    assert.ok(socket.getPeerX509Certificate()?.issuerCertificate);
  });
}

test("a certificate that Node cannot read costs its connection, and no more", async (context) => {
  const { port } = await startGateway(context, { tls: { ...own, requireClientCert: true } });
  const socket = tls.connect({ port, host: "127.0.0.1", ca, cert: clientCert, key: clientKey });
  const { mock } = context.mock.getter(X509Certificate.prototype, "subject", () => assert.fail("planted"));
  await new Promise((resolve) =>
    socket
      .on("error", () => {})
      .on("close", resolve)
      .resume(),
  );
  assert.equal(mock.callCount(), 1);
});

test("a name that is no text ends neither a master nor the client of a liar", async (context) => {
  // A Node that is mended would not show it.
  const { mock } = context.mock.method(tls.TLSSocket.prototype, "getPeerCertificate");
  const lines: object[] = [];
  const logger = { warn: (details: object) => lines.push(details), error: assert.fail as () => void };
  const cert = serverCert + withOddName(ca);
  const { port } = await startGateway(context, { tls: { ...own, cert, requireClientCert: true }, logger });
  for (const [shown, isServed] of [
    [withOddName(clientCert), false],
    [withOddName(clientCert, "subject"), false],
    [clientCert + withOddName(ca), true],
  ] as const) {
    const client = new EtcdClient(`https://127.0.0.1:${port}`, { ca, cert: shown, key: clientKey }, 10_000);
    assert.equal(await client.serves(), isServed);
  }
  assert.equal(lines.length, 1);
  assert.equal(mock.callCount(), 0);
});

test("a certificate and its twin, which anybody can make, are one client", async (context) => {
  const { port } = await startGateway(context, { tls: { ...own, requireClientCert: true } });
  const { mock } = context.mock.method(Places.prototype, "add");
  const twin = twinOf(clientCert);
  assert.notEqual(new X509Certificate(twin).fingerprint256, new X509Certificate(clientCert).fingerprint256);
  const names: string[] = [];
  for (const cert of [clientCert, twin]) {
    const socket = tls.connect({ port, host: "127.0.0.1", ca, cert, key: clientKey });
    context.after(() => socket.destroy());
    socket.on("error", () => {}).write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    await once(socket, "data");
    names.push(clientOf(mock.calls.at(-1)!.arguments[0]!));
  }
  assert.match(names[0]!, /^localhost \S+$/);
  assert.equal(names[1], names[0]);
});
