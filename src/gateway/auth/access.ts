/** Who makes a call, and what they may do. Nothing is asked, and nothing costs, while the cluster has no users. */
import type { Call } from "../../grpc/server/method.ts";
import { GrpcCode } from "../../grpc/status.ts";
import { type Caller, NOBODY, ROOT } from "../../store/auth-book.ts";
import { ROLES_SIZE_MAX_BYTES } from "../../store/auth-checks.ts";
import { type Operation, StoreError, StoreErrorCode } from "../../store/types.ts";
import { OWN_PREFIX } from "../../store/write-rules.ts";
import type { Backend } from "../backend.ts";
import { INVALID_TOKEN, StatusError } from "../errors.ts";
import { nameOf, type TokenKind } from "./tokens.ts";

/** Root at any revision of users: who changes them in every batch would else have all that an operator asks for refused as old. */
const OPERATOR: Caller = { name: ROOT, authRevision: Number.MAX_SAFE_INTEGER };

/** A token may become good: this master may be behind the one that gave it. */
const REFUSED_MS = 1_000;
/** Errors are made once: one frame can ask for thousands of watches, and a stack trace takes longer than all else of a refusal. */
const BAD_TOKEN = new StatusError(INVALID_TOKEN);
/** It ends a stream, which etcd's client opens again. */
const BEHIND = new StatusError({
  code: GrpcCode.unavailable,
  message: "kmmr: this master has yet to learn of a change of users: try again",
});
const REFUSALS = new Map(Object.values(StoreErrorCode).map((code) => [code, new StoreError(code)]));

export class Access {
  readonly #backend: Backend;
  /** Until when a call's token is not looked at again: one frame of a stream can ask thousands of times, and a check takes milliseconds. */
  readonly #refusedUntilMs = new WeakMap<Call, number>();
  readonly tokens: TokenKind;
  /** Whose roles were weighed last, and when: a list of leases asks for each lease. */
  #weighed = { ...NOBODY, isTooLarge: false };

  constructor(backend: Backend, tokens: TokenKind) {
    this.#backend = backend;
    this.tokens = tokens;
  }

  /**
   * Who calls: by the token or, without one, by the certificate. An operator is root: so nobody can shut the operators out.
   * Throws StatusError for a token that is not good.
   */
  callerOf(call: Call): Caller {
    const { token, client } = call;
    const { auth } = this.#backend.store;
    if (token !== undefined) {
      const untilMs = this.#refusedUntilMs.get(call);
      if (untilMs !== undefined && performance.now() < untilMs) throw BAD_TOKEN;
      const caller = this.tokens.callerOf(token, auth);
      if (caller !== undefined) return caller;
      this.#refusedUntilMs.set(call, performance.now() + REFUSED_MS);
      throw BAD_TOKEN;
    }
    const { commonName, isOperator } = client;
    if (commonName === undefined) return NOBODY;
    return isOperator ? OPERATOR : { name: nameOf(commonName), authRevision: auth.revision };
  }

  /** The operation with who asks for it, where that matters. Throws as `callerOf`. */
  asked(call: Call, operation: Operation): Operation {
    const { auth, hasAuth } = this.#backend.store;
    if (auth.isEnabled) return { type: "asUser", caller: this.callerOf(call), operation };
    // A hostile party may switch users on before a vote is executed.
    const isVote = operation.type === "put" && operation.put.key.startsWith(OWN_PREFIX);
    return isVote && hasAuth && call.client.isOperator
      ? { type: "asUser", caller: OPERATOR, operation }
      : operation;
  }

  /** Whether the caller may read the range. Throws StatusError or StoreError, as the others below. */
  toRead(call: Call, { key, rangeEnd }: { readonly key: string; readonly rangeEnd: string }): void {
    const { auth } = this.#backend.store;
    if (auth.isEnabled) this.#read(this.callerOf(call), key, rangeEnd);
  }

  /** The same for a watch, which no fence comes before and which lasts. Throws BEHIND where this master cannot tell yet. */
  toWatch(call: Call, range: { readonly key: string; readonly rangeEnd: string }): void {
    try {
      this.toRead(call, range);
    } catch (error) {
      throw this.#isBehind(call) ? BEHIND : error;
    }
    if (this.#isBehind(call)) throw BEHIND;
  }

  #isBehind({ token }: Call): boolean {
    return token !== undefined && this.tokens.isAhead?.(token, this.#backend.store.auth) === true;
  }

  /** Who has too many permissions for a transaction has too many for a read: they are worked out in one step. */
  #read(caller: Caller, key: string, rangeEnd: string): void {
    const { auth } = this.#backend.store;
    if (auth.sizeBytes > ROLES_SIZE_MAX_BYTES) {
      const { name } = caller;
      if (name !== this.#weighed.name || auth.revision !== this.#weighed.authRevision) {
        const isTooLarge =
          auth.rolesSizeBytes(name) > ROLES_SIZE_MAX_BYTES && auth.mayAdminister(caller) !== undefined;
        this.#weighed = { name, authRevision: auth.revision, isTooLarge };
      }
      if (this.#weighed.isTooLarge) refuse(StoreErrorCode.requestTooLarge);
    }
    refuse(auth.mayRead(caller, key, rangeEnd));
  }

  /** Whether they may have all of an operation that is not ordered: one that only reads. */
  toDo(call: Call, operation: Operation): void {
    const { store } = this.#backend;
    if (store.auth.isEnabled) refuse(store.refusalOf(this.asked(call, operation)));
  }

  /** Whether they have the role root. */
  toAdminister(call: Call): void {
    const { auth } = this.#backend.store;
    if (auth.isEnabled) refuse(auth.mayAdminister(this.callerOf(call)));
  }

  /** Whether they are somebody. */
  toAsk(call: Call): void {
    if (this.#backend.store.auth.isEnabled && this.callerOf(call) === NOBODY)
      refuse(StoreErrorCode.userEmpty);
  }

  /** Whether they may see these keys of leases; root may see all. */
  toReadKeys(call: Call, keys: Iterable<string>): void {
    const { auth } = this.#backend.store;
    if (!auth.isEnabled) return;
    const caller = this.callerOf(call);
    if (auth.mayAdminister(caller) === undefined) return;
    for (const key of keys) this.#read(caller, key, "");
  }
}

function refuse(refusal: StoreErrorCode | undefined): void {
  if (refusal !== undefined) throw REFUSALS.get(refusal);
}
