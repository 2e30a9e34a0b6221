/**
 * What a client shows after it has given its password once. The master that checked the password signs the token, and all
 * others take its word: nothing of it is in the state, and it is good at every master at once. Under rules only at those of its party.
 *
 * As etcd's simple tokens it is good for a while, and where it is used for as long again each time. The master that checks it
 * says how long. The token only says when it was made: so no master's setting holds at another one. A liar can date one ahead,
 * and wins nothing by it: it can sign new ones while it is trusted, and all of them end when it is not.
 */

import { DecodeError, Reader, Writer } from "../../base/codec.ts";
import { SIGNATURE_SIZE_BYTES } from "../../base/crypto.ts";
import type { AuthBook, Caller } from "../../store/auth-book.ts";
import type { Backend } from "../backend.ts";
import { DEFAULT_LIMITS } from "../limits.ts";

/** What the statement of a token begins with. */
export const TOKEN_DOMAIN = "kmmr/token/1";
/** Longer than any: the name of a user has a bound. */
const LENGTH_MAX = 2048;
/** Tokens that are known to be good; beyond, the users with most lose their older half. One that is forgotten is good only while it is young. */
const KNOWN_MAX = 65_536;
const KEPT_PART = 3 / 4;

/** How users show that they have given their password. */
export interface TokenKind {
  /** A token for a user whose password was checked at this auth revision. Throws StatusError. */
  issue(user: Caller): string;
  /** Who shows it; undefined when it is none, or not good any more. */
  callerOf(token: string, auth: AuthBook): Caller | undefined;
  /** Whether one that was just shown is known to be of this cluster, and of users that this master has yet to come to. */
  isAhead?(token: string, auth: AuthBook): boolean;
}

interface KnownToken extends Caller {
  /** The master that checked the password. */
  readonly issuer: bigint;
  usedAtMs: number;
}

export class SimpleTokens implements TokenKind {
  readonly #backend: Backend;
  readonly #lifeMs: number;
  readonly #known = new Map<string, KnownToken>();
  #sweepAtCount = 1024;

  constructor(backend: Backend, lifeMs: number = DEFAULT_LIMITS.tokenLifeMs) {
    this.#lifeMs = lifeMs;
    this.#backend = backend;
  }

  issue({ name, authRevision }: Caller): string {
    const { memberId, signatures } = this.#backend;
    const nowMs = Math.floor(this.#backend.nowMs());
    const writer = new Writer(128).i64(memberId).u53(nowMs).u53(authRevision).byteString(name);
    const content = writer.finish();
    const signature = signatures.sign(this.#statement(content));
    return Buffer.concat([signature, content]).toString("base64url");
  }

  #statement(content: Uint8Array): Uint8Array {
    return new Writer(256).byteString(TOKEN_DOMAIN).i64(this.#backend.clusterId).raw(content).finish();
  }

  callerOf(token: string, auth: AuthBook): Caller | undefined {
    const now = this.#backend.nowMs();
    const known = this.#known.get(token) ?? this.#learn(token, now, auth);
    if (known === undefined) return undefined;
    // Whoever used one often enough would else stay root after the master that lied for them is gone.
    const isAlive = now - known.usedAtMs < this.#lifeMs && this.#backend.signatures.isTrusted(known.issuer);
    const isTaken = isAlive && !this.#isForeign(known.issuer);
    if (!isTaken || !auth.isCurrent(known.name, known.authRevision)) {
      if (!isTaken || known.authRevision <= auth.revision) this.#known.delete(token);
      return undefined;
    }
    known.usedAtMs = now;
    return { name: known.name, authRevision: auth.revision };
  }

  isAhead(token: string, auth: AuthBook): boolean {
    return (this.#known.get(token)?.authRevision ?? 0) > auth.revision;
  }

  /** Whether rules are in force and that master is another party's: whom it calls root would write, and vote, as this one. */
  #isForeign(issuer: bigint): boolean {
    const { memberId, store } = this.#backend;
    const { rules, parties } = store.permits;
    if (rules === undefined || issuer === memberId) return false;
    const party = parties.masters.get(issuer)?.party;
    return party === undefined || party !== parties.masters.get(memberId)?.party;
  }

  #learn(token: string, now: number, auth: AuthBook): KnownToken | undefined {
    if (token.length > LENGTH_MAX) return undefined;
    const bytes = Buffer.from(token, "base64url");
    // Else one token has thousands of spellings, each of which is kept, and with it the header that it was cut from.
    const spelled = bytes.toString("base64url");
    const known = spelled === token ? this.#read(bytes, now) : undefined;
    if (known === undefined) return undefined;
    if (this.#known.size >= this.#sweepAtCount) this.#sweep(now, auth);
    this.#known.set(spelled, known);
    return known;
  }

  #read(bytes: Buffer, now: number): KnownToken | undefined {
    const signature = bytes.subarray(0, SIGNATURE_SIZE_BYTES);
    const content = bytes.subarray(SIGNATURE_SIZE_BYTES);
    try {
      const reader = new Reader(content);
      const issuer = BigInt.asUintN(64, reader.i64());
      const usedAtMs = reader.u53();
      const token = { authRevision: reader.u53(), name: reader.byteString(), usedAtMs, issuer };
      reader.end();
      // To check a signature takes longer than anything else here.
      if (now - usedAtMs >= this.#lifeMs) return undefined;
      const isSigned = this.#backend.signatures.isSigned(issuer, this.#statement(content), signature);
      return isSigned ? token : undefined;
    } catch (error) {
      if (error instanceof DecodeError) return undefined;
      throw error;
    }
  }

  #sweep(now: number, auth: AuthBook): void {
    for (const [token, { usedAtMs }] of this.#known) {
      if (now - usedAtMs >= this.#lifeMs) this.#known.delete(token);
    }
    if (this.#known.size > KNOWN_MAX * KEPT_PART) this.#makeRoom(auth);
    this.#sweepAtCount = Math.min(Math.max(1024, 2 * this.#known.size), KNOWN_MAX);
  }

  /** A liar can sign for any name and revision: those go first. */
  #makeRoom(auth: AuthBook): void {
    const known = this.#known;
    for (const [token, { name, authRevision }] of known)
      if (!auth.isCurrent(name, authRevision)) known.delete(token);
    const byUser = Map.groupBy(known.keys(), (token) => known.get(token)!.name);
    for (const tokens of [...byUser.values()].sort((a, b) => b.length - a.length)) {
      if (known.size <= KNOWN_MAX * KEPT_PART) return;
      for (const token of tokens.slice(0, Math.ceil(tokens.length / 2))) known.delete(token);
    }
  }
}

/** A text as the byte string of its UTF-8, as the store has names. */
export function nameOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** The text of a name that the store has. */
export function textOf(name: string): string {
  return Buffer.from(name, "latin1").toString();
}
