/**
 * Leases by agreed time: which exist, when each is due, and which keys hang on it. Each owner's next due one is on top
 * of a heap ordered by (expiry, id), so that every replica expires the same leases in the same order.
 */

import { assert } from "../base/assert.ts";
import { equalBytes } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { LEASE_KEYS_MAX, LEASE_KEYS_SIZE_MAX_BYTES, LEASE_SHORT_KEY_SIZE_MAX_BYTES } from "../base/limits.ts";
import { FullSpans } from "./full-spans.ts";
import { LargeMap } from "./large-map.ts";
import { LeaseKeys } from "./lease-keys.ts";
import { mergeRuns } from "./merge-runs.ts";
import { recordSizeBytes } from "./record.ts";

/** Leases put in order in one go, which takes about a millisecond. */
const LEASES_AT_ONCE = 2048;

const scratch = new Writer(32);
const NO_VALUE = new Uint8Array(0);

export interface Lease {
  readonly id: bigint;
  /** Number of its row. */
  readonly row: number;
  /** Number of the member whose bundle granted it. */
  readonly owner: number;
  readonly ttlSeconds: number;
  expiresAtMs: number;
  /** Whether an outage put its expiry off since it was last renewed (Store.beginBatch). */
  extended: boolean;
  /** When this master sent the last renewal of its own clients that is executed (Store.renewal). No part of the state. */
  sentAtMs: number;
  readonly keys: LeaseKeys;
  /** Size of the records that their deletions will write. */
  keysSizeBytes: number;
  /** Where it stands in its owner's heap. */
  heapIndex: number;
}

export type LeaseFields = Omit<Lease, "sentAtMs" | "keys" | "keysSizeBytes" | "heapIndex">;

export class LeaseBook {
  readonly #leases = new LargeMap<string, Lease>();
  readonly #spans = new FullSpans((id) => this.get(id) !== undefined);
  /** By owner; none is empty. */
  readonly #heaps = new Map<number, Lease[]>();
  /** Keys that name a lease which is not there, as only those of an etcd can. None is empty, and no client can add one. */
  readonly #strays = new Map<string, Pick<Lease, "id" | "keys">>();

  get count(): number {
    return this.#leases.size;
  }

  /** How many there are of the member that leases name by this number. */
  countOf(owner: number): number {
    return this.#heaps.get(owner)?.length ?? 0;
  }

  get(id: bigint): Lease | undefined {
    return this.#leases.get(nameOf(id));
  }

  /** So many ids right behind this one are taken, at least. */
  takenBehind(id: bigint): number {
    return this.#spans.countBehind(id);
  }

