/**
 * Whether whoever asks for an operation may have all of it done, as etcd checks it: also what is nested, what is only
 * compared, previous values, and the keys that hang on a lease. Every member checks the same, when it executes.
 */
import { OPERATION_RECORDS_MAX } from "../base/limits.ts";
import { type AuthBook, type Caller, NOBODY } from "./auth-book.ts";
import type { LeaseBook } from "./lease-book.ts";
import { type Operation, type PutRequest, type RequestOp, StoreErrorCode, type TxnRequest } from "./types.ts";
import type { WorkBudget } from "./work-budget.ts";

/** So many keys of a lease are looked up in the time in which a record is read. */
const KEYS_PER_RECORD = 16;
/**
 * Who has more permissions than this pays for what exceeds it with each request: what they may do is worked out anew after each
 * change of users, and a request of a few bytes could take all masters a second.
 */
const FREE_ROLES_SIZE_BYTES = 1024;
/** So much of them is worked out in the time in which a record is read. */
const ROLE_BYTES_PER_RECORD = 32;
/** With more, the check alone is more than an operation may cost. */
export const ROLES_SIZE_MAX_BYTES: number =
  FREE_ROLES_SIZE_BYTES + OPERATION_RECORDS_MAX * ROLE_BYTES_PER_RECORD;

/** The first rules of execution with a reserve for checks. */
export const CHECK_RESERVE_RULES = 15;

export interface AuthChecksParts {
  readonly auth: AuthBook;
  readonly leases: LeaseBook;
  readonly work: WorkBudget;
  /** Whether root pays nothing for its roles: who could give it enough of them would shut the operators out. */
  readonly isRootFree: boolean;
  /** Whether small checks are paid from `work.checks`. */
  readonly hasReserve: boolean;
}

/** Of one operation. */
export class AuthChecks {
  readonly #parts: AuthChecksParts;
  readonly #caller: Caller;
  readonly #isRoot: boolean;
  /** Leases whose keys were looked at: a transaction may name one many times. */
  readonly #checkedLeases = new Set<string>();

  constructor(parts: AuthChecksParts, caller: Caller) {
    this.#parts = parts;
    this.#caller = caller;
    this.#isRoot = parts.auth.mayAdminister(caller) === undefined;
  }

  /** Why the operation is refused, if it is. */
  static refusalOf(parts: AuthChecksParts, operation: Operation): StoreErrorCode | undefined {
    if (operation.type !== "asUser") return new AuthChecks(parts, NOBODY).#operation(operation);
    const { auth, work } = parts;
    const checks = new AuthChecks(parts, operation.caller);
    const rolesBytes = checks.#isRoot && parts.isRootFree ? 0 : auth.rolesSizeBytes(operation.caller.name);
    const records = Math.ceil(Math.max(rolesBytes - FREE_ROLES_SIZE_BYTES, 0) / ROLE_BYTES_PER_RECORD);
    const isReserved =
      parts.hasReserve &&
      records > 0 &&
      work.checks.takeForRoles(operation.caller.name, records, auth.revision);
    if (!isReserved && !work.take(records, 0)) return work.refusal;
    return checks.#operation(operation.operation);
  }

  #operation(operation: Operation): StoreErrorCode | undefined {
    const { auth } = this.#parts;
    const stranger = this.#caller.authRevision === 0 ? StoreErrorCode.userEmpty : undefined;
    switch (operation.type) {
      case "put":
        return this.#put(operation.put);
      case "deleteRange":
      case "txn":
        return this.#requestOp(operation);
      case "leaseGrant":
        return stranger;
      case "leaseRevoke":
      case "leaseKeepAlive":
        return stranger ?? this.#lease(operation.id);
      case "compact":
      case "auth":
        return auth.mayAdminister(this.#caller);
      case "noop":
        return undefined;
      case "asUser":
        return StoreErrorCode.malformed;
    }
  }

  /** Of a transaction that only reads, too. */
  txn({ compare, success, failure }: TxnRequest): StoreErrorCode | undefined {
    for (const { key, rangeEnd } of compare) {
      const refusal = this.#read(key, rangeEnd);
      if (refusal !== undefined) return refusal;
    }
    for (const ops of [success, failure]) {
      for (const op of ops) {
        const refusal = this.#requestOp(op);
        if (refusal !== undefined) return refusal;
      }
    }
    return undefined;
  }

  #requestOp(op: RequestOp): StoreErrorCode | undefined {
    switch (op.type) {
      case "range":
        return this.#read(op.range.key, op.range.rangeEnd);
      case "put":
        return this.#put(op.put);
      case "deleteRange": {
        const { key, rangeEnd, prevKv } = op.deleteRange;
        return this.#write(key, rangeEnd) ?? (prevKv ? this.#read(key, rangeEnd) : undefined);
      }
      case "txn":
        return this.txn(op.txn);
    }
  }

  #put({ key, lease, prevKv }: PutRequest): StoreErrorCode | undefined {
    return this.#write(key, "") ?? this.#lease(lease) ?? (prevKv ? this.#read(key, "") : undefined);
  }

  /** Who puts a key on a lease, or ends or renews it, decides about all its keys. */
  #lease(id: bigint): StoreErrorCode | undefined {
    const { leases, work, hasReserve } = this.#parts;
    const lease = leases.get(id);
    const name = String(id);
    if (lease === undefined || this.#isRoot || this.#checkedLeases.has(name)) return undefined;
    this.#checkedLeases.add(name);
    const records = Math.ceil(lease.keys.size / KEYS_PER_RECORD);
    // One record every request has by itself, and many such would use the reserve up.
    const isReserved = hasReserve && records > 1 && work.checks.take(this.#caller.name, records);
    if (!isReserved && !work.take(records, 0)) return work.refusal;
    for (const key of lease.keys) {
      const refusal = this.#write(key, "");
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #read(key: string, rangeEnd: string): StoreErrorCode | undefined {
    return this.#parts.auth.mayRead(this.#caller, key, rangeEnd);
  }

  #write(key: string, rangeEnd: string): StoreErrorCode | undefined {
    return this.#parts.auth.mayWrite(this.#caller, key, rangeEnd);
  }
}
