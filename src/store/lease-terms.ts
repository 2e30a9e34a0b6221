/**
 * How long leases last: grants, renewals and ends, by agreed time alone. Which leases there are, and which keys hang on them,
 * lease-book.ts knows.
 */
import { assert } from "../base/assert.ts";
import type { Keyspace } from "./keyspace.ts";
import { encodeLease, type Lease, type LeaseBook } from "./lease-book.ts";
import { type Rows, RowTable } from "./rows.ts";
import { StoreErrorCode } from "./types.ts";

/** etcd's minimum at its default election timeout. */
export const LEASE_TTL_MIN_SECONDS = 2;
/** etcd's maximum. */
export const LEASE_TTL_MAX_SECONDS = 9_000_000_000;
/**
 * A lease ends so long after its time, as etcd looks for those that are due twice a second: a renewal is good for those
 * that come so soon after it, too (`freshTtlSeconds`).
 */
export const LEASE_GRACE_MS = 500;
/**
 * A lease that came due longer ago than this had no chance: a leader with one due proposes at once, and another one
 * leads within this time when it does not.
 */
const OVERDUE_MAX_MS = 1000;
/**
 * Leases that end in one batch, or keys of theirs, if the first does not have more: everybody's operations wait behind them,
 * and a client can have a million due at the same moment.
 */
const ENDED_PER_BATCH = 2048;
/** Under rules: those of one owner in a millisecond of agreed time. That is a twentieth of what all masters can do (work-budget.ts). */
const ENDED_PER_MS = 8;
/** For that, so many bytes of keys are as much work as one key more: long ones that begin alike are slow to compare. */
const KEY_WORTH_BYTES = 1024;

function weightOf({ keys, keysSizeBytes }: Lease): number {
  return Math.max(keys.size + Math.floor(keysSizeBytes / KEY_WORTH_BYTES), 1);
}

export class LeaseTerms {
  readonly #book: LeaseBook;
  readonly #space: Keyspace;
  readonly #rows: Rows;
  /** LEASE_GRACE_MS where all members know of it, else 0. Part of the replicated state, which the replica keeps. */
  graceMs: number = LEASE_GRACE_MS;

  constructor(book: LeaseBook, space: Keyspace, rows: Rows) {
    this.#book = book;
    this.#space = space;
    this.#rows = rows;
  }