  /** The lease that is due first, or undefined when there is none. */
  first(): Lease | undefined {
    let first: Lease | undefined;
    for (const heap of this.#heaps.values())
      if (first === undefined || isDueBefore(heap[0]!, first)) first = heap[0];
    return first;
  }

  /** The same of one owner's. */
  firstOf(owner: number): Lease | undefined {
    return this.#heaps.get(owner)?.[0];
  }

  /** Those that have any, the lowest first. */
  owners(): number[] {
    return [...this.#heaps.keys()].sort((a, b) => a - b);
  }

  #all(): Lease[] {
    return ([] as Lease[]).concat(...this.owners().map((owner) => this.#heaps.get(owner)!));
  }

  /**
   * All leases as of now, the next to expire first; of those due together the lowest id. In parts, for there may be
   * millions; those renewed meanwhile may stand elsewhere.
   */
  byExpiry(): Generator<void, Lease[], void> {
    return this.#inOrder((a, b) => (isDueBefore(a, b) ? -1 : 1));
  }

  /** The same by their ids as bytes, so that negative ones come last. */
  byId(): Generator<void, Lease[], void> {
    const bytesOf = ({ id }: Lease) => BigInt.asUintN(64, id);
    return this.#inOrder((a, b) => (bytesOf(a) < bytesOf(b) ? -1 : 1));
  }

  *#inOrder(order: (a: Lease, b: Lease) => number): Generator<void, Lease[], void> {
    const all = this.#all();
    const runs: Lease[][] = [];
    for (let at = 0; at < all.length; at += LEASES_AT_ONCE) {
      runs.push(all.slice(at, at + LEASES_AT_ONCE).sort(order));
      yield;
    }
    return yield* mergeRuns(runs, Number.POSITIVE_INFINITY, order, LEASES_AT_ONCE);
  }

  add({ id, row, owner, ttlSeconds, expiresAtMs, extended }: LeaseFields): Lease {
    assert(this.get(id) === undefined, "a lease is added once");
    const heap = this.#heaps.get(owner) ?? [];
    // No spread: V8 would keep those fields in an array of their own, which takes more memory.
    const lease: Lease = {
      id,
      row,
      owner,
      ttlSeconds,
      expiresAtMs,
      extended,
      sentAtMs: Number.NEGATIVE_INFINITY,
      keys: new LeaseKeys(),
      keysSizeBytes: 0,
      heapIndex: heap.length,
    };
    this.#leases.add(nameOf(id), lease);
    this.#spans.add(id);
    if (heap.push(lease) === 1) this.#heaps.set(owner, heap);
    rise(heap, lease);
    return lease;
  }

  renew(lease: Lease, expiresAtMs: number, extended = false): void {
    lease.expiresAtMs = expiresAtMs;
    lease.extended = extended;
    const heap = this.#heaps.get(lease.owner)!;
    sink(heap, lease);
    rise(heap, lease);
  }

  /** Puts off the end of all by the same time; gives them. */
  postpone(byMs: number): readonly Lease[] {
    const all = this.#all();
    for (const lease of all) lease.expiresAtMs += byMs;
    return all;
  }

  remove(lease: Lease): void {
    this.#leases.delete(nameOf(lease.id));
    this.#spans.remove(lease.id);
    const heap = this.#heaps.get(lease.owner);
    assert(heap !== undefined, "a lease in the book is in a heap");
    const last = heap.pop()!;
    if (heap.length === 0) this.#heaps.delete(lease.owner);
    if (last === lease) return;
    place(heap, last, lease.heapIndex);
    sink(heap, last);
    rise(heap, last);
  }

  attach(id: bigint, key: string): void {
    const lease = this.get(id);
    if (lease === undefined) {
      const strays = this.#strays.get(nameOf(id)) ?? { id, keys: new LeaseKeys() };
      strays.keys.add(key);
      this.#strays.set(nameOf(id), strays);
      return;
    }
    if (lease.keys.has(key)) return;
    this.#forgetStray(id, key);
    lease.keys.add(key);
    lease.keysSizeBytes += recordSizeBytes(key, NO_VALUE);
  }

  detach(id: bigint, key: string): void {
    const lease = this.get(id);
    if (lease?.keys.delete(key)) lease.keysSizeBytes -= recordSizeBytes(key, NO_VALUE);
    else this.#forgetStray(id, key);
  }

  #forgetStray(id: bigint, key: string): void {
    if (this.#strays.size === 0) return;
    const keys = this.#strays.get(nameOf(id))?.keys;
    if (keys?.delete(key) && keys.size === 0) this.#strays.delete(nameOf(id));
  }

  /**
   * Whether keys name this lease, though it was gone in the etcd that they came from. No client gets such an id, under any rules of
   * execution: a master that restarts would give those keys to the new lease, and the others would not.
   */
  hasStrays(id: bigint): boolean {
    return this.#strays.has(nameOf(id));
  }

  /** All such ids, in no order that anything may depend on. */
  idsWithStrays(): bigint[] {
    return Array.from(this.#strays.values(), ({ id }) => id);
  }

  clear(): void {
    this.#leases.clear();
    this.#spans.clear();
    this.#heaps.clear();
    this.#strays.clear();
  }
}

function place(heap: Lease[], lease: Lease, index: number): void {
  heap[index] = lease;
  lease.heapIndex = index;
}

function rise(heap: Lease[], lease: Lease): void {
  let index = lease.heapIndex;
  while (index > 0) {
    const parentIndex = (index - 1) >>> 1;
    const parent = heap[parentIndex]!;
    if (!isDueBefore(lease, parent)) break;
    place(heap, parent, index);
    index = parentIndex;
  }
  place(heap, lease, index);
}

function sink(heap: Lease[], lease: Lease): void {
  let index = lease.heapIndex;
  for (;;) {
    let childIndex = index * 2 + 1;
    const left = heap[childIndex];
    if (left === undefined) break;
    const right = heap[childIndex + 1];
    let child = left;
    if (right !== undefined && isDueBefore(right, left)) {
      child = right;
      childIndex++;
    }
    if (!isDueBefore(child, lease)) break;
    place(heap, child, index);
    index = childIndex;
  }
  place(heap, lease, index);
}

/**
 * How maps know a lease. Clients choose the ids, and V8 hashes a bigint in a way that everybody can compute: there could be
 * a hundred thousand with the same hash. Strings are hashed with a secret of the process; those of digits alone not by every Node.
 */
function nameOf(id: bigint): string {
  return `L${id.toString(32)}`;
}

function isDueBefore(a: Lease, b: Lease): boolean {
  return a.expiresAtMs !== b.expiresAtMs ? a.expiresAtMs < b.expiresAtMs : a.id < b.id;
}

/** The first rules of execution by which long keys leave room on a lease for short ones. */
export const LEASE_RESERVE_RULES = 20;

/** Whether this key may be attached. */
export function hasRoomFor({ keys, keysSizeBytes }: Lease, key: string, executionRules: number): boolean {
  const isLong = key.length > LEASE_SHORT_KEY_SIZE_MAX_BYTES && executionRules >= LEASE_RESERVE_RULES;
  const roomBytes = isLong ? LEASE_KEYS_SIZE_MAX_BYTES / 2 : LEASE_KEYS_SIZE_MAX_BYTES;
  return keys.has(key) || (keys.size < LEASE_KEYS_MAX && keysSizeBytes < roomBytes);
}

/** The lease as it stands in its row. */
export function encodeLease(lease: Omit<LeaseFields, "row">): Uint8Array {
  const { id, owner, ttlSeconds, expiresAtMs, extended } = lease;
  return scratch.i64(id).u32(owner).u53(ttlSeconds).u53(expiresAtMs).boolean(extended).finish();
}

/** Whether the book has the lease of a row as it stands there. */
export function fitsLease(book: LeaseBook, row: number, value: Uint8Array): boolean {
  const lease = value.length < 8 ? undefined : book.get(new Reader(value).i64());
  return lease !== undefined && lease.row === row && equalBytes(encodeLease(lease), value);
}

/** Adds the lease of a row to the book. Throws DecodeError. */
export function readLease(book: LeaseBook, row: number, value: Uint8Array): void {
  const reader = new Reader(value);
  const id = reader.i64();
  const owner = reader.u32();
  const [ttlSeconds, expiresAtMs, extended] = [reader.u53(), reader.u53(), reader.boolean()];
  reader.end();
  if (book.get(id) !== undefined) throw new DecodeError("a lease has two rows");
  book.add({ id, row, owner, ttlSeconds, expiresAtMs, extended });
}
