/** What Node gets wrong about the certificates of the other end. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import test from "node:test";
import tls from "node:tls";
import { peerFingerprint } from "../transport/identity.ts";
import { readCertificate } from "./client-name.ts";
import { Places } from "./places.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway } from "./testing/fixture.ts";

const { ca, serverCert, serverKey, clientCert, clientKey } = await createCertificates();
const own = { cert: serverCert, key: serverKey, ca };

test("who resumes a session without a certificate is served as a stranger", async (context) => {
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
  assert.ok(second.isSessionReused());
  assert.match(String(answer), /^HTTP\/1.1 200/);
  // A known client gets the time of its handshake back.
  assert.equal((mock.calls.at(-1)!.arguments[0] as tls.TLSSocket).authorized, false);
});

test("a client's certificate is read once for a connection", async (context) => {
  const { port } = await startGateway(context, { tls: { ...own, requireClientCert: true } });
  const { mock } = context.mock.method(tls.TLSSocket.prototype, "getPeerCertificate");
  const socket = tls.connect({ port, host: "127.0.0.1", ca, cert: clientCert, key: clientKey });
  context.after(() => socket.destroy());
  socket.on("error", () => {}).write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
  await once(socket, "data");
  assert.equal(mock.calls.filter((call) => call.this !== socket).length, 1);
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
  socket.getPeerCertificate = socket.getPeerCertificate.bind(socket);
  const { mock } = context.mock.method(tls.TLSSocket.prototype, "getPeerCertificate", () =>
    assert.fail("planted"),
  );
  await new Promise((resolve) =>
    socket
      .on("error", () => {})
      .on("close", resolve)
      .resume(),
  );
  assert.equal(mock.callCount(), 1);
});
