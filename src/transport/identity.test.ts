import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import tls from "node:tls";
import { makeLinkCredentials } from "./credentials.fixture.ts";
import { certificateFingerprint, peerFingerprint } from "./identity.ts";
import { tlsOptions } from "./tls.ts";

test("a stranger whose certificate has that of a member inside is known by its own key", async (context) => {
  const member = await makeLinkCredentials();
  const stranger = await makeLinkCredentials(`\n${member.cert}\n`);
  const server = tls.createServer({ ...tlsOptions(member), requestCert: true, rejectUnauthorized: false });
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const client = tls.connect({ ...tlsOptions(stranger), port, host: "127.0.0.1", rejectUnauthorized: false });
  context.after(() => client.destroy());
  client.on("error", () => {});
  const [socket] = (await once(server, "secureConnection")) as [tls.TLSSocket];
  context.after(() => socket.destroy());
  assert.equal(peerFingerprint(socket.on("error", () => {})), certificateFingerprint(stranger.cert));
});