  get #nowMs(): number {
    return this.#space.origin.timeMs;
  }

  /** In a state that was restored no time has passed until the first batch, which begins at this time. */
  start(timeMs: number): void {
    for (const lease of this.#book.postpone(timeMs)) this.#rows.put(lease.row, encodeLease(lease));
  }

  /**
   * Ends the leases that are due; the rest, due since the batch before, goes with the next ones.
   *
   * One that is long overdue was due while the cluster could not order anything, and its client could not renew it:
   * it gets its whole time again, as from a new leader of etcd. Only once until it is renewed, for a faulty leader
   * could hold the agreed time back, and then let it jump, again and again.
   *
   * @param beforeMs agreed time of the batch before
   */
  endDue(beforeMs: number): void {
    const { work, permits } = this.#space;
    if (!permits.isStricter || permits.rules === undefined) {
      this.#endSome(() => this.#book.first(), beforeMs);
      return;
    }
    if ((this.#book.first()?.expiresAtMs ?? Number.POSITIVE_INFINITY) + this.graceMs > this.#nowMs) return;
    // Under rules each owner has as much: a party could else keep another's dead lock alive behind leases of its own.
    for (const owner of this.#book.owners()) {
      // A share of the batch that no author has.
      work.setAuthor(-1 - owner);
      this.#endSome(() => this.#book.firstOf(owner), beforeMs);
    }
    work.setAuthor(0);
  }

  #endSome(first: () => Lease | undefined, beforeMs: number): void {
    const { work, permits } = this.#space;
    const pacedMax = permits.isPaced ? ENDED_PER_MS * (this.#nowMs - beforeMs) : ENDED_PER_BATCH;
    const endedMax = Math.min(pacedMax, ENDED_PER_BATCH);
    let ended = 0;
    for (let isFirst = true; ; isFirst = false) {
      const lease = first();
      if (lease === undefined) return;
      const endsAtMs = this.#endOf(lease, beforeMs);
      if (endsAtMs > this.#nowMs) return;
      const records = Math.max(lease.keys.size, 1);
      const fits = work.take(records, 0, lease.keysSizeBytes);
      if (!fits && !isFirst) return;
      const hadNoChance =
        lease.expiresAtMs + this.graceMs > beforeMs && this.#nowMs - endsAtMs > OVERDUE_MAX_MS;
      if (hadNoChance && !lease.extended) {
        this.#renew(lease, true);
        continue;
      }
      const weight = permits.isPaced ? weightOf(lease) : records;
      if (ended > 0 && ended + weight > endedMax) return;
      ended += weight;
      this.#remove(lease);
    }
  }

  /**
   * When a lease ends in a batch behind that of `beforeMs`. A large one ends as a whole, so under rules it waits for the next multiple of the
   * time that its keys are worth, rounded up to a power of two: of each size one ends in that time, and nothing has to be remembered for that.
   * Who chooses the sizes for it gets some five times the pace.
   */
  #endOf(lease: Lease, beforeMs: number): number {
    const dueAtMs = lease.expiresAtMs + this.graceMs;
    const weight = weightOf(lease);
    if (weight <= ENDED_PER_MS || !this.#space.permits.isPaced) return dueAtMs;
    let stepMs = 2;
    while (stepMs * ENDED_PER_MS < weight) stepMs *= 2;
    return Math.ceil(Math.max(dueAtMs, beforeMs + 1) / stepMs) * stepMs;
  }

  /** Agreed time at which the next lease ends, or undefined. */
  nextEndMs(): number | undefined {
    const first = this.#book.first();
    if (first === undefined) return undefined;
    const endsAtMs = this.#endOf(first, this.#nowMs);
    if (endsAtMs === first.expiresAtMs + this.graceMs) return endsAtMs;
    // It waits, and those of other owners do not.
    return this.#book
      .owners()
      .reduce((ms, owner) => Math.min(ms, this.#endOf(this.#book.firstOf(owner)!, this.#nowMs)), endsAtMs);
  }

  /**
   * When the next lease has had its time and its grace begins; undefined where there is none. A value is asked for then, too: in an
   * outage that one stays undecided, and the next finds the lease overdue. The value that ends it would be decided with its old time.
   */
  nextGraceMs(): number | undefined {
    const expiresAtMs = this.#book.first()?.expiresAtMs;
    // A large one may wait for seconds, and hides those behind it.
    return expiresAtMs === undefined || expiresAtMs > this.#nowMs ? expiresAtMs : this.#nowMs + this.graceMs;
  }

  /** @param wanted 0 for any that is free */
  grant(wanted: bigint, ttlSeconds: number, hasRoom: boolean): Lease | StoreErrorCode {
    if (ttlSeconds > LEASE_TTL_MAX_SECONDS) return StoreErrorCode.leaseTtlTooLarge;
    if (this.#book.get(wanted) !== undefined) return StoreErrorCode.leaseExists;
    if (!hasRoom) return StoreErrorCode.noSpace;
    const ttl = Math.max(ttlSeconds, LEASE_TTL_MIN_SECONDS);
    const id = wanted === 0n ? this.#freeId() : wanted;
    const lease = this.#book.add({
      id,
      row: this.#rows.nextNumber(RowTable.lease),
      owner: this.#space.origin.author,
      ttlSeconds: ttl,
      expiresAtMs: this.#nowMs + ttl * 1000,
      extended: false,
    });
    this.#rows.put(lease.row, encodeLease(lease));
    return lease;
  }

  /**
   * Chosen here, where nobody can come first: a master that sees another one's request before it is ordered could take what that
   * one had chosen. Ids only grow, so that those that somebody has taken ahead are each passed once.
   */
  #freeId(): bigint {
    for (;;) {
      const id = (BigInt(this.#nowMs) << 20n) + BigInt(this.#rows.nextNumber(RowTable.lease));
      const positive = BigInt.asUintN(63, id);
      if (this.#book.get(positive) === undefined && !this.#book.hasStrays(positive)) return positive;
      // Uses up as many numbers as if each were tried: versions must agree on that.
      this.#rows.count += this.#book.takenBehind(positive);
    }
  }

  /** Why it is not revoked, or undefined. */
  revoke(id: bigint): StoreErrorCode | undefined {
    const lease = this.#book.get(id);
    if (lease === undefined) return StoreErrorCode.leaseNotFound;
    const { work, permits } = this.#space;
    const mayEnd = permits.mayUse(lease) || permits.hasLeft(permits.partyOf(lease.owner));
    if (!mayEnd) return StoreErrorCode.permissionDenied;
    if (!work.take(lease.keys.size, 0, lease.keysSizeBytes)) return work.refusal!;
    // Its client may still count on a lock: others end only what they could delete key by key.
    if (!permits.mayUse(lease) && ![...lease.keys].sort().every((key) => permits.mayDelete(key))) {
      return work.refusal ?? StoreErrorCode.permissionDenied;
    }
    this.#remove(lease);
    return undefined;
  }

  /** Gives a lease its whole time again; which is 0 s where there is none. */
  keepAlive(id: bigint): { readonly ttlSeconds: number } | StoreErrorCode {
    const lease = this.#book.get(id);
    if (lease === undefined) return { ttlSeconds: 0 };
    const { permits } = this.#space;
    // Another party may have taken the id of one that has ended. Only this answer makes a client get a new one.
    if (!permits.mayUse(lease)) return permits.isStrict ? { ttlSeconds: 0 } : StoreErrorCode.permissionDenied;
    this.#renew(lease, false);
    return lease;
  }

  #renew(lease: Lease, extended: boolean): void {
    this.#book.renew(lease, this.#nowMs + lease.ttlSeconds * 1000, extended);
    this.#rows.put(lease.row, encodeLease(lease));
  }

  /**
   * The time of a lease that lasts for all of it from `steadyMs` on, by this master's steady clock, though nothing is ordered: a
   * renewal was sent here so shortly before. Undefined where that is not sure.
   */
  freshTtlSeconds(id: bigint, steadyMs: number): number | undefined {
    const lease = this.#book.get(id);
    if (lease === undefined || lease.extended) return undefined;
    const { ttlSeconds, sentAtMs, expiresAtMs } = lease;
    const isFresh = steadyMs - sentAtMs <= this.graceMs;
    // By agreed time, too: it may have moved faster.
    if (!isFresh || this.#nowMs + ttlSeconds * 1000 > expiresAtMs + this.graceMs) return undefined;
    return ttlSeconds;
  }

  /** Removes a lease and, in one revision, its keys. */
  #remove(lease: Lease): void {
    if (lease.keys.size > 0) {
      this.#space.beginChanges();
      for (const key of [...lease.keys].sort()) {
        const entry = this.#space.live(key);
        assert(entry !== undefined, "keys on a lease exist");
        this.#space.delete(entry);
      }
      this.#space.endChanges();
    }
    this.#book.remove(lease);
    this.#rows.delete(lease.row);
  }
}
