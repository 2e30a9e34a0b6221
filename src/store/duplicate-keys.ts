/**
 * Finds keys that a transaction changes twice, by etcd's rules and in its order of checks, with what it leaves
 * through: a put in a nested transaction is held against the deletes of its own level and of the nested
 * transactions before it, not of those behind; and a delete range that ends in "\0" (all keys from there on) is
 * taken for an empty one. Both keep our answers equal to etcd's; execution is well defined for them.
 *
 * etcd holds every put against every delete. Here the puts' keys are numbered in order, and a binary indexed tree
 * over the numbers tells how many changes cover one: n log² n steps for n operations.
 */
import type { DeleteRangeRequest, RequestOp, TxnRequest } from "./types.ts";

type Ops = readonly RequestOp[];

/** Whether the operations of one branch, those of nested transactions too, change a key twice. */
export function hasDuplicateKeys(ops: Ops): boolean {
  // One operation, as most branches have, can not touch a key twice unless it is a transaction.
  if (ops.length === 0 || (ops.length === 1 && ops[0]!.type !== "txn")) return false;
  const keys: string[] = [];
  const deletes = collectPuts(ops, keys);
  const distinct = keys.sort().filter((key, at) => key !== keys[at - 1]);
  if (keys.length === 0 || (deletes === 0 && distinct.length === keys.length)) return false;
  return !new ChangedKeys(distinct).add(ops);
}

/** Returns how many deletes there are beside them. Nesting is bounded (TXN_OPS_MAX), so recursion is, too. */
function collectPuts(ops: Ops, keys: string[]): number {
  let deletes = 0;
  for (const op of ops) {
    if (op.type === "put") keys.push(op.put.key);
    else if (op.type === "deleteRange") deletes++;
    else if (op.type === "txn")
      deletes += collectPuts(op.txn.success, keys) + collectPuts(op.txn.failure, keys);
  }
  return deletes;
}

class ChangedKeys {
  /** Keys of all puts, ascending, each once. */
  readonly #keys: readonly string[];
  /** Binary indexed tree of differences: the sum up to a key's number is how many changes cover it. */
  readonly #sums: Int32Array;

  constructor(keys: readonly string[]) {
    this.#keys = keys;
    this.#sums = new Int32Array(this.#keys.length + 2);
  }

  /** Adds what these operations change; false when one of them puts what was changed before it. */
  add(ops: Ops): boolean {
    for (const op of ops) if (op.type === "deleteRange") this.#count(op.deleteRange, 1);
    for (const op of ops) if (op.type === "txn" && !this.#addTxn(op.txn)) return false;
    for (const op of ops) {
      if (op.type !== "put") continue;
      const at = this.#firstFrom(op.put.key);
      if (this.#isChanged(at)) return false;
      this.#cover(at, at + 1, 1);
    }
    return true;
  }

  /**
   * The branches exclude each other: neither sees what the other changes. The smaller one is the one that is taken
   * out and put back, so that this happens to an operation log n times at most, however deep it lies.
   */
  #addTxn({ success, failure }: TxnRequest): boolean {
    const isSmaller = countOps(success) < countOps(failure);
    const [smaller, larger] = isSmaller ? [success, failure] : [failure, success];
    if (!this.add(smaller)) return false;
    this.#countAll(smaller, -1);
    if (!this.add(larger)) return false;
    this.#countAll(smaller, 1);
    return true;
  }

  #countAll(ops: Ops, difference: number): void {
    for (const op of ops) {
      if (op.type === "deleteRange") this.#count(op.deleteRange, difference);
      else if (op.type === "txn") {
        this.#countAll(op.txn.success, difference);
        this.#countAll(op.txn.failure, difference);
      } else if (op.type === "put") {
        const at = this.#firstFrom(op.put.key);
        this.#cover(at, at + 1, difference);
      }
    }
  }

  #count({ key, rangeEnd }: DeleteRangeRequest, difference: number): void {
    const from = this.#firstFrom(key);
    const to = rangeEnd === "" ? from + (this.#keys[from] === key ? 1 : 0) : this.#firstFrom(rangeEnd);
    if (from < to) this.#cover(from, to, difference);
  }

  /** Number of the first key that is not below this one. */
  #firstFrom(key: string): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #cover(from: number, to: number, difference: number): void {
    const sums = this.#sums;
    for (let i = from + 1; i < sums.length; i += i & -i) sums[i]! += difference;
    for (let i = to + 1; i < sums.length; i += i & -i) sums[i]! -= difference;
  }

  #isChanged(at: number): boolean {
    let count = 0;
    for (let i = at + 1; i > 0; i -= i & -i) count += this.#sums[i]!;
    return count > 0;
  }
}

/** Operations of a branch with those nested in it. */
function countOps(ops: Ops): number {
  let count = ops.length;
  for (const op of ops) if (op.type === "txn") count += countOps(op.txn.success) + countOps(op.txn.failure);
  return count;
}
