/**
 * Files that only the holder of a secret key can read, in the format of age (age-encryption.org/v1), for its X25519 keys: so
 * `age` and its sisters read them, too. Node's own cryptography does all of it, on every platform.
 *
 * A random key encrypts the content in chunks, each by itself, and the header has that key for every recipient.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  randomBytes,
  timingSafeEqual,
} from "node:crypto";
import type { BoltSource } from "../../gateway/snapshot/bolt-reader.ts";
import { decodeBech32, encodeBech32 } from "./bech32.ts";

/** A key that is none, or a file that this key does not open; the message says what to do. */
export class AgeError extends Error {
  override name = "AgeError";
}

const FIRST_LINE = "age-encryption.org/v1";
const PUBLIC_PREFIX = "age";
const SECRET_PREFIX = "age-secret-key-";
const KEY_SIZE_BYTES = 32;
const FILE_KEY_SIZE_BYTES = 16;
const NONCE_SIZE_BYTES = 16;
const TAG_SIZE_BYTES = 16;
const CHUNK_SIZE_BYTES = 64 * 1024;
const HEADER_SIZE_MAX_BYTES = 64 * 1024;
/** What stands before the 32 bytes of an X25519 key in DER (RFC 8410). */
const PKCS8_HEAD = Buffer.from("302e020100300506032b656e04220420", "hex");
const SPKI_HEAD = Buffer.from("302a300506032b656e032100", "hex");
const CIPHER = "chacha20-poly1305";

const secretKeyOf = (raw: Uint8Array): KeyObject =>
  createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, raw]), format: "der", type: "pkcs8" });
const publicKeyOf = (raw: Uint8Array): KeyObject =>
  createPublicKey({ key: Buffer.concat([SPKI_HEAD, raw]), format: "der", type: "spki" });
const rawPublic = (key: KeyObject): Buffer =>
  createPublicKey(key).export({ format: "der", type: "spki" }).subarray(SPKI_HEAD.length);

function derived(secret: Uint8Array, salt: Uint8Array, use: string): Buffer {
  return Buffer.from(hkdfSync("sha256", secret, salt, use, KEY_SIZE_BYTES));
}

/** age leaves out the padding. */
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64").replace(/=+$/, "");

/** A new secret key, and the public one to which files are encrypted. */
export function newAgeKey(): { readonly secret: string; readonly recipient: string } {
  const { privateKey } = generateKeyPairSync("x25519");
  const raw = privateKey.export({ format: "der", type: "pkcs8" }).subarray(PKCS8_HEAD.length);
  return {
    secret: encodeBech32(SECRET_PREFIX, raw).toUpperCase(),
    recipient: encodeBech32(PUBLIC_PREFIX, rawPublic(privateKey)),
  };
}

/** Reads a public key, "age1...". Throws AgeError. */
export function parseRecipient(text: string): Uint8Array {
  const key = decodeBech32(PUBLIC_PREFIX, text.trim());
  if (key?.length === KEY_SIZE_BYTES) return key;
  throw new AgeError(`"${text}" is no public key: it is the line age1... that kmmr backup key printed`);
}

/** Reads a file with secret keys, one a line, as `kmmr backup key` and age-keygen write it. Throws AgeError. */
export function parseSecretKeys(text: string): readonly Uint8Array[] {
  const lines = text.split("\n").map((line) => line.trim());
  const keys = lines
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => decodeBech32(SECRET_PREFIX, line));
  if (keys.length > 0 && keys.every((key) => key?.length === KEY_SIZE_BYTES)) return keys as Uint8Array[];
  throw new AgeError("holds no secret key: it is the file that kmmr backup key wrote");
}

/** Whether a file that begins so is encrypted. */
export function isAge(head: Buffer): boolean {
  return head.toString("latin1").startsWith(`${FIRST_LINE}\n`);
}

