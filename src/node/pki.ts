/**
 * Making keys and certificates: a private authority for the client port, certificates of servers and clients
 * under it, self-signed certificates for links (where only the key counts), and identity keys.
 *
 * Takes some 150 ms to load: import it where it is needed only.
 */
import "reflect-metadata";
import { generateKeyPairSync, randomBytes, webcrypto } from "node:crypto";
import { writeFileSync } from "node:fs";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";
import { type Authority, type AuthorityKey, newAuthorityKey } from "./authority.ts";
import { rawPublicKey } from "./crypto.ts";
import { LOCAL_HOSTS } from "./server-hosts.ts";

const DAY_MS = 24 * 60 * 60 * 1000;
/** Long, for nothing renews them by itself: `kmmr certificates renew` does, and masters warn before they end. */
const VALID_DAYS = 3650;
/** Clocks that are behind must not refuse a new certificate. */
const BACKDATE_DAYS = 1;
const KEY_ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** A private key and its certificate, both PEM. */
export interface KeyAndCertificate {
  readonly key: string;
  readonly cert: string;
}

/** An Ed25519 key pair: the private half as PKCS#8 in PEM, the public one as 32 bytes. */
export interface IdentityKey {
  readonly key: string;
  readonly publicKey: Uint8Array;
}

/** Makes a key with which a member (or the operator) signs. */
export function createIdentityKey(): IdentityKey {
  const { privateKey } = generateKeyPairSync("ed25519");
  return {
    key: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    publicKey: rawPublicKey(privateKey),
  };
}

/** Makes a private certificate authority, with a new key or with the one that is given. */
export function createAuthority(
  commonName: string,
  key: AuthorityKey = newAuthorityKey(),
): Promise<Authority> {
  return certifyAuthority(nameOf({ commonName }), key);
}

/** Makes a new certificate for the key of an authority. What that has issued under the old one is as valid under this one. */
export function renewAuthority(authority: Authority): Promise<Authority> {
  return certifyAuthority(new x509.X509Certificate(authority.cert).subjectName, authority);
}

async function certifyAuthority(name: x509.Name, key: AuthorityKey): Promise<Authority> {
  const publicKey = new x509.PublicKey(key.publicKey.export({ type: "spki", format: "pem" }).toString());
  const certificate = await certify(key, {
    subject: name,
    issuer: name,
    publicKey,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  });
  return { ...key, cert: `${certificate.toString("pem")}\n` };
}

/** The library signs by WebCrypto, which knows no token: it is given one whose `sign` is that of the key. */
async function certify(
  key: AuthorityKey,
  content: Pick<x509.X509CertificateCreateWithKeyParams, "subject" | "issuer" | "publicKey" | "extensions">,
): Promise<x509.X509Certificate> {
  const subtle = {
    exportKey: webcrypto.subtle.exportKey.bind(webcrypto.subtle),
    sign: async (_how: unknown, _key: unknown, bytes: ArrayBuffer) => key.sign(new Uint8Array(bytes)),
  };
  // Only asked for its kind.
  const signingKey = key.publicKey.toCryptoKey(KEY_ALGORITHM, true, ["verify"]);
  return x509.X509CertificateGenerator.create(
    { ...validity(), ...content, signingKey, signingAlgorithm: KEY_ALGORITHM },
    { subtle } as unknown as webcrypto.Crypto,
  );
}

/** Makes a server's certificate for the given host names and addresses, and for the local ones. */
export function issueServerCertificate(
  authority: Authority,
  subject: { readonly commonName: string; readonly hosts: readonly string[] },
): Promise<KeyAndCertificate> {
  const hosts = [...new Set([...LOCAL_HOSTS, ...subject.hosts])];
  const names = hosts.map(
    (value): x509.JsonGeneralName => ({ type: isIP(value) === 0 ? "dns" : "ip", value }),
  );
  return issue(authority, nameOf(subject), [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
    new x509.SubjectAlternativeNameExtension(names),
  ]);
}

/** Makes a client's certificate; `organization` is the group in the eyes of Kubernetes. */
export function issueClientCertificate(
  authority: Authority,
  subject: { readonly commonName: string; readonly organization?: string },
): Promise<KeyAndCertificate> {
  return issue(authority, nameOf(subject), [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth]),
  ]);
}

/** Makes a certificate for a new key, with the name, the hosts and the use of an old one of this authority. */
export function renewCertificate(authority: Authority, cert: string): Promise<KeyAndCertificate> {
  const old = new x509.X509Certificate(cert);
  const kept = [x509.ExtendedKeyUsageExtension, x509.SubjectAlternativeNameExtension];
  return issue(
    authority,
    old.subjectName,
    old.extensions.filter((extension) => kept.some((kind) => extension instanceof kind)),
  );
}

/** Makes a self-signed certificate for links; peers pin its key, see `certificateFingerprint`. */
export async function createPeerCertificate(commonName: string): Promise<KeyAndCertificate> {
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...validity(),
    name: nameOf({ commonName }),
    keys,
    signingAlgorithm: KEY_ALGORITHM,
    extensions: [new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true)],
  });
  return pem(keys.privateKey, certificate);
}

/** Writes a private key that only the owner of the process can read; never over an existing file. */
export function writePrivateFile(path: string, text: string): void {
  writeFileSync(path, text, { mode: 0o600, flag: "wx", flush: true });
}

async function issue(
  authority: Authority,
  subject: x509.Name,
  extensions: readonly x509.Extension[],
): Promise<KeyAndCertificate> {
  const issuer = new x509.X509Certificate(authority.cert);
  const keys = await newKeys();
  const certificate = await certify(authority, {
    subject: subject.toString(),
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      ...extensions,
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return pem(keys.privateKey, certificate);
}

function nameOf(subject: { readonly commonName: string; readonly organization?: string }): x509.Name {
  const parts: x509.JsonName = [];
  if (subject.organization !== undefined) parts.push({ O: [subject.organization] });
  parts.push({ CN: [subject.commonName] });
  return new x509.Name(parts);
}

function validity(): { serialNumber: string; notBefore: Date; notAfter: Date } {
  const now = Date.now();
  const serial = randomBytes(16);
  // Positive, and without leading zeros.
  serial[0] = (serial[0]! & 0x3f) | 0x40;
  return {
    serialNumber: serial.toString("hex"),
    notBefore: new Date(now - BACKDATE_DAYS * DAY_MS),
    notAfter: new Date(now + VALID_DAYS * DAY_MS),
  };
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
}

async function pem(
  privateKey: webcrypto.CryptoKey,
  certificate: x509.X509Certificate,
): Promise<KeyAndCertificate> {
  const der = await webcrypto.subtle.exportKey("pkcs8", privateKey);
  return {
    key: `${x509.PemConverter.encode(der, "PRIVATE KEY")}\n`,
    cert: `${certificate.toString("pem")}\n`,
  };
}
