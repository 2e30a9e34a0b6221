/** Whose certificates the client port takes, and what it says of the others. */

import assert from "node:assert/strict";
import { webcrypto } from "node:crypto";
import test from "node:test";
import type { TLSSocket } from "node:tls";
import { EtcdClient, type TlsMaterial } from "../client/etcd-client.ts";
import type { Authority } from "../node/authority.ts";
import { createAuthority, issueClientCertificate, issueServerCertificate } from "../node/pki.ts";
import { withOwnCurve } from "../transport/costly-chain.fixture.ts";
import { Objection } from "../transport/handshake-screen.ts";
import { claimedNameOf } from "./client-name.ts";
import { rpcs } from "./messages/etcd-api.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway } from "./testing/fixture.ts";

// After pki.ts, which loads what it needs.
const x509 = await import("@peculiar/x509");

/** Authorities with these names, all under one root that nobody is told of. */
async function underOneRoot(...names: string[]): Promise<Authority[]> {
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const { privateKey: signingKey } = await webcrypto.subtle.generateKey(algorithm, false, ["sign"]);
  const below = async (name: string): Promise<Authority> => {
    const authority = await createAuthority(name);
    const {
      subjectName: subject,
      publicKey,
      extensions,
      notBefore,
      notAfter,
    } = new x509.X509Certificate(authority.cert);
    const content = { subject, publicKey, extensions, notBefore, notAfter, issuer: "CN=company" };
    const cert = await x509.X509CertificateGenerator.create({
      ...content,
      signingKey,
      signingAlgorithm: algorithm,
    });
    return { ...authority, cert: `${cert.toString("pem")}\n` };
  };
  return Promise.all(names.map(below));
}

async function isServed(port: number, tls: TlsMaterial): Promise<boolean> {
  const client = new EtcdClient(`https://127.0.0.1:${port}`, tls, 10_000);
  const asked = client.call(rpcs.range, { key: "a" }).finally(() => client.close());
  const isAnswered = await asked.then(
    () => true,
    () => false,
  );
  assert.equal(await client.serves(), isAnswered, "pages are asked for with the same trust");
  return isAnswered;
}

test("an intermediate authority is trusted without its root, by master and client, and no other below that root", async (context) => {
  const [ours, other] = (await underOneRoot("etcd", "mail")) as [Authority, Authority];
  const server = await issueServerCertificate(ours, { commonName: "server", hosts: [] });
  const { port } = await startGateway(context, {
    tls: { ...server, ca: ours.cert, requireClientCert: true },
  });
  const own = await issueClientCertificate(ours, { commonName: "client" });
  const foreign = await issueClientCertificate(other, { commonName: "client" });
  assert.ok(await isServed(port, { ...own, ca: ours.cert }));
  assert.ok(await isServed(port, { key: own.key, cert: own.cert + ours.cert, ca: ours.cert }));
  assert.ok(!(await isServed(port, { key: foreign.key, cert: foreign.cert + other.cert, ca: ours.cert })));
  assert.ok(!(await isServed(port, { ...own, ca: other.cert })));
});

test("the log says why a client was refused, but not of each", async (context) => {
  const { ca, serverCert: cert, serverKey: key } = await createCertificates();
  const another = await createAuthority("another");
  const stranger = (commonName: string) => issueClientCertificate(another, { commonName });
  const unknown = "UNABLE_TO_GET_ISSUER_CERT_LOCALLY";
  for (const [shown, reason, commonName] of [
    [await stranger("client"), unknown, "client"],
    [await stranger(`a\u202e\u009b${"b".repeat(100)}`), unknown, `a??${"b".repeat(61)}`],
    [await stranger('\\"msg\\":b'), unknown, "?msg?:b"],
    [{ cert, key }, "INVALID_PURPOSE", new x509.X509Certificate(cert).subjectName.getField("CN")[0]],
    [withOwnCurve({ cert, key }), Objection.curve, ""],
  ] as const) {
    const lines: object[] = [];
    const logger = { warn: (details: object) => lines.push(details), error: assert.fail as () => void };
    const { port } = await startGateway(context, { tls: { cert, key, ca, requireClientCert: true }, logger });
    for (let i = 0; i < 2; i++) assert.ok(!(await isServed(port, { ca, ...shown })));
    assert.deepEqual(lines, [{ address: "127.0.0.1", reason, commonName }]);
  }
});

test("a refused certificate that cannot be read has no name", () => {
  for (const getSession of [assert.fail, () => undefined, () => Buffer.from("3003a30100", "hex")])
    assert.equal(claimedNameOf({ _handle: { getSession } } as unknown as TLSSocket), "");
});