function sealed(key: Uint8Array, nonce: Uint8Array, content: Uint8Array): Buffer {
  const cipher = createCipheriv(CIPHER, key, nonce, { authTagLength: TAG_SIZE_BYTES });
  return Buffer.concat([cipher.update(content), cipher.final(), cipher.getAuthTag()]);
}

/** Undefined where it was not sealed so. */
function opened(key: Uint8Array, nonce: Uint8Array, bytes: Buffer): Buffer | undefined {
  if (bytes.length < TAG_SIZE_BYTES) return undefined;
  const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_SIZE_BYTES });
  decipher.setAuthTag(bytes.subarray(-TAG_SIZE_BYTES));
  const content = decipher.update(bytes.subarray(0, -TAG_SIZE_BYTES));
  try {
    decipher.final();
    return content;
  } catch {
    return undefined;
  }
}

/** The key of each is used once, so that its nonce may be zero. */
const NO_NONCE = Buffer.alloc(12);

/** What encrypts the file's key to a recipient. */
function wrapKey(secret: KeyObject, other: Uint8Array, share: Uint8Array, recipient: Uint8Array): Buffer {
  let shared: Buffer;
  try {
    shared = diffieHellman({ privateKey: secret, publicKey: publicKeyOf(other) });
  } catch {
    // With a point of small order the secret would be zero, which OpenSSL refuses.
    throw new AgeError("it names a public key that nobody can have");
  }
  return derived(shared, Buffer.concat([share, recipient]), `${FIRST_LINE}/X25519`);
}

function macOf(fileKey: Uint8Array, header: string): Buffer {
  return createHmac("sha256", derived(fileKey, Buffer.alloc(0), "header"))
    .update(header)
    .digest();
}

function nonceOf(chunk: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(chunk, 5, 6);
  nonce[11] = isLast ? 1 : 0;
  return nonce;
}

/** Encrypts a file from its beginning to its end. */
export class AgeWriter {
  readonly #key: Buffer;
  readonly #held = Buffer.alloc(CHUNK_SIZE_BYTES);
  #heldBytes = 0;
  #chunk = 0;
  /** With this the file begins. */
  readonly head: Buffer;

  constructor(recipients: readonly Uint8Array[]) {
    const fileKey = randomBytes(FILE_KEY_SIZE_BYTES);
    const nonce = randomBytes(NONCE_SIZE_BYTES);
    const stanzas = recipients.map((recipient) => {
      const { privateKey } = generateKeyPairSync("x25519");
      const share = rawPublic(privateKey);
      const body = sealed(wrapKey(privateKey, recipient, share, recipient), NO_NONCE, fileKey);
      return `-> X25519 ${base64(share)}\n${base64(body)}\n`;
    });
    const header = `${FIRST_LINE}\n${stanzas.join("")}---`;
    this.head = Buffer.concat([Buffer.from(`${header} ${base64(macOf(fileKey, header))}\n`), nonce]);
    this.#key = derived(fileKey, nonce, "payload");
  }

