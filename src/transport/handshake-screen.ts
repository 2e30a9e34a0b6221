/**
 * Looks at the other end's part of a TLS handshake before OpenSSL does. A key may spell out a curve of its own, and OpenSSL computes with
 * that while it parses the certificate, before any question of trust: 0.16 s for 379 bytes. Node has no way to forbid such keys. TLS does
 * (RFC 8422, 5.3; RFC 5480, 2.1.1), and Go takes none, so no client of an etcd has one.
 */
import { type CipherCCMTypes, createDecipheriv, createHmac } from "node:crypto";
import type { TLSSocket } from "node:tls";

/** Type, version and length of a record (RFC 8446, 5.1). */
const HEADER_SIZE_BYTES = 5;
const RecordType = { changeCipherSpec: 20, handshake: 22, encrypted: 23 } as const;
/** Type and length of a message of the handshake. */
const MESSAGE_HEADER_SIZE_BYTES = 4;
/** What is in one could not be seen here (RFC 8879). Node asks for none. */
const COMPRESSED_CERTIFICATE = 25;
/** 1.2.840.10045.1.1 and .2: prime and binary fields. Only a curve that is spelt out names one. */
const FIELD_TYPES = ["2a8648ce3d0101", "2a8648ce3d0102"].map((hex) => Buffer.from(hex, "hex"));
/** 1.2.840.10045.2.1, and what follows it for P-224, P-256, P-384 and P-521, which are Go's. A chain on binary curves takes 0.4 s to check. */
const EC_KEY = Buffer.from("2a8648ce3d0201", "hex");
const USUAL_CURVES = ["06052b81040021", "06082a8648ce3d030107", "06052b81040022", "06052b81040023"].map(
  (hex) => Buffer.from(hex, "hex"),
);
/** So much of the longest of those may have come with the records before. */
const TAIL_SIZE_BYTES = EC_KEY.length + Math.max(...USUAL_CURVES.map(({ length }) => length)) - 1;
/**
 * OpenSSL parses each URI of a certificate anew for each constraint of each issuer: a thousand take 0.4 s. It also reads strings that are
 * cut into pieces (BER), so no `://` need be seen here: but each URI takes a colon and two slashes, wherever they stand. Of either
 * 16 KiB of keys and signatures have some 64 by chance.
 */
const URIS_MAX = 100;
const COLON = 0x3a;
const SLASH = 0x2f;

const NONCE_SIZE_BYTES = 12;
/** Those of TLS 1.3 (RFC 8446, B.4). */
const SUITES: Readonly<
  Record<string, readonly [cipher: string, keyBytes: number, tagBytes: number, hash: string]>
> = {
  TLS_AES_128_GCM_SHA256: ["aes-128-gcm", 16, 16, "sha256"],
  TLS_AES_256_GCM_SHA384: ["aes-256-gcm", 32, 16, "sha384"],
  TLS_CHACHA20_POLY1305_SHA256: ["chacha20-poly1305", 32, 16, "sha256"],
  TLS_AES_128_CCM_SHA256: ["aes-128-ccm", 16, 16, "sha256"],
  TLS_AES_128_CCM_8_SHA256: ["aes-128-ccm", 16, 8, "sha256"],
};
const NO_BYTES: Buffer = Buffer.alloc(0);

/** Why a handshake is ended, as it is said of the other end. */
export const Objection = {
  curve:
    "a key in its certificates spells out its curve, or has a rare one: make one that names P-256, P-384 or P-521",
  manyUris: "its certificates name too many URIs",
  compressed: "its certificates are compressed",
  unreadable: "its handshake is none of TLS 1.2 or 1.3",
} as const;
export type Objection = (typeof Objection)[keyof typeof Objection];

/** Of one connection. Whoever calls it bounds how much comes. */
export class HandshakeScreen {
  readonly #socket: TLSSocket;
  /** With which the other end encrypts its part in TLS 1.3. */
  #secret: Buffer | undefined;
  #openedCount = 0;
  /** The beginning of a record. */
  #held = NO_BYTES;
  /** The last bytes of the handshake: a message may be cut anywhere. */
  #tail = NO_BYTES;
  /** Of the encrypted message that is coming: its header so far, or else how much of it is left. */
  readonly #header: number[] = [];
  #leftBytes = 0;
  #colonCount = 0;
  #slashCount = 0;
  #isOver = false;

  /** To be made before TLS has been given anything. */
  constructor(socket: TLSSocket, isServer: boolean) {
    this.#socket = socket;
    const label = `${isServer ? "CLIENT" : "SERVER"}_HANDSHAKE_TRAFFIC_SECRET`;
    const onKey = (line: Buffer): void => {
      const [name, , secret = ""] = line.toString("latin1").trim().split(" ");
      if (name === label) this.#secret = Buffer.from(secret, "hex");
    };
    socket.on("keylog", onKey).prependOnceListener("secure", () => {
      socket.off("keylog", onKey);
      this.#isOver = true;
      this.#secret = undefined;
      this.#tail = NO_BYTES;
    });
  }

