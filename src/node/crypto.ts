/** SHA-256 and Ed25519 for the pure layers: of node:crypto, but for the signing (sodium.ts). */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  hash,
  type KeyObject,
  sign,
  verify,
} from "node:crypto";
import type { Sodium } from "sodium-native";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { type Hasher, SIGNATURE_SIZE_BYTES, type Signer, type Verifier } from "../base/crypto.ts";
import { sodium } from "./sodium.ts";

/** Up to this size several parts are put together and hashed in one call, which beats a hash object. */
const JOIN_LIMIT_BYTES = 32 * 1024;
const joined = new Uint8Array(JOIN_LIMIT_BYTES);

/** SHA-256. */
export class NodeHasher implements Hasher {
  hash(...parts: Uint8Array[]): Uint8Array {
    if (parts.length === 1) return fromByteString(hash("sha256", parts[0]!, "binary"));
    let total = 0;
    for (const part of parts) total += part.length;
    if (total <= JOIN_LIMIT_BYTES) {
      let at = 0;
      for (const part of parts) {
        joined.set(part, at);
        at += part.length;
      }
      // As text: a buffer of its own outside the heap costs twice as much as the hash.
      return fromByteString(hash("sha256", joined.subarray(0, total), "binary"));
    }
    const state = createHash("sha256");
    for (const part of parts) state.update(part);
    return fromByteString(state.digest("binary"));
  }
}

const PUBLIC_KEY_SIZE_BYTES = 32;
/** What a PKCS#8 of Ed25519 ends with (RFC 8410). */
const SEED_SIZE_BYTES = 32;
/** As libsodium keeps it: the seed and the public key. */
const SECRET_KEY_SIZE_BYTES = 64;

/** A key that is none, or of another kind; the message says what was wanted. */
export class KeyError extends Error {
  override name = "KeyError";
}

/** Signs with one Ed25519 private key. */
export class NodeSigner implements Signer {
  readonly #sign: (statement: Uint8Array) => Uint8Array;
  /** The public half, 32 bytes. */
  readonly publicKey: Uint8Array;

  /** Takes a key object or PKCS#8 in PEM; throws KeyError. */
  constructor(key: KeyObject | string, library: Sodium | null = sodium) {
    const secret = signingKeyOf(key);
    this.publicKey = rawPublicKey(secret);
    this.#sign = library === null ? opensslSigner(secret) : sodiumSigner(library, secret);
  }

  sign(statement: Uint8Array): Uint8Array {
    return this.#sign(statement);
  }
}

function opensslSigner(key: KeyObject): (statement: Uint8Array) => Uint8Array {
  return (statement) => {
    const signature = sign(null, statement, key);
    return new Uint8Array(signature.buffer, signature.byteOffset, SIGNATURE_SIZE_BYTES);
  };
}

function sodiumSigner(library: Sodium, key: KeyObject): (statement: Uint8Array) => Uint8Array {
  const encoded = key.export({ type: "pkcs8", format: "der" });
  const secretKey = library.sodium_malloc(SECRET_KEY_SIZE_BYTES);
  library.crypto_sign_seed_keypair(
    Buffer.alloc(PUBLIC_KEY_SIZE_BYTES),
    secretKey,
    encoded.subarray(-SEED_SIZE_BYTES),
  );
  encoded.fill(0);
  // An array of V8's own heap that a native function is given gets memory outside of it, once and for all.
  const signature = new Uint8Array(Buffer.allocUnsafeSlow(SIGNATURE_SIZE_BYTES).buffer);
  return (statement) => {
    library.crypto_sign_detached(signature, statement, secretKey);
    return signature.slice();
  };
}

/** Node's own check of a signature. */
type Check = (algorithm: null, statement: Uint8Array, key: KeyObject, signature: Uint8Array) => boolean;

/** Keys of this many members are kept ready; beyond, the oldest is made again when it is needed. */
const MAX_CACHED_KEYS = 1024;
/** SubjectPublicKeyInfo of Ed25519 up to the key (RFC 8410). */
const SPKI_PREFIX = Buffer.from("302a300506032b6570032100", "hex");

