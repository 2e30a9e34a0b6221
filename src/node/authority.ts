/** The key of an authority of certificates (ECDSA, P-256): a plain file, one under a passphrase, or one that says how a token signs. */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hash,
  type KeyObject,
  sign,
  verify,
  X509Certificate,
} from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { KeyError } from "./crypto.ts";
import { isProtected, protectKey, unprotectKey } from "./protected-key.ts";
import { isTokenKey, readTokenFile, signByCommand } from "./token-key.ts";

const CURVE = "prime256v1";
/** r and s, 32 bytes each, as tokens give them. */
const RAW = { dsaEncoding: "ieee-p1363" } as const;
const TOKEN = z.strictObject({ publicKey: z.string(), signWith: z.string().min(1) });

export interface AuthorityKey {
  /** The text of its file. */
  readonly key: string;
  readonly publicKey: KeyObject;
  /** Throws KeyError. */
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  /** A key for one more authority that is kept as safely. A token gives the same one: authorities differ by their names, too. */
  readonly another: () => AuthorityKey;
}

export interface Authority extends AuthorityKey {
  /** PEM. */
  readonly cert: string;
}

/** Asked for the passphrase of a file that has one. */
export type AskPassphrase = (file: string) => string;

function fileKey(key: string, secret: KeyObject, passphrase: string | undefined): AuthorityKey {
  return {
    key,
    publicKey: createPublicKey(secret),
    sign: (bytes) => sign("sha256", bytes, { key: secret, ...RAW }),
    another: () => newAuthorityKey(passphrase),
  };
}

/** Makes a key for a file. */
export function newAuthorityKey(passphrase?: string): AuthorityKey {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: CURVE });
  const text =
    passphrase === undefined
      ? privateKey.export({ type: "pkcs8", format: "pem" }).toString()
      : protectKey(privateKey, passphrase);
  return fileKey(text, privateKey, passphrase);
}

/**
 * A key that stays in a token. Throws KeyError.
 * @param signWith a command that gets a SHA-256 and gives back 64 bytes, as token-key.ts says
 */
export function tokenAuthorityKey(publicPem: string, signWith: string): AuthorityKey {
  const publicKey = orKeyError("this is no public key in PEM", () => createPublicKey(publicPem));
  if (publicKey.asymmetricKeyDetails?.namedCurve !== CURVE)
    throw new KeyError(`this is no key on the curve ${CURVE}`);
  const token: AuthorityKey = {
    key: `${JSON.stringify({ publicKey: publicKey.export({ type: "spki", format: "pem" }), signWith })}\n`,
    publicKey,
    sign(bytes) {
      const signature = signByCommand(signWith, hash("sha256", bytes, "buffer"));
      if (verify("sha256", bytes, { key: publicKey, ...RAW }, signature)) return signature;
      throw new KeyError("the command that signs has signed with another key than the one that was named");
    },
    another: () => token,
  };
  return token;
}

function orKeyError<T>(problem: string, read: () => T): T {
  try {
    return read();
  } catch {
    throw new KeyError(problem);
  }
}

function parseKey(text: string, passphrase: string | undefined): AuthorityKey {
  if (passphrase !== undefined) return fileKey(text, unprotectKey(text, passphrase), passphrase);
  if (!isTokenKey(text)) return fileKey(text, createPrivateKey(text), undefined);
  const { publicKey, signWith } = TOKEN.parse(JSON.parse(text));
  return tokenAuthorityKey(publicKey, signWith);
}

function readKeyFile(file: string): string {
  const text = readFileSync(file, "utf8");
  try {
    return isTokenKey(text) ? readTokenFile(file) : text;
  } catch (error) {
    throw error instanceof KeyError ? new KeyError(`${file}: ${error.message}`) : error;
  }
}

/** Reads NAME.key and NAME.crt. Throws KeyError with the name of the file, or what the system says. */
export function readAuthority(folder: string, name: string, ask?: AskPassphrase): Authority {
  const [keyFile, certFile] = [join(folder, `${name}.key`), join(folder, `${name}.crt`)];
  const [text, cert] = [readKeyFile(keyFile), readFileSync(certFile, "utf8")];
  const passphrase = isProtected(text) ? (ask?.(keyFile) ?? "") : undefined;
  const problem =
    passphrase === undefined ? "this is no key" : "the passphrase is wrong, or the file is damaged";
  const key = orKeyError(`${keyFile}: ${problem}`, () => parseKey(text, passphrase));
  const { publicKey } = orKeyError(`${certFile}: this is no certificate`, () => new X509Certificate(cert));
  if (publicKey.equals(key.publicKey)) return { ...key, cert };
  throw new KeyError(`${keyFile}: this is not the key of the certificate`);
}