  /**
   * Gives `receive` the whole records that may pass, together where that can be: behind a wrong signature OpenSSL takes a pause for a
   * fault, and nobody would be told the reason. Nothing more is to come behind an objection.
   */
  pass(bytes: Buffer, receive: (bytes: Buffer) => void): Objection | undefined {
    const all = Buffer.concat([this.#held, bytes]);
    this.#held = NO_BYTES;
    let [given, at] = [0, 0];
    const giveTo = (end: number): void => {
      if (end > given && !this.#socket.destroyed) receive(all.subarray(given, end));
      given = end;
    };
    while (!this.#isOver && !this.#socket.destroyed && at + HEADER_SIZE_BYTES <= all.length) {
      const isKnown = all[at]! >= RecordType.changeCipherSpec && all[at]! <= RecordType.encrypted;
      const end = at + HEADER_SIZE_BYTES + (isKnown ? all.readUInt16BE(at + 3) : 0);
      if (end > all.length) break;
      const objection = isKnown ? this.#look(all.subarray(at, end)) : Objection.unreadable;
      if (objection === undefined) at = end;
      // Those before it may bring its key, or end the handshake.
      else if (objection === Objection.unreadable && given < at) giveTo(at);
      else {
        // So much lets OpenSSL say what it is, such as HTTP.
        if (!isKnown) giveTo(end);
        return objection;
      }
    }
    giveTo(at);
    if (this.#isOver) giveTo(all.length);
    else this.#held = all.subarray(at);
    return undefined;
  }

  #look(record: Buffer): Objection | undefined {
    if (record[0] === RecordType.handshake) return this.#lookThrough(record.subarray(HEADER_SIZE_BYTES));
    if (record[0] !== RecordType.encrypted) return undefined;
    const inner = this.#open(record);
    if (inner === undefined) return Objection.unreadable;
    this.#openedCount++;
    // Its true type stands behind it, and zeros behind that.
    const typeAt = inner.findLastIndex((byte) => byte !== 0);
    if (inner[typeAt] !== RecordType.handshake) return undefined;
    const part = inner.subarray(0, typeAt);
    return this.#beginsCompressed(part) ? Objection.compressed : this.#lookThrough(part);
  }

  #lookThrough(part: Buffer): Objection | undefined {
    const joined = Buffer.concat([this.#tail, part]);
    for (const byte of part) {
      if (byte === COLON) this.#colonCount++;
      else if (byte === SLASH) this.#slashCount++;
    }
    if (this.#colonCount > URIS_MAX && this.#slashCount > 2 * URIS_MAX) return Objection.manyUris;
    this.#tail = joined.subarray(-TAIL_SIZE_BYTES);
    return hasCostlyCurve(joined) ? Objection.curve : undefined;
  }

  /** Follows the messages through their next part. */
  #beginsCompressed(part: Buffer): boolean {
    let at = this.#leftBytes;
    while (at < part.length) {
      this.#header.push(part[at++]!);
      if (this.#header[0] === COMPRESSED_CERTIFICATE) return true;
      if (this.#header.length === MESSAGE_HEADER_SIZE_BYTES)
        at += Buffer.from(this.#header.splice(0)).readUIntBE(1, 3);
    }
    this.#leftBytes = at - part.length;
    return false;
  }

  /** RFC 8446, 5.2 and 7.3. Undefined where it is not the next record under that secret. */
  #open(record: Buffer): Buffer | undefined {
    const secret = this.#secret;
    const suite = secret && SUITES[this.#socket.getCipher()?.standardName];
    if (secret === undefined || suite === undefined) return undefined;
    const [cipher, keyBytes, tagBytes, hash] = suite;
    const nonce = expandLabel(hash, secret, "iv", NONCE_SIZE_BYTES);
    nonce.writeInt32BE(nonce.readInt32BE(NONCE_SIZE_BYTES - 4) ^ this.#openedCount, NONCE_SIZE_BYTES - 4);
    const text = record.subarray(HEADER_SIZE_BYTES, -tagBytes);
    try {
      const key = expandLabel(hash, secret, "key", keyBytes);
      const decipher = createDecipheriv(cipher as CipherCCMTypes, key, nonce, { authTagLength: tagBytes });
      decipher.setAuthTag(record.subarray(-tagBytes));
      decipher.setAAD(record.subarray(0, HEADER_SIZE_BYTES), { plaintextLength: text.length });
      return Buffer.concat([decipher.update(text), decipher.final()]);
    } catch {
      return undefined;
    }
  }
}

/** HKDF-Expand-Label without a context (RFC 8446, 7.1), for no more than one block. */
export function expandLabel(hash: string, secret: Buffer, name: string, sizeBytes: number): Buffer {
  const label = Buffer.from(`tls13 ${name}`);
  const info = Buffer.concat([Uint8Array.of(0, sizeBytes, label.length), label, Uint8Array.of(0, 1)]);
  return createHmac(hash, secret).update(info).digest().subarray(0, sizeBytes);
}

function hasCostlyCurve(messages: Buffer): boolean {
  for (let at = messages.indexOf(EC_KEY); at >= 0; at = messages.indexOf(EC_KEY, at + 1)) {
    const named = messages.subarray(at + EC_KEY.length);
    // The rest of the name may be still to come.
    const isUsual = (curve: Buffer) =>
      curve.subarray(0, named.length).equals(named.subarray(0, curve.length));
    if (!USUAL_CURVES.some(isUsual)) return true;
  }
  return FIELD_TYPES.some((type) => messages.includes(type));
}