/** The y of the eight points of small order, little-endian: 0, 1, -1, the two of order 8, and 0 and 1 not reduced. */
const SMALL_ORDER = [
  "00".repeat(32),
  `01${"00".repeat(31)}`,
  `ec${"ff".repeat(30)}7f`,
  "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
  "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
  `ed${"ff".repeat(30)}7f`,
  `ee${"ff".repeat(30)}7f`,
].map((hex) => Buffer.from(hex, "hex"));

/** Whether a key, or the point with which a signature begins, is one of those; its last bit is the sign of x. */
function hasSmallOrder(point: Uint8Array): boolean {
  return SMALL_ORDER.some((y) =>
    y.every((byte, i) => byte === (i === y.length - 1 ? point[i]! & 0x7f : point[i])),
  );
}

/**
 * Checks Ed25519 signatures. Never throws: a key or a signature that is none is a signature that is not valid.
 * One implementation (OpenSSL's) decides on every member what is valid; libraries differ in odd cases. So do
 * versions of Node: 24.11 takes points of small order, 24.20 does not. They are refused here, for a member that took such a
 * signature of a liar into a certificate would be convicted for it by the others (consensus/flaws.ts).
 */
export class NodeVerifier implements Verifier {
  readonly #keys = new Map<string, KeyObject | undefined>();
  readonly #check: Check;

  constructor(check: Check = verify) {
    this.#check = check;
  }

  verify(publicKey: Uint8Array, statement: Uint8Array, signature: Uint8Array): boolean {
    if (signature.length !== SIGNATURE_SIZE_BYTES || publicKey.length !== PUBLIC_KEY_SIZE_BYTES) return false;
    const key = this.#keyOf(publicKey);
    return key !== undefined && !hasSmallOrder(signature) && this.#check(null, statement, key, signature);
  }

  #keyOf(publicKey: Uint8Array): KeyObject | undefined {
    const name = toByteString(publicKey);
    const known = this.#keys.get(name);
    if (known !== undefined || this.#keys.has(name)) return known;
    if (this.#keys.size >= MAX_CACHED_KEYS) this.#keys.delete(this.#keys.keys().next().value!);
    const key = parsePublicKey(publicKey);
    this.#keys.set(name, key);
    return key;
  }
}

function parsePublicKey(publicKey: Uint8Array): KeyObject | undefined {
  if (hasSmallOrder(publicKey)) return undefined;
  try {
    return createPublicKey({ key: Buffer.concat([SPKI_PREFIX, publicKey]), format: "der", type: "spki" });
  } catch {
    return undefined;
  }
}

/** The key, or that in PKCS#8 in PEM, where it can sign. Throws KeyError. */
export function signingKeyOf(key: KeyObject | string): KeyObject {
  const secret = typeof key === "string" ? parsePrivateKey(key) : key;
  if (secret.type === "private" && secret.asymmetricKeyType === "ed25519") return secret;
  throw new KeyError(`an Ed25519 private key is needed, this is ${describe(secret)}`);
}

/** The 32 bytes of an Ed25519 public key in PEM. Throws KeyError. */
export function publicKeyOf(pem: string): Uint8Array {
  let key: KeyObject;
  try {
    key = createPublicKey(pem);
  } catch {
    throw new KeyError("this is no public key in PEM (-----BEGIN PUBLIC KEY-----)");
  }
  if (key.asymmetricKeyType === "ed25519") return rawPublicKey(key);
  throw new KeyError(`an Ed25519 key is needed, this is ${describe(key)}`);
}

function parsePrivateKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch {
    throw new KeyError("this is no private key in PEM (-----BEGIN PRIVATE KEY-----)");
  }
}

/** The 32 bytes of an Ed25519 key's public half. */
export function rawPublicKey(key: KeyObject): Uint8Array {
  const publicKey = key.type === "private" ? createPublicKey(key) : key;
  return new Uint8Array(publicKey.export({ type: "spki", format: "der" }).subarray(SPKI_PREFIX.length));
}

function describe(key: KeyObject): string {
  return `a ${key.type} key of type ${key.asymmetricKeyType ?? "unknown"}`;
}
