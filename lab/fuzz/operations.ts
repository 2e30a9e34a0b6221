/**
 * Any operation that decodes, and bytes that nearly do: what a faulty origin can put into a bundle, which no door has
 * checked. Quick, for millions of them.
 */
import { concatBytes } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import type { AuthChange } from "../../src/store/auth-change.ts";
import { encodeOperation } from "../../src/store/operation.ts";
import type {
  Compare,
  DeleteRangeRequest,
  Operation,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../src/store/types.ts";
import { CompareResult, CompareTarget } from "../../src/store/types.ts";

/** Where the fuzzer's many keys lie: ranges over them are near the bounds of one operation. */
export const CROWD = "k/";

const KEYS = ["a", "b", "ba", "c", "d", "\0", "\xff\xff", "", CROWD, "k/00", "k/7", "k0"];
const ENDS = ["", "", "", "", "\0", "b", "bz", "d", "a", "k/", "k/4", "k0", "\xff"];
const LEASES = [0n, 0n, 0n, 0n, 1n, 2n, 3n, -1n, 2n ** 63n - 1n, -(2n ** 63n)];
const NUMBERS = [0, 0, 0, 1, 2, 3, -1, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER, 2 ** 31, 2 ** 32];
const NAMES = ["root", "root", "root", "alice", "bob", ""];
const VALUES = ["", "", "v", "value", "v".repeat(300)].map((text) => new TextEncoder().encode(text));
/** Nesting that no check lets through begins at 129. */
const DEEP = [20, 127, 128, 129, 130];

export class Operations {
  readonly #prng: Prng;
  /** Revisions are drawn around this one. */
  revision = 1;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** The next operation's bytes, damaged or not. */
  next(): Uint8Array {
    const prng = this.#prng;
    const operation = this.#operation();
    const bytes = encodeOperation(prng.chance(0.5) ? operation : this.#asked(operation));
    if (prng.chance(0.7)) return bytes;
    return prng.chance(0.1) ? this.#joined(bytes) : this.#damaged(bytes);
  }

  #damaged(bytes: Uint8Array): Uint8Array {
    const prng = this.#prng;
    const damaged = bytes.slice(0, prng.chance(0.2) ? prng.below(bytes.length + 1) : bytes.length);
    for (let i = prng.below(4); i > 0 && damaged.length > 0; i--) {
      damaged[prng.below(damaged.length)] = prng.chance(0.3)
        ? prng.pick([0, 1, 127, 128, 255])
        : prng.below(256);
    }
    return damaged;
  }

  #joined(bytes: Uint8Array): Uint8Array {
    const other = encodeOperation(this.#operation());
    const at = this.#prng.below(bytes.length + 1);
    return concatBytes([bytes.subarray(0, at), other.subarray(Math.min(at, other.length))]);
  }

  #asked(operation: Operation): Operation {
    const prng = this.#prng;
    const caller = { name: prng.pick(NAMES), authRevision: prng.pick([0, 1, 9, 2 ** 40, 2 ** 40]) };
    return { type: "asUser", caller, operation };
  }

  #authChange(): AuthChange {
    const prng = this.#prng;
    const [name, role, passwordHash] = [prng.pick(NAMES), prng.pick(NAMES), prng.pick(VALUES)];
    const range = { key: prng.pick(KEYS), rangeEnd: prng.pick(ENDS) };
    return prng.pick<AuthChange>([
      { type: "enable" },
      { type: "disable" },
      { type: "disable" },
      { type: "addUser", name, hasPassword: prng.chance(0.5), passwordHash },
      { type: "changePassword", name, passwordHash },
      { type: "deleteUser", name },
      { type: "addRole", name },
      { type: "deleteRole", name },
      { type: "grantRole", name, role },
      { type: "grantRole", name: "root", role: "root" },
      { type: "revokeRole", name, role },
      { type: "grantPermission", name, permission: { type: prng.pick([0, 1, 2, 2]), ...range } },
      { type: "grantPermission", name, permission: { type: 2, key: "a", rangeEnd: "\0" } },
      { type: "revokePermission", name, ...range },
    ]);
  }

  #operation(): Operation {
    const prng = this.#prng;
    switch (prng.below(17)) {
      case 0:
      case 1:
      case 2:
      case 3:
      case 4:
        return { type: "put", put: this.#put() };
      case 5:
      case 6:
        return { type: "deleteRange", deleteRange: this.#deleteRange() };
      case 7:
        return { type: "compact", revision: this.#revision() };
      case 8:
      case 9:
        return {
          type: "leaseGrant",
          id: prng.pick(LEASES),
          ttlSeconds: prng.pick([...NUMBERS, 5, 9e9, 9e9 + 1]),
        };
      case 10:
        return { type: "leaseRevoke", id: prng.pick(LEASES) };
      case 11:
        return { type: "leaseKeepAlive", id: prng.pick(LEASES) };
      case 12:
        return { type: "noop" };
      case 13:
        return { type: "auth", change: this.#authChange() };
      default:
        if (prng.chance(0.01)) return { type: "txn", txn: this.#greedyTxn() };
        return { type: "txn", txn: prng.chance(0.01) ? this.#deepTxn() : this.#txn(4) };
    }
  }

  /** A revision near the present one, or any number. */
  #revision(): number {
    const prng = this.#prng;
    if (prng.chance(0.5)) return 0;
    return prng.chance(0.7) ? this.revision - 20 + prng.below(23) : prng.pick(NUMBERS);
  }

  #put(): PutRequest {
    const prng = this.#prng;
    return {
      key: prng.pick(KEYS),
      value: prng.pick(VALUES),
      lease: prng.pick(LEASES),
      prevKv: prng.chance(0.3),
      ignoreValue: prng.chance(0.1),
      ignoreLease: prng.chance(0.1),
    };
  }

  #deleteRange(): DeleteRangeRequest {
    const prng = this.#prng;
    // Seldom all of the many keys: they would be gone.
    const [key, rangeEnd] = [prng.pick(KEYS), prng.pick(ENDS)];
    const isWide = rangeEnd === "\0" || rangeEnd > CROWD;
    return { key, rangeEnd: isWide && !prng.chance(0.02) ? "" : rangeEnd, prevKv: prng.chance(0.3) };
  }

  #range(): RangeRequest {
    const prng = this.#prng;
    const filter = () => (prng.chance(0.9) ? 0 : this.#revision());
    return {
      key: prng.pick(KEYS),
      rangeEnd: prng.chance(0.9) ? "" : prng.pick(ENDS),
      limit: prng.pick(NUMBERS),
      revision: this.#revision(),
      sortOrder: prng.pick([0, 0, 1, 2]),
      sortTarget: prng.pick([0, 0, 1, 2, 3, 4]),
      serializable: prng.chance(0.5),
      keysOnly: prng.chance(0.2),
      countOnly: prng.chance(0.2),
      minModRevision: filter(),
      maxModRevision: filter(),
      minCreateRevision: filter(),
      maxCreateRevision: filter(),
    };
  }

  #compare(): Compare {
    const prng = this.#prng;
    return {
      result: prng.pick([0, 1, 2, 3]),
      target: prng.pick([0, 1, 2, 3, 4]),
      key: prng.pick(KEYS),
      rangeEnd: prng.chance(0.9) ? "" : prng.pick(ENDS),
      number: this.#revision(),
      lease: prng.pick(LEASES),
      value: prng.pick(VALUES),
    };
  }

  #txn(depthMax: number): TxnRequest {
    const prng = this.#prng;
    const list = <T>(one: () => T): T[] => {
      const count = prng.chance(0.01) ? prng.below(140) : prng.below(4);
      return Array.from({ length: count }, one);
    };
    const op = (): RequestOp => this.#requestOp(depthMax);
    return {
      compare: prng.chance(0.5) ? [] : list(() => this.#compare()),
      success: list(op),
      failure: prng.chance(0.5) ? [] : list(op),
    };
  }

  #requestOp(depthMax: number): RequestOp {
    const prng = this.#prng;
    const kind = prng.below(depthMax > 0 ? 8 : 6);
    if (kind < 3) return { type: "put", put: this.#put() };
    if (kind < 4) return { type: "deleteRange", deleteRange: this.#deleteRange() };
    if (kind < 6) return { type: "range", range: this.#range() };
    return { type: "txn", txn: this.#txn(depthMax - 1) };
  }

  /** Compares that hold for all of the many keys, so that none ends early: chance hardly makes them. */
  #greedyTxn(): TxnRequest {
    const all = { key: CROWD, rangeEnd: "k0", target: CompareTarget.version, result: CompareResult.greater };
    const compare = Array.from({ length: this.#prng.between(1, 8) }, () => ({
      ...this.#compare(),
      ...all,
      number: 0,
    }));
    return { compare, success: [], failure: [] };
  }

  #deepTxn(): TxnRequest {
    let txn = this.#txn(0);
    for (let depth = this.#prng.pick(DEEP); depth > 0; depth--) {
      txn = { compare: [], success: [{ type: "txn", txn }], failure: [] };
    }
    return txn;
  }
}
