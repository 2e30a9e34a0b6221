import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import tls from "node:tls";
import * as fc from "fast-check";
import { makeLinkCredentials } from "./credentials.fixture.ts";
import { certificateFingerprint, peerFingerprint } from "./identity.ts";
import { withOddName } from "./odd-certificate.fixture.ts";
import { attributesOf, peerCertificateOf } from "./peer-certificate.ts";

const [own, other] = [await makeLinkCredentials(), await makeLinkCredentials()];

/** Both ends of a connection, on which the server has shown `own`. */
async function meet(context: TestContext, shown: tls.ConnectionOptions) {
  const server = tls.createServer({ ...own, requestCert: true, rejectUnauthorized: false });
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const dialed = tls.connect({ ...shown, port, host: "127.0.0.1", rejectUnauthorized: false });
  const [[accepted]] = await Promise.all([once(server, "secureConnection"), once(dialed, "secureConnect")]);
  const ends = { dialed, accepted: accepted as tls.TLSSocket };
  for (const socket of Object.values(ends)) context.after(() => socket.on("error", () => {}).destroy());
  return ends;
}

for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
  test(`each end has the other one's first certificate, or none: ${maxVersion}`, async (context) => {
    const { dialed, accepted } = await meet(context, {
      ...other,
      cert: `${other.cert}\n${own.cert}`,
      maxVersion,
    });
    assert.deepEqual(peerCertificateOf(accepted)!.raw, new X509Certificate(other.cert).raw);
    assert.deepEqual(peerCertificateOf(dialed)!.raw, new X509Certificate(own.cert).raw);
    assert.equal(peerCertificateOf((await meet(context, { maxVersion })).accepted), undefined);
  });
}

test("a stranger with a name that is no text is known by its key, and ends no master", async (context) => {
  // A Node that is mended would not show it.
  const { mock } = context.mock.method(tls.TLSSocket.prototype, "getPeerCertificate");
  for (const whose of ["issuer", "subject"] as const) {
    const { accepted } = await meet(context, { ...other, cert: withOddName(other.cert, whose) });
    assert.equal(peerFingerprint(accepted), certificateFingerprint(other.cert));
  }
  assert.equal(mock.callCount(), 0);
});

test("a name is read as Node reads it, and holds no other attribute", async () => {
  const piece = fc.constantFrom(
    "O=x",
    "\n",
    " + ",
    "+",
    "\\",
    "\\0A",
    ",",
    "#",
    " ",
    "ä",
    "😀",
    "\0",
    "A",
    "<",
    "\r",
  );
  await fc.assert(
    fc.property(fc.array(piece, { minLength: 1, maxLength: 8 }), async (pieces) => {
      const certificate = new X509Certificate((await makeLinkCredentials(`n${pieces.join("")}`)).cert);
      assert.deepEqual(attributesOf(certificate.subject, "CN"), [certificate.toLegacyObject().subject.CN]);
      assert.deepEqual(attributesOf(certificate.subject, "O"), []);
    }),
  );
  assert.deepEqual(attributesOf("O=a\\  + CN=b\nCN=c\nOU=d", "CN"), ["b", "c"]);
});
