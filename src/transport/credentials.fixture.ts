/** Throw-away link credentials for tests of this layer, which stands below the one that issues real ones. */
import "reflect-metadata";
import { webcrypto } from "node:crypto";
import { Extension, PemConverter, X509CertificateGenerator } from "@peculiar/x509";
import type { LinkCredentials } from "./tls.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** A key with a self-signed certificate that expired long ago: dates must not matter to links. It may carry a text. */
export async function makeLinkCredentials(text?: string): Promise<LinkCredentials> {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    serialNumber: "01",
    name: "CN=test",
    notBefore: new Date("2020-01-01"),
    notAfter: new Date("2020-01-02"),
    keys,
    extensions: text === undefined ? [] : [new Extension("1.2.3.4", false, Buffer.from(text))],
    signingAlgorithm: ALGORITHM,
  });
  const der = await webcrypto.subtle.exportKey("pkcs8", keys.privateKey);
  return { key: PemConverter.encode(der, "PRIVATE KEY"), cert: certificate.toString("pem") };
}
