/**
 * JSON Web Tokens as etcd makes and reads them with --auth-token=jwt: whoever has the key can make one, and a master with
 * the public key alone can only check them. Each is one signature of the method that the config names; what a token says
 * about methods is only compared with it.
 */
import {
  constants,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  timingSafeEqual,
  verify,
} from "node:crypto";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { AuthBook, Caller } from "../../store/auth-book.ts";
import { StatusError } from "../errors.ts";
import type { JwtMethod } from "./jwt-methods.ts";
import { nameOf, type TokenKind, textOf } from "./tokens.ts";

export interface JwtSettings {
  readonly method: JwtMethod;
  /** In PEM; for HS256 and its like the secret itself. Without it tokens are only checked. */
  readonly privateKey?: Buffer | undefined;
  readonly publicKey?: Buffer | undefined;
  readonly lifeSeconds: number;
}

const CURVES: Readonly<Record<string, string>> = {
  ES256: "prime256v1",
  ES384: "secp384r1",
  ES512: "secp521r1",
};
const KEY_TYPES: Readonly<Record<string, string>> = { RS: "rsa", PS: "rsa", ES: "ec", Ed: "ed25519" };
const LENGTH_MAX = 8192;
/** Tokens whose signature was checked already. */
const KNOWN_MAX = 4096;
/** etcd has no code for this one. */
const VERIFY_ONLY: GrpcStatus = {
  code: GrpcCode.unknown,
  message: "auth: token signing attempted with verify-only key",
};

interface Claims extends Caller {
  readonly endsAtSeconds: number;
}

interface Signing {
  readonly sign: ((text: string) => Buffer) | undefined;
  readonly verify: (text: string, signature: Buffer) => boolean;
}

export class JwtTokens implements TokenKind {
  readonly #settings: JwtSettings;
  readonly #signing: Signing;
  readonly #known = new Map<string, Claims>();

  /** Throws an Error that says what is wrong with the keys. */
  constructor(settings: JwtSettings) {
    this.#settings = settings;
    this.#signing = signingOf(settings);
  }

  issue({ name, authRevision }: Caller): string {
    const { method, lifeSeconds } = this.#settings;
    if (this.#signing.sign === undefined) throw new StatusError(VERIFY_ONLY);
    const exp = Math.floor(Date.now() / 1000) + lifeSeconds;
    const username = textOf(name);
    const text = `${encode({ alg: method, typ: "JWT" })}.${encode({ exp, revision: authRevision, username })}`;
    return `${text}.${this.#signing.sign(text).toString("base64url")}`;
  }

  callerOf(token: string, _auth: AuthBook): Caller | undefined {
    const claims = this.#known.get(token) ?? this.#learn(token);
    return claims !== undefined && Date.now() < claims.endsAtSeconds * 1000 ? claims : undefined;
  }

  #learn(token: string): Claims | undefined {
    const [head, body, signature, more] = token.length > LENGTH_MAX ? [] : token.split(".", 4);
    if (head === undefined || body === undefined || signature === undefined || more !== undefined)
      return undefined;
    if (decode(head)?.alg !== this.#settings.method) return undefined;
    const signed = Buffer.from(signature, "base64url");
    // Node skips what is no base64: a token would have endless spellings, each with a place among those that are known.
    if (signed.toString("base64url") !== signature) return undefined;
    if (!this.#signing.verify(`${head}.${body}`, signed)) return undefined;
    const { username, revision, exp = Number.POSITIVE_INFINITY, nbf = 0 } = decode(body) ?? {};
    if (typeof username !== "string" || typeof exp !== "number" || typeof nbf !== "number") return undefined;
    if (!Number.isSafeInteger(revision) || Date.now() < nbf * 1000) return undefined;
    const claims = { name: nameOf(username), authRevision: revision as number, endsAtSeconds: exp };
    const [first] = this.#known.keys();
    if (this.#known.size >= KNOWN_MAX) this.#known.delete(first!);
    this.#known.set(token, claims);
    return claims;
  }
}

function encode(part: object): string {
  return Buffer.from(JSON.stringify(part)).toString("base64url");
}

function decode(part: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const content: unknown = JSON.parse(Buffer.from(part, "base64url").toString());
    return typeof content === "object" && content !== null ? (content as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

function signingOf({ method, privateKey, publicKey }: JwtSettings): Signing {
  const hash = method === "EdDSA" ? null : `sha${method.slice(2)}`;
  if (method.startsWith("HS")) {
    if (privateKey === undefined || privateKey.length === 0) throw new Error(`${method} needs a private key`);
    const mac = (text: string) => createHmac(hash!, privateKey).update(text).digest();
    return {
      sign: mac,
      verify: (text, signature) => {
        const right = mac(text);
        return right.length === signature.length && timingSafeEqual(right, signature);
      },
    };
  }
  const own = privateKey && createPrivateKey(privateKey);
  const known = publicKey === undefined ? own && createPublicKey(own) : createPublicKey(publicKey);
  if (known === undefined) throw new Error(`${method} needs a private or a public key`);
  if (own !== undefined && !createPublicKey(own).equals(known))
    throw new Error("the keys are not of one pair");
  checkKind(method, known);
  const isPss = method.startsWith("PS");
  const how = {
    dsaEncoding: "ieee-p1363",
    ...(isPss && {
      padding: constants.RSA_PKCS1_PSS_PADDING,
      saltLength: constants.RSA_PSS_SALTLEN_DIGEST,
    }),
  } as const;
  return {
    sign: own && ((text) => sign(hash, Buffer.from(text), { key: own, ...how })),
    verify: (text, signature) => verify(hash, Buffer.from(text), { key: known, ...how }, signature),
  };
}

function checkKind(method: JwtMethod, key: KeyObject): void {
  const type = KEY_TYPES[method.slice(0, 2)];
  const curve = CURVES[method];
  const isRight =
    key.asymmetricKeyType === type && (curve === undefined || key.asymmetricKeyDetails?.namedCurve === curve);
  if (!isRight) throw new Error(`${method} needs a key of the kind ${curve ?? type}`);
}
