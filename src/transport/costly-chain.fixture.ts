/** A chain of certificates that takes long to check. Anybody can make one: no signature in it has to be right. */
import { createPublicKey, generateKeyPairSync } from "node:crypto";
import type { LinkCredentials } from "./tls.ts";

export const SEQUENCE = 0x30;
/** OpenSSL takes an exponent of any size with a modulus of up to 3072 bits. */
const RSA_SIZE_BYTES = 384;
const SHA256_WITH_RSA = Buffer.from("300d06092a864886f70d01010b0500", "hex");

/** An element of up to 64 KiB. */
export function der(tag: number, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  const length = body.length < 128 ? [body.length] : [0x82, body.length >> 8, body.length & 255];
  return Buffer.concat([Uint8Array.of(tag, ...length), body]);
}

function nameOf(depth: number): Buffer {
  const commonName = der(SEQUENCE, Buffer.from("0603550403", "hex"), der(0x0c, Buffer.from(`${depth}`)));
  return der(SEQUENCE, der(0x31, commonName));
}

function certificateOf(depth: number, publicKey: Buffer): string {
  const time = der(0x17, Buffer.from("200101000000Z"));
  const fields = [SHA256_WITH_RSA, nameOf(depth + 1), der(SEQUENCE, time, time), nameOf(depth), publicKey];
  const signed = der(SEQUENCE, der(0x02, Uint8Array.of(1)), ...fields);
  const signature = der(0x03, Uint8Array.of(0), Buffer.alloc(RSA_SIZE_BYTES, 0x55));
  const text = der(SEQUENCE, signed, SHA256_WITH_RSA, signature).toString("base64");
  return `-----BEGIN CERTIFICATE-----\n${text.replace(/.{64}(?=.)/g, "$&\n")}\n-----END CERTIFICATE-----\n`;
}

/** The same key, with so many issuers of 1.3 KB above it. */
export function withCostlyChain({ key }: LinkCredentials, issuers: number): LinkCredentials {
  const format = { type: "spki", format: "der" } as const;
  const [n, e] = [0xfd, 0xf7].map((byte) => Buffer.alloc(RSA_SIZE_BYTES, byte).toString("base64url"));
  const costly = createPublicKey({ key: { kty: "RSA", n: n!, e: e! }, format: "jwk" }).export(format);
  const chain = Array.from({ length: issuers }, (_, i) => certificateOf(i + 1, costly));
  return { key, cert: certificateOf(0, createPublicKey(key).export(format)) + chain.join("") };
}

/** The same certificates, and behind them one with a key on this curve. P-256 that is spelt out is refused, too, whatever it would cost. */
export function withOwnCurve(
  { key, cert }: LinkCredentials,
  namedCurve = "P-256",
  paramEncoding: "explicit" | "named" = "explicit",
): LinkCredentials {
  const { publicKey } = generateKeyPairSync("ec", { namedCurve, paramEncoding });
  return { key, cert: `${cert}\n${certificateOf(1, publicKey.export({ type: "spki", format: "der" }))}` };
}
