/**
 * Private keys under a passphrase: PKCS#8 encrypted with AES-256 under a key that scrypt makes (RFC 5958, RFC 8018, RFC 7914), as
 * `openssl pkcs8 -topk8 -scrypt` writes it. Node reads it, but would write PBKDF2 with so few rounds that a short passphrase is
 * soon guessed.
 */
import { createCipheriv, createPrivateKey, type KeyObject, randomBytes, scryptSync } from "node:crypto";
import { fromHex, toHex } from "../base/bytes.ts";
import { KeyError, rawPublicKey } from "./crypto.ts";

/** The most of scrypt's memory that OpenSSL allows whoever reads the key; `p` makes up for it. */
const SCRYPT = { N: 2 ** 14, r: 8, p: 5 } as const;
const KEY_SIZE_BYTES = 32;
const SALT_SIZE_BYTES = 16;
const LABEL = "ENCRYPTED PRIVATE KEY";

const OBJECT_IDS = {
  pbes2: "2a864886f70d01050d",
  scrypt: "2b06010401da47040b",
  aes256Cbc: "60864801650304012a",
} as const;

/** One element of DER. */
function element(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...size]), content]);
}

const sequence = (...parts: readonly Uint8Array[]) => element(0x30, ...parts);
const octets = (bytes: Uint8Array) => element(0x04, bytes);
const objectId = (name: keyof typeof OBJECT_IDS) => element(0x06, Buffer.from(OBJECT_IDS[name], "hex"));
/** Of two bytes at most, and positive. */
const integer = (value: number) =>
  element(0x02, Buffer.from(value < 0x80 ? [value] : [value >> 8, value & 0xff]));

/** The key in PEM, readable with this passphrase only. The public half of an operator's stands before it, as text that PEM allows there. */
export function protectKey(key: KeyObject, passphrase: string): string {
  const salt = randomBytes(SALT_SIZE_BYTES);
  const iv = randomBytes(16);
  const cipher = createCipheriv("aes-256-cbc", scryptSync(passphrase, salt, KEY_SIZE_BYTES, SCRYPT), iv);
  const plain = key.export({ type: "pkcs8", format: "der" });
  const encrypted = Buffer.concat([cipher.update(plain), cipher.final()]);
  plain.fill(0);
  const { N, r, p } = SCRYPT;
  const derivation = sequence(
    objectId("scrypt"),
    sequence(octets(salt), integer(N), integer(r), integer(p), integer(KEY_SIZE_BYTES)),
  );
  const encryption = sequence(objectId("aes256Cbc"), octets(iv));
  const algorithm = sequence(objectId("pbes2"), sequence(derivation, encryption));
  const lines = sequence(algorithm, octets(encrypted))
    .toString("base64")
    .match(/.{1,64}/g)!;
  const half = key.asymmetricKeyType === "ed25519" ? `Public key: ${toHex(rawPublicKey(key))}\n` : "";
  return `${half}-----BEGIN ${LABEL}-----\n${lines.join("\n")}\n-----END ${LABEL}-----\n`;
}

/** Whether it takes a passphrase to read it. */
export function isProtected(pem: string): boolean {
  return pem.includes(`-----BEGIN ${LABEL}-----`);
}

/** The public half, for which nobody is asked the passphrase. @throws KeyError */
export function publicHalfOf(pem: string): Uint8Array {
  const key = fromHex(/^Public key: ([0-9a-f]{64})$/m.exec(pem)?.[1] ?? "");
  if (key !== undefined && key.length > 0) return key;
  throw new KeyError(
    "the line with its public half is missing: set its passphrase anew (kmmr operator passphrase)",
  );
}

/** @throws KeyError */
export function unprotectKey(pem: string, passphrase: string): KeyObject {
  try {
    return createPrivateKey({ key: pem, passphrase });
  } catch {
    throw new KeyError("the passphrase is wrong, or the file is damaged");
  }
}