  /** What of the file is known with these bytes. */
  *add(bytes: Uint8Array): Generator<Buffer, void> {
    for (let at = 0; at < bytes.length;) {
      // The last chunk is marked, and may be a full one: so none leaves before something follows it.
      if (this.#heldBytes === CHUNK_SIZE_BYTES) yield this.#take(false);
      const part = bytes.subarray(at, at + CHUNK_SIZE_BYTES - this.#heldBytes);
      this.#held.set(part, this.#heldBytes);
      this.#heldBytes += part.length;
      at += part.length;
    }
  }

  end(): Buffer {
    return this.#take(true);
  }

  /** The content of the file that was written, for which this needs no secret key. Throws as `openAge` does. */
  open(source: BoltSource): BoltSource {
    return contentOf(source, this.head.length, this.#key);
  }

  #take(isLast: boolean): Buffer {
    const chunk = sealed(this.#key, nonceOf(this.#chunk, isLast), this.#held.subarray(0, this.#heldBytes));
    this.#chunk++;
    this.#heldBytes = 0;
    return chunk;
  }
}

interface Header {
  readonly sizeBytes: number;
  /** All that the code at its end covers. */
  readonly text: string;
  readonly mac: Buffer;
  readonly stanzas: readonly { readonly share: Buffer; readonly body: Buffer }[];
}

function readHeader(head: Buffer): Header {
  const damaged = new AgeError("its first lines are damaged: take another copy");
  const text = head.toString("latin1");
  const end = text.indexOf("\n--- ");
  const lineEnd = text.indexOf("\n", end + 1);
  if (end < 0 || lineEnd < 0) throw damaged;
  const stanzas = text
    .slice(0, end)
    .split("\n-> ")
    .slice(1)
    .map((stanza) => stanza.split("\n"))
    .filter(([first]) => first!.startsWith("X25519 "))
    .map(([first, ...lines]) => ({
      share: Buffer.from(first!.slice("X25519 ".length), "base64"),
      body: Buffer.from(lines.join(""), "base64"),
    }));
  const mac = Buffer.from(text.slice(end + "\n--- ".length, lineEnd), "base64");
  if (mac.length !== KEY_SIZE_BYTES || stanzas.some(({ share }) => share.length !== KEY_SIZE_BYTES))
    throw damaged;
  return { sizeBytes: lineEnd + 1, text: text.slice(0, end + "\n---".length), mac, stanzas };
}

function fileKeyOf({ stanzas, text, mac }: Header, secretKeys: readonly Uint8Array[]): Buffer {
  for (const raw of secretKeys) {
    const secret = secretKeyOf(raw);
    const recipient = rawPublic(secret);
    for (const { share, body } of stanzas) {
      const fileKey = opened(wrapKey(secret, share, share, recipient), NO_NONCE, body);
      if (fileKey === undefined) continue;
      if (timingSafeEqual(macOf(fileKey, text), mac)) return fileKey;
      throw new AgeError("its first lines were changed: take another copy");
    }
  }
  throw new AgeError("it is encrypted to another key than this one");
}

/** The content of an encrypted file, of which any part can be read. Throws AgeError, also later where it is damaged. */
export function openAge(source: BoltSource, secretKeys: readonly Uint8Array[]): BoltSource {
  const header = readHeader(source.read(0, HEADER_SIZE_MAX_BYTES));
  const fileKey = fileKeyOf(header, secretKeys);
  const nonce = source.read(header.sizeBytes, NONCE_SIZE_BYTES);
  return contentOf(source, header.sizeBytes + NONCE_SIZE_BYTES, derived(fileKey, nonce, "payload"));
}

/** @param first where the chunks begin */
function contentOf(source: BoltSource, first: number, key: Uint8Array): BoltSource {
  const sealedChunkBytes = CHUNK_SIZE_BYTES + TAG_SIZE_BYTES;
  const count = Math.ceil((source.sizeBytes - first) / sealedChunkBytes);
  const sizeBytes = source.sizeBytes - first - count * TAG_SIZE_BYTES;
  /** What is read next mostly begins where this ended. */
  let last: { readonly number: number; readonly content: Buffer } | undefined;
  const chunkAt = (number: number): Buffer => {
    if (last?.number === number) return last.content;
    const bytes = source.read(first + number * sealedChunkBytes, sealedChunkBytes);
    const content = opened(key, nonceOf(number, number === count - 1), bytes);
    if (content === undefined) throw new AgeError("it is damaged or cut off: take another copy");
    last = { number, content };
    return content;
  };
  return {
    sizeBytes,
    read(offsetBytes, wantedBytes) {
      const end = Math.min(offsetBytes + wantedBytes, sizeBytes);
      const parts: Buffer[] = [];
      for (let at = offsetBytes; at < end;) {
        const number = Math.floor(at / CHUNK_SIZE_BYTES);
        const begin = number * CHUNK_SIZE_BYTES;
        const part = chunkAt(number).subarray(at - begin, end - begin);
        parts.push(part);
        at += part.length;
      }
      return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
    },
  };
}
