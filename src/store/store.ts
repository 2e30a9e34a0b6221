/**
 * The replicated state: etcd's keys, leases and revisions, changed only by operations that every replica
 * executes in the same order, in batches that carry the agreed time. Deterministic and synchronous.
 *
 * A batch is one unit of the engine: after a crash the store opens at the end of some batch.
 */

import { assert } from "../base/assert.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { GROUP_SIZE_MAX_BYTES, TXN_OPS_MAX } from "../base/limits.ts";
import { atOnce, inSlices } from "../base/steps.ts";
import { recordsToRead } from "./answer-load.ts";
import { AuthBook, NOBODY } from "./auth-book.ts";
import type { AuthChange } from "./auth-change.ts";
import { AuthChecks, CHECK_RESERVE_RULES, ROLES_SIZE_MAX_BYTES } from "./auth-checks.ts";
import { Authors, DEBT_MAX_MS, TWO_SHARES_RULES } from "./authors.ts";
import { ChangeDigest } from "./change-digest.ts";
import { Differences } from "./differences.ts";
import { type Engine, EngineCorruptError, Table } from "./engine.ts";
import { type EventBounds, NO_BOUNDS, readEvents } from "./event-reader.ts";
import type { HashTree } from "./hash-tree.ts";
import { FixedHistory, hashedHistory } from "./history.ts";
import { type Checkpoint, type KeptCheckpoint, putCleanRevision, putKept } from "./kept-checkpoint.ts";
import { INDEX_ROWS_NAME, putIndex } from "./kept-index.ts";
import { versionsOf } from "./key-versions.ts";
import { Keyspace } from "./keyspace.ts";
import { LeaseBook, readLease } from "./lease-book.ts";
import { LeaseTerms } from "./lease-terms.ts";
import { metaKey } from "./meta-keys.ts";
import { decodeOperation } from "./operation.ts";
import type { Permits } from "./permits.ts";
import { readRange } from "./range.ts";
import { type PartLimits, type RangePart, readRangeInParts } from "./range-parts.ts";
import { type ChosenReads, chooseReads } from "./read-txn.ts";
import type { StoredRecord } from "./record.ts";
import { attachKeys, repeatChanges } from "./repetition.ts";
import { checkDeleteRange, checkPut, checkRange, checkTxn, partsOf } from "./request-checks.ts";
import { type RestoredChange, UnfitStateError } from "./restored-state.ts";
import { onlyRowOf, Rows, RowTable, rowKey } from "./rows.ts";
import { LEASE_COST_BYTES, LONG_KEYS_RULES } from "./size-book.ts";
import { installStaged, Leftovers, lacksChunk, readAroundShelves } from "./staging.ts";
import { type CheckProgress, type Damage, StateCheck } from "./state-check.ts";
import { StateDigest } from "./state-digest.ts";
import { encodeMisc, type StateMisc } from "./state-tree.ts";
import {
  applyDeleteRange,
  applyPut,
  applyTxn,
  checkDeleteState,
  checkPutState,
  hasPut,
  isReadOnlyTxn,
  prepareTxn,
} from "./txn.ts";
import {
  type KeySet,
  type LeaseInfo,
  type Operation,
  type OperationResult,
  type PutRequest,
  type RangeRequest,
  type RangeResult,
  StoreError,
  StoreErrorCode,
  type TxnRequest,
} from "./types.ts";

/** etcd's --quota-backend-bytes default. */
export const QUOTA_DEFAULT_BYTES: number = 2 * 1024 * 1024 * 1024;
/** Record bytes kept in memory for watchers and fresh reads. */
const RECENT_DEFAULT_BYTES: number = 8 * 1024 * 1024;
/** Where keys are held for a time, agreed time goes on at least so often. */
const TIME_STEP_MAX_MS = 2500;
/**
 * Agreed time that goes on by more than this at once stood still: then nobody could write, and who holds a key keeps it. More than
 * that and what a faulty leader can add: 2 s until it is replaced, and twice the bound on clocks.
 */
const PAUSE_MIN_MS = 10_000;
/** The bound on clocks that this allows for. */
const PAUSE_CLOCK_BOUND_MS = 2000;
/** A change of users takes the time of so many records: one for so much of them all. */
const AUTH_BYTES_PER_RECORD = 512;
/** Leases read in one step of opening the state, or as much other work in records. */
const LOAD_COUNT = 4096;
/** Has a share of the time for answers of its own, so that what nobody has asked for takes nothing from others. */
const ASKED_LATER = -1;
const STATE_NAME = "store/state";
const STATE_KEY: Uint8Array = metaKey(STATE_NAME);

/** Tables of which the store only knows that they are part of the state. */
type ReplicaTable = "evidence" | "view" | "witness" | "broadcast";
/** The same, with one row each. */
export type OneRowTable = "origins" | "settings";

export interface StoreOptions {
  readonly engine: Engine;
  readonly hasher: Hasher;
  readonly quotaBytes?: number;
  readonly recentSizeBytes?: number;
  /** The largest group of records that is one chunk of the digest: the same on all replicas. Smaller in tests. */
  readonly groupSizeMaxBytes?: number;
}

export class Store {
  readonly #engine: Engine;
  readonly #leases = new LeaseBook();
  readonly #terms: LeaseTerms;
  readonly #space: Keyspace;
  /**
   * Bytes of data at which puts are refused. Part of the replicated state, which the replica keeps: replicas with
   * different ones would answer differently.
   */
  quotaBytes: number;
  /** Compares, or operations of one branch, that a transaction may have. As `quotaBytes`. */
  maxTxnOps: number = TXN_OPS_MAX;
  /** Whether all members know of users. As `quotaBytes`. */
  hasAuth = true;
  /** Of the master that has this store, once it has had a lease renewed. No part of the state. */
  #ownParty: string | undefined;
  /** How far a leader can bend agreed time, either way. From the genesis, so the same on all replicas. */
  clockBoundMs: number = PAUSE_CLOCK_BOUND_MS;
  /** Users and roles; only read by others. */
  readonly auth: AuthBook;
  /** Operations that were refused for their work since the start, by the budget that they went over. No part of the state. */
  readonly overBudget = { operation: 0, share: 0 };
  readonly #hasher: Hasher;
  readonly #leftovers: Leftovers;
  readonly #digest: StateDigest;
  readonly #check: StateCheck;
  #hasUncertifiedLoad: boolean;
  readonly #changes: ChangeDigest;
  readonly #rows: Rows;
  readonly #authors: Authors;
  #inBatch = false;
  /** Damage that went with the states before this one. */
  #replacedCount = 0;

  /** Opens the state in the engine. Throws EngineCorruptError when it is damaged. */
  constructor(options: StoreOptions) {
    this.#engine = options.engine;
    this.quotaBytes = options.quotaBytes ?? QUOTA_DEFAULT_BYTES;
    this.#hasher = options.hasher;
    const recentSizeBytes = options.recentSizeBytes ?? RECENT_DEFAULT_BYTES;
    this.#changes = new ChangeDigest(options.hasher);
    this.#rows = new Rows(options.engine, this.#changes);
    this.#authors = new Authors(this.#rows);
    this.#space = new Keyspace(options.engine, this.#leases, recentSizeBytes, this.#changes, this.#authors);
    this.#terms = new LeaseTerms(this.#leases, this.#space, this.#rows);
    this.auth = new AuthBook(this.#rows);
    const groupSizeMaxBytes = options.groupSizeMaxBytes ?? GROUP_SIZE_MAX_BYTES;
    this.#leftovers = new Leftovers(this.#engine);
    this.#digest = new StateDigest(
      this.#space,
      this.#rows,
      options.engine,
      options.hasher,
      groupSizeMaxBytes,
    );
    this.#check = new StateCheck({
      engine: options.engine,
      hasher: options.hasher,
      space: this.#space,
      rows: this.#rows,
      leases: this.#leases,
      reader: this.#digest.reader,
      certified: () => this.#digest.certified,
      hasCheckpoint: () => this.#digest.kept !== undefined,
      hasChanged: (chunk) => this.#digest.hasChanged(chunk),
    });
    // Where the engine writes behind, whoever opens it has done this already, and given it time to write.
    atOnce(installStaged(this.#engine));
    atOnce(this.#load());
    this.#engine.checkCount(Table.meta);
    this.#engine.checkCount(Table.row);
    // An index that was kept misses a lost record by itself.
    if (this.#space.keptIndexRevision === 0) this.#engine.checkCount(Table.record);
    this.#hasUncertifiedLoad = this.getMeta(STATE_NAME) !== undefined;
  }

  /** etcd's store revision: 1 when empty, one more with every batch operation that changed a key. */
  get revision(): number {
    return this.#space.revision;
  }

  /** Rises when another state takes the place of this one: a read that is under way would mix the two. */
  get loadCount(): number {
    return this.#space.loadCount;
  }

  /** Revisions below this one can not be read; -1 when nothing was ever compacted. */
  get compactRevision(): number {
    return this.#space.compactRevision;
  }

  /** Agreed time of the last batch. */
  get timeMs(): number {
    return this.#space.origin.timeMs;
  }

  /** LEASE_GRACE_MS where all members know of it, else 0. As `quotaBytes`. */
  set leaseGraceMs(graceMs: number) {
    this.#terms.graceMs = graceMs;
  }

  get keyCount(): number {
    return this.#space.index.liveCount;
  }

  /** Bytes that count for the quota: the same on every replica. */
  get quotaUsedBytes(): number {
    const { sizes, permits } = this.#space;
    const longKeysBytes = permits.executionRules >= LONG_KEYS_RULES ? sizes.longKeysBytes : 0;
    return sizes.totalBytes + longKeysBytes + this.#leases.count * LEASE_COST_BYTES;
  }

  /** etcd's alarms. `noSpace` goes away by itself once compaction has made room. */
  alarms(): readonly "noSpace"[] {
    return this.#isFull() ? ["noSpace"] : [];
  }

  #isFull(): boolean {
    return this.quotaUsedBytes >= this.quotaBytes;
  }

  /** Whether nothing more may be put for the author of the operation that is executed. */
  #hasNoRoom(): boolean {
    return this.#isFull() || this.#space.permits.hasUsedUp(this.quotaBytes);
  }

  /** Who may change what; only read by others. */
  get permits(): Permits {
    return this.#space.permits;
  }

  // Batches

  get #pauseMinMs(): number {
    if (!this.permits.isStrict) return PAUSE_MIN_MS;
    return PAUSE_MIN_MS + 2 * Math.max(this.clockBoundMs - PAUSE_CLOCK_BOUND_MS, 0);
  }

  /** Begins a batch at an agreed time (it only grows) and ends the leases that are due. */
  beginBatch(timeMs: number): void {
    assert(!this.#inBatch, "batches do not nest");
    this.#inBatch = true;
    const beforeMs = this.timeMs;
    if (timeMs > beforeMs) {
      if (beforeMs === 0) this.#terms.start(timeMs);
      if (timeMs - beforeMs > this.#pauseMinMs) this.#space.permits.resumedAtMs = timeMs;
      this.#space.origin.timeMs = timeMs;
    }
    this.#changes.beginBatch(this.timeMs);
    this.#space.origin.author = 0;
    this.#space.work.beginBatch();
    this.#space.answers.beginBatch();
    if (timeMs > beforeMs && this.permits.executionRules >= TWO_SHARES_RULES)
      this.#authors.shareOut(beforeMs, timeMs);
    this.#terms.endDue(beforeMs);
  }

  /** Says whose bundle the operations from here on are of, until another one's or the end of the batch. */
  setAuthor(memberId: bigint): void {
    assert(this.#inBatch, "operations are executed in batches");
    const author = this.#authors.numberOf(memberId);
    this.#space.origin.author = author;
    this.#space.work.setAuthor(author, this.#authors.isOverdrawn(author, this.timeMs));
  }

  /** Ends the batch: one unit of the engine. */
  endBatch(): void {
    assert(this.#inBatch, "a batch was begun");
    this.#inBatch = false;
    this.#digest.follow(this.#changes.leaves);
    putStateRow(this.#engine, this.#misc(NO_EXTRA));
    this.#engine.commit();
    this.#keepStartable();
  }

  #keepStartable(): void {
    const { removal } = this.#digest;
    if (removal.isHeld) removal.keepStartable(this.quotaBytes, this.quotaUsedBytes);
  }

  /** Executes the canonical bytes of an operation; bytes that are none give the error `malformed`. */
  executeBytes(bytes: Uint8Array, wantResult = true): OperationResult {
    let operation: Operation;
    try {
      operation = decodeOperation(bytes);
    } catch (error) {
      if (error instanceof DecodeError) return MALFORMED;
      throw error;
    }
    return this.execute(operation, wantResult);
  }

  /**
   * Executes an operation that all replicas answer, whoever brought it: what it reads is work of all, and is refused as such. Where
   * nobody waits for the answer here it may be asked for later, and there is one only if it is short.
   */
  executeForAll(operation: Operation, isAwaited: boolean): OperationResult {
    const { answers } = this.#space;
    this.#space.isReadByAll = true;
    if (!isAwaited) answers.setAuthor(ASKED_LATER, true);
    try {
      return this.execute(operation);
    } finally {
      this.#space.isReadByAll = false;
      answers.setAuthor(0);
    }
  }

  /**
   * Executes one operation inside a batch. Refusals are results, the same on every replica. Without
   * `wantResult` what only the origin needs (previous values, ranges inside a transaction) is left out.
   */
  execute(operation: Operation, wantResult = true): OperationResult {
    assert(this.#inBatch, "operations are executed in batches");
    const { work, origin } = this.#space;
    const { permits } = this.#space;
    work.beginOperation();
    permits.beginOperation();
    const { revision } = this;
    const refused = this.auth.isEnabled ? this.#checkAuth(operation) : undefined;
    const result = refused === undefined ? this.#run(operation, wantResult) : refusal(refused);
    if (result.type === "error" && result.error === StoreErrorCode.permissionDenied) permits.noteDenied();
    if (result.type === "error" && result.error === work.refusal)
      this.overBudget[result.error === StoreErrorCode.requestTooLarge ? "operation" : "share"]++;
    // Not by the result: the master that answers may refuse an answer to what all have done.
    if (permits.hasVotes && this.revision !== revision) this.#putAgreed();
    const debtMaxMs = permits.paysForObjects ? DEBT_MAX_MS : Number.POSITIVE_INFINITY;
    this.#authors.spend(origin.author, work.takeUnpaidMs(), this.timeMs, debtMaxMs);
    return result;
  }

  #run(operation: Operation, wantResult: boolean): OperationResult {
    switch (operation.type) {
      case "put":
        return this.#put(operation.put, wantResult);
      case "deleteRange": {
        const { deleteRange: request } = operation;
        const error = checkDeleteRange(request) ?? checkDeleteState(this.#space, request);
        if (error !== undefined) return refusal(error);
        this.#space.beginChanges();
        const deleteRange = applyDeleteRange(this.#space, request, wantResult);
        this.#space.endChanges();
        return { type: "deleteRange", deleteRange };
      }
      case "txn":
        return this.#txn(operation.txn, wantResult);
      case "compact":
        return this.#compact(operation.revision);
      case "leaseGrant":
        if (this.#leases.hasStrays(operation.id)) return refusal(StoreErrorCode.leaseExists);
        return this.#grant(operation.id, operation.ttlSeconds);
      case "leaseRevoke":
        return this.#revoke(operation.id);
      case "leaseKeepAlive":
        return this.#keepAlive(operation.id);
      case "noop":
        return { type: "noop", revision: this.revision };
      case "auth":
        return this.hasAuth ? this.#changeAuth(operation.change) : MALFORMED;
      case "asUser":
        return this.hasAuth ? this.#run(operation.operation, wantResult) : MALFORMED;
    }
  }

  /** What a quorum of parties agrees on stands beside their votes, in a revision of nobody's. */
  #putAgreed(): void {
    const { origin, permits } = this.#space;
    const { author } = origin;
    for (const { key, value } of permits.takeAgreed()) {
      origin.author = 0;
      this.#space.beginChanges();
      this.#space.put(key, value, 0n);
      this.#space.endChanges();
      origin.author = author;
    }
  }

  /** Why whoever asks for the operation may not have it done. Between batches. */
  refusalOf(operation: Operation): StoreErrorCode | undefined {
    // The budget is free for this then.
    this.#space.work.beginBatch();
    return this.#checkAuth(operation);
  }

  #checkAuth(operation: Operation): StoreErrorCode | undefined {
    const { work, permits } = this.#space;
    const hasReserve = permits.executionRules >= CHECK_RESERVE_RULES;
    const parts = { auth: this.auth, leases: this.#leases, work, isRootFree: permits.isStricter, hasReserve };
    return AuthChecks.refusalOf(parts, operation);
  }

  #changeAuth(change: AuthChange): OperationResult {
    if (!this.#space.permits.mayChangeUsers()) return refusal(StoreErrorCode.permissionDenied);
    const { work } = this.#space;
    // Some changes go through all users, or write much anew.
    if (!work.take(Math.floor(this.auth.sizeBytes / AUTH_BYTES_PER_RECORD), 0)) return refusal(work.refusal!);
    const error = this.auth.change(change);
    if (error !== undefined) return refusal(error);
    return { type: "auth", revision: this.revision };
  }

  /**
   * Does what another store did in its next revision (repetition.ts), in a batch of a state that no operation was executed on. Throws
   * UnfitStateError.
   */
  repeat(changes: readonly RestoredChange[]): void {
    assert(this.#inBatch && this.timeMs === 0, "only before a cluster begins");
    this.#space.beginChanges();
    repeatChanges(this.#space, changes);
    this.#space.endChanges();
  }

  /** Adds the leases of that store, once there is nothing more to repeat. Throws UnfitStateError. */
  repeatLeases(leases: readonly { readonly id: bigint; readonly ttlSeconds: number }[]): void {
    assert(this.#inBatch && this.timeMs === 0, "only before a cluster begins");
    for (const { id, ttlSeconds } of leases) {
      const granted = this.#grant(id, ttlSeconds);
      if (granted.type === "error") throw new UnfitStateError(`lease ${id.toString(16)}: ${granted.error}`);
    }
    attachKeys(
      this.#space,
      leases.map(({ id }) => id),
    );
  }

  /** What answering the operation will take this replica beside executing it, in records; `max` and more are the same. */
  recordsToRead(operation: Operation, max: number): number {
    const { auth } = this;
    const caller = operation.type === "asUser" ? operation.caller : NOBODY;
    // Its place in the order of answers would tell whether there are keys in a range that its client may not read. Nothing else of
    // its rights is looked at: nobody pays for that here.
    let hasFewRoles: boolean | undefined;
    const mayCount = ({ key, rangeEnd }: RangeRequest): boolean => {
      hasFewRoles ??= !auth.isEnabled || auth.rolesSizeBytes(caller.name) <= ROLES_SIZE_MAX_BYTES;
      return hasFewRoles && auth.mayRead(caller, key, rangeEnd) === undefined;
    };
    return recordsToRead(this.#space.index, operation, max, mayCount);
  }

  #put(request: PutRequest, wantResult: boolean): OperationResult {
    const error = checkPut(request) ?? checkPutState(this.#space, request);
    if (error !== undefined) return refusal(error);
    if (this.#hasNoRoom() && !this.permits.hasReserveFor(request)) return refusal(StoreErrorCode.noSpace);
    this.#space.beginChanges();
    const put = applyPut(this.#space, request, wantResult);
    this.#space.endChanges();
    return { type: "put", put };
  }

  #txn(request: TxnRequest, wantResult: boolean): OperationResult {
    const { work, permits } = this.#space;
    // Before it is looked at: one that is refused takes all masters a third of the time, too.
    const parts = permits.isPaced ? partsOf(request) : 0;
    if (parts > FEW_PARTS && !work.take(parts, 0)) return refusal(work.refusal!);
    const error = checkTxn(request, this.maxTxnOps);
    if (error !== undefined) return refusal(error);
    const chosen = prepareTxn(this.#space, request);
    if (typeof chosen === "string") return refusal(chosen);
    if (this.#hasNoRoom() && hasPut(request)) return refusal(StoreErrorCode.noSpace);
    this.#space.beginChanges();
    const txn = applyTxn(this.#space, chosen, wantResult);
    this.#space.endChanges();
    return typeof txn === "string" ? refusal(txn) : { type: "txn", txn };
  }

  #compact(revision: number): OperationResult {
    if (revision <= this.compactRevision) return refusal(StoreErrorCode.compacted);
    if (revision > this.revision) return refusal(StoreErrorCode.futureRevision);
    const { permits, work } = this.#space;
    if (!permits.mayCompact(revision)) return refusal(work.refusal ?? StoreErrorCode.permissionDenied);
    const usedBytes = this.quotaUsedBytes;
    this.#space.compact(revision);
    this.#digest.removal.expect(usedBytes - this.quotaUsedBytes, this.quotaBytes);
    this.#changes.addCompaction(revision);
    return { type: "compact", revision: this.revision };
  }

  // Leases

  #grant(wanted: bigint, ttlSeconds: number): OperationResult {
    const hasRoom = !this.#hasNoRoom() && !this.permits.hasAllLeases(this.quotaBytes);
    const lease = this.#terms.grant(wanted, ttlSeconds, hasRoom);
    if (typeof lease === "string") return refusal(lease);
    return { type: "leaseGrant", revision: this.revision, id: lease.id, ttlSeconds: lease.ttlSeconds };
  }

  #revoke(id: bigint): OperationResult {
    const error = this.#terms.revoke(id);
    return error === undefined ? { type: "leaseRevoke", revision: this.revision } : refusal(error);
  }

  #keepAlive(id: bigint): OperationResult {
    const renewed = this.#terms.keepAlive(id);
    if (typeof renewed === "string") return refusal(renewed);
    return { type: "leaseKeepAlive", revision: this.revision, id, ttlSeconds: renewed.ttlSeconds };
  }

  /** A grant or renewal was executed that this master had sent for a client at this time of its steady clock. */
  noteRenewal(id: bigint, sentAtMs: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined || !this.permits.mayUse(lease)) return;
    lease.sentAtMs = sentAtMs;
    this.#ownParty = this.permits.partyOf(this.#space.origin.author);
  }

  /**
   * What a client that wants a lease renewed can be told though nothing is ordered for it: this master sent a renewal so shortly
   * before, by its steady clock, that the lease lasts for its whole time from `nowMs` on, too. Else undefined. That
   * nobody has revoked the lease meanwhile only a fence can say. Which user may renew it all masters check.
   */
  renewal(id: bigint, nowMs: number): OperationResult | undefined {
    const { permits } = this;
    if (this.auth.isEnabled) return undefined;
    if (permits.rules !== undefined && permits.partyOf(this.#leases.get(id)?.owner ?? 0) !== this.#ownParty)
      return undefined;
    const ttlSeconds = this.#terms.freshTtlSeconds(id, nowMs);
    return ttlSeconds === undefined
      ? undefined
      : { type: "leaseKeepAlive", revision: this.revision, id, ttlSeconds };
  }

  /** A lease as of the last batch, with the end of its time, or undefined when there is none with this id. */
  leaseTimeToLive(id: bigint): LeaseInfo | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const { ttlSeconds, expiresAtMs } = lease;
    return { id, grantedTtlSeconds: ttlSeconds, expiresAtMs, keys: lease.keys };
  }

  /** Ids of all leases, the next to expire first, as etcd lists them; of those due together the lowest. */
  leases(): bigint[] {
    return atOnce(this.leasesInParts()).map((lease) => lease.id);
  }

  /** Ids that keys name, of leases that were gone in the etcd that these came from. */
  goneLeases(): bigint[] {
    return this.#leases.idsWithStrays();
  }

  /** Memory that a list of all leases takes while it is sorted: a copy, its runs and the result. */
  get leaseListSizeBytes(): number {
    return 3 * 8 * this.#leases.count;
  }

  /** The same as `leases` for callers that have other things to do between the parts; all leases as of the first one. */
  leasesInParts(): Generator<void, readonly { readonly id: bigint; readonly keys: KeySet }[], void> {
    return this.#leases.byExpiry();
  }

  /** All leases by the bytes of their ids, in parts, as of the first one. */
  leasesById(): Generator<void, readonly { readonly id: bigint; readonly ttlSeconds: number }[], void> {
    return this.#leases.byId();
  }

  /**
   * Agreed time at which the next lease is due; a leader then proposes even without a request. Where keys are held for a time,
   * that goes on at least so often: a longer pause means that nobody could write.
   */
  nextExpiryMs(): number | undefined {
    const endsAtMs = this.#terms.nextEndMs();
    if (this.permits.rules?.hasHolds !== true) return endsAtMs;
    return Math.min(endsAtMs ?? Number.POSITIVE_INFINITY, this.timeMs + TIME_STEP_MAX_MS);
  }

  /** See `LeaseTerms`. */
  nextGraceMs(): number | undefined {
    return this.#terms.nextGraceMs();
  }

  // Reads

  /** Reads a range of the state after the last batch. Throws StoreError. */
  range(request: RangeRequest): RangeResult {
    const error = checkRange(request);
    if (error !== undefined) throw new StoreError(error);
    return readRange(this.#space, request);
  }

  /**
   * The same answer in parts, for callers that have other things to do between them (range-parts.ts). Throws
   * StoreError, also while it is read.
   */
  rangeInParts(
    request: RangeRequest,
    at?: number,
    limits?: PartLimits,
  ): Generator<RangePart, RangeResult, void> {
    const error = checkRange(request);
    if (error !== undefined) throw new StoreError(error);
    return readRangeInParts(this.#space, request, at, limits);
  }

  /**
   * Of a transaction that only reads (`isReadOnlyTxn`): whether its compares hold, and the ranges that it asks for
   * then, as of now and in parts. Throws StoreError, also later on.
   */
  chooseReadTxn(request: TxnRequest): Generator<void, ChosenReads, void> {
    assert(isReadOnlyTxn(request), "the transaction only reads");
    const error = checkTxn(request, this.maxTxnOps);
    if (error !== undefined) throw new StoreError(error);
    return chooseReads(this.#space, request, this.revision);
  }

  /**
   * The versions of a key, the newest first, deletions among them, as far as compaction has left them to be read. Each is read
   * when it is asked for, which has to be before the next batch.
   */
  versions(key: string): Generator<StoredRecord, void> {
    return versionsOf(this.#space, key);
  }

  /**
   * What etcd's HashKV covers at a revision (history.ts); `isEmpty` says that no key exists then. Throws StoreError, also
   * later on.
   */
  hashedHistory(revision: number, isEmpty: boolean): Generator<readonly StoredRecord[], void, void> {
    if (revision < this.compactRevision) throw new StoreError(StoreErrorCode.compacted);
    if (revision > this.revision) throw new StoreError(StoreErrorCode.futureRevision);
    return hashedHistory(this.#space, this.#engine, this.#digest.reader, revision, isEmpty);
  }

  /** The whole history as it is now, for a snapshot. Until it is released garbage stays on the disk. */
  fixHistory(): FixedHistory {
    return new FixedHistory(this.#space, this.#engine, this.#digest.reader, this.#digest.removal.hold());
  }

  /**
   * The changes of the revisions from `fromRevision` to `toRevision` (both included; cut to the current one)
   * in order. A revision is never split: it stops behind the first one with which it reaches the
   * bounds. Revisions made of nothing but compacted changes are left out. The event objects of recent
   * revisions are shared by all callers. Throws StoreError `compacted`.
   */
  events(fromRevision: number, toRevision: number, bounds: EventBounds = NO_BOUNDS): StoredRecord[] {
    if (fromRevision < this.compactRevision) throw new StoreError(StoreErrorCode.compacted);
    const from = Math.max(fromRevision, 1);
    const to = Math.min(toRevision, this.revision);
    if (from > to) return [];
    return readEvents(this.#space, this.#engine, from, to, bounds);
  }

  /**
   * The same for a watcher that has begun: from memory, whatever was compacted since, so that a compaction soon
   * behind the changes takes nothing from it. Undefined when the first revision is not in memory (any more).
   */
  recentEvents(fromRevision: number, toRevision: number, bounds: EventBounds): StoredRecord[] | undefined {
    if (fromRevision < this.#space.recent.firstRevision) return undefined;
    const to = Math.min(toRevision, this.revision);
    return readEvents(this.#space, this.#engine, fromRevision, to, bounds);
  }

  // Digests

  /**
   * Bytes of all changes since the last call of `takeBatchDigest`, the same on every replica. A few bytes of operations
   * can change megabytes: puts that keep their values write them anew.
   */
  get changedSizeBytes(): number {
    return this.#changes.changedSizeBytes;
  }

  /** About how long it took to read the answer to the last transaction that has run, in milliseconds. */
  get answerMs(): number {
    return this.#space.answers.operationMs;
  }

  /** Bytes that were read for the answers to the transactions of this batch. */
  get answersSizeBytes(): number {
    return this.#space.answers.readSizeBytes;
  }

  /** About how long all replicas have worked for the last operation, in milliseconds. */
  get workMs(): number {
    return this.#space.work.operationMs;
  }

  /** How many members' clients have lately had all replicas do more than touch a few keys. */
  get spendingAuthors(): number {
    return this.#authors.countSpending(this.timeMs);
  }

  /** Bytes that the operations of this batch have read; not the same everywhere, for one replica alone answers. */
  get readSizeBytes(): number {
    return this.#space.work.readSizeBytes + this.#space.answers.readSizeBytes;
  }

  /**
   * Digest of every change since the last call (records, leases, compactions, times of batches). Two replicas
   * that call it after the same batches get the same, unless their execution differed.
   */
  takeBatchDigest(): Uint8Array {
    return this.#changes.take();
  }

  /**
   * Fixes the state as it is between two batches, with `extra` of the replica layer in it; `work` then
   * computes its digest. Called after the same instances on every replica.
   */
  captureCheckpoint(cid: number, extra: Uint8Array, isNeeded = false): void {
    assert(!this.#inBatch, "checkpoints lie between batches");
    this.#digest.capture(cid, encodeMisc(this.#misc(extra)), isNeeded);
  }

  /** Whether a checkpoint waits for the digest of the one before. */
  get isDigestLate(): boolean {
    return this.#digest.isLate;
  }

  #misc(extra: Uint8Array): StateMisc {
    const { revision, compactRevision, timeMs, permits } = this;
    const { resumedAtMs } = permits;
    return { revision, compactRevision, timeMs, resumedAtMs, rowCount: this.#rows.count, extra };
  }

  /**
   * Handles about `budgetRecords` records of what is to do (the digest of the checkpoint on its way, and the
   * physical part of the compactions before the kept one), between batches. True when there is more.
   *
   * @param againRecordsMax about so many of them at most are hashed again because a compaction has changed their chunk
   */
  work(budgetRecords: number, againRecordsMax: number = Number.POSITIVE_INFINITY): boolean {
    assert(!this.#inBatch, "work is done between batches");
    this.#digest.work(budgetRecords, againRecordsMax);
    this.#leftovers.work();
    // After a start it is here that garbage is found.
    this.#keepStartable();
    return this.hasWork;
  }

  /** How much the last `work` has hashed again, in records. */
  get hashedAgainRecords(): number {
    return this.#digest.againWork;
  }

  /** Whether `work` has something to do. */
  get hasWork(): boolean {
    return this.#digest.hasWork || this.#leftovers.isDue;
  }

  /** A checkpoint whose digest is done: the kept one, or one of the newest few after it. */
  computedCheckpoint(cid: number): Checkpoint | undefined {
    return this.#digest.computed(cid);
  }

  /**
   * Keeps this computed checkpoint for peers, instead of the one kept before and also over restarts. `proof` is
   * what makes peers believe its root; the store does not look into it. Between batches. False when it was not
   * computed here, or too long ago.
   */
  keepCheckpoint(cid: number, proof: Uint8Array): boolean {
    assert(!this.#inBatch, "checkpoints lie between batches");
    const isKept = this.#digest.keep(cid, proof);
    if (isKept) {
      this.#hasUncertifiedLoad = false;
      this.#leftovers.noteOwnCheckpoint();
    }
    this.#keepStartable();
    return isKept;
  }

  /** The kept checkpoint, or undefined. */
  checkpoint(): KeptCheckpoint | undefined {
    return this.#digest.kept;
  }

  /** For peers: the manifest of the kept checkpoint (see state-transfer.ts). */
  manifest(): Uint8Array | undefined {
    return this.#digest.manifest();
  }

  /** For peers: a node of that checkpoint. */
  node(level: number, number: number): Uint8Array | undefined {
    return this.#digest.node(level, number);
  }

  /** For peers: at most `sizeMaxBytes` of the bytes of a chunk of that checkpoint. A view: do not keep it. */
  chunkPart(chunk: number, offsetBytes: number, sizeMaxBytes: number): Uint8Array | undefined {
    return this.#digest.chunkPart(chunk, offsetBytes, sizeMaxBytes);
  }

  /** Of a chunk of the kept checkpoint. */
  chunkHash(chunk: number): Uint8Array | undefined {
    return this.#digest.chunkHash(chunk);
  }

  /** What `chunkPart` has read from the engine since the start, in records (state-digest.ts). */
  get servingWork(): number {
    return this.#digest.servingWork;
  }

  /** A transfer is given up before anything was put in place: work goes on. */
  giveUpInstall(): void {
    this.#digest.pause(false);
    this.#leftovers.noteTransfer(false);
  }

  /** For StateInstaller alone. Until the transfer is done or given up, work rests: it would remove records. */
  installTarget(): InstallTarget {
    assert(!this.#inBatch, "a state is replaced between batches");
    this.#digest.pause();
    this.#leftovers.noteTransfer(true);
    // What is met by comparing is fetched. Other damage may be in a chunk that counts as here already, staged or local.
    // Where it was in one that the new state lacks, that costs a second comparison for nothing.
    let mendedCount = this.#damagedCount;
    return {
      engine: this.#engine,
      hasher: this.#hasher,
      revision: () => this.revision,
      chunkNow: (chunk, isFirstLook = false) => {
        const before = this.#damagedCount;
        const bytes = this.#digest.chunkNow(chunk);
        if (isFirstLook) mendedCount += this.#damagedCount - before;
        return bytes;
      },
      differences: new Differences(this.#space, this.#hasher),
      putState: (misc, checkpoint, tree) => {
        this.#replacedCount = mendedCount;
        // The records are exchanged from here on, long before the new state is opened.
        this.#space.loadCount++;
        putStateRow(this.#engine, misc);
        putKept(this.#engine, this.#hasher, checkpoint, tree);
        putCleanRevision(this.#engine, this.#hasher, misc.compactRevision);
        this.#digest.forgetComputed();
        this.#hasUncertifiedLoad = false;
      },
      reload: () => this.#load(),
    };
  }

  // Damage

  /** Looks at all that lies here, some of it at each step (state-check.ts). Between batches. */
  check(): Generator<number, Damage | undefined> {
    return this.#check.pass();
  }

  /** Whether it was opened with a state, and no checkpoint has come of that yet: only that shows what is newer than the last to be right. */
  get hasUncertifiedLoad(): boolean {
    return this.#hasUncertifiedLoad;
  }

  get checkProgress(): CheckProgress {
    return this.#check.progress;
  }

  /** Whether something in this state turned out damaged while it was read: it lacks that. */
  get isDamaged(): boolean {
    return this.#damagedCount !== this.#replacedCount;
  }

  get #damagedCount(): number {
    return this.#engine.damagedCount + this.#space.damagedCount;
  }

  /** For whoever catches an EngineCorruptError. */
  noteDamage(): void {
    this.#space.damagedCount++;
  }

  /** Whether a batch was begun, and not ended. */
  get isInBatch(): boolean {
    return this.#inBatch;
  }

  /** Ends a batch in the middle, if there is one, and keeps a named value beside a state that only another one mends. */
  abandon(name: string, value: Uint8Array): void {
    this.#inBatch = false;
    this.#space.abandonChanges();
    this.#engine.dropDamaged();
    this.setMetaNow(name, value);
  }

  // Named values

  /** Back to the state before the first batch, with no named values. */
  reset(): void {
    assert(!this.#inBatch, "a state is replaced between batches");
    this.#engine.dropDamaged();
    this.#engine.clear();
    this.#engine.commit();
    this.#replacedCount = this.#damagedCount;
    atOnce(this.#load());
  }

  /** A value put by `setMeta`, or undefined. */
  getMeta(name: string): Uint8Array | undefined {
    return this.#engine.get(Table.meta, metaKey(name));
  }

  /** Puts a row into a table of the replica's; gives its number. */
  addRow(table: ReplicaTable, row: Uint8Array): number {
    assert(this.#inBatch, "the state changes in a batch");
    const number = this.#rows.nextNumber(RowTable[table]);
    this.#rows.put(number, row);
    return number;
  }

  /** Puts the only row of such a table. */
  putOnlyRow(table: OneRowTable, row: Uint8Array): void {
    assert(this.#inBatch, "the state changes in a batch");
    this.#rows.put(onlyRowOf(RowTable[table]), row);
  }

  onlyRow(table: OneRowTable): Uint8Array | undefined {
    return this.#engine.get(Table.row, rowKey(onlyRowOf(RowTable[table])));
  }

  removeRow(number: number): void {
    assert(this.#inBatch, "the state changes in a batch");
    this.#rows.delete(number);
  }

  /** All rows of such a table, in the order in which they came. */
  rowsOf(table: ReplicaTable): Uint8Array[] {
    return this.numberedRowsOf(table).map(({ value }) => value);
  }

  numberedRowsOf(table: ReplicaTable): { readonly number: number; readonly value: Uint8Array }[] {
    return this.#rows.entries(RowTable[table], 0, Number.POSITIVE_INFINITY);
  }

  /**
   * Keeps a small named value beside the state, in the unit of the current batch (or the next). It is this
   * replica's own: no part of the digest and not transferred.
   */
  setMeta(name: string, value: Uint8Array): void {
    this.#engine.put(Table.meta, metaKey(name), value);
  }

  /** The same between two batches, in a unit of its own. */
  setMetaNow(name: string, value: Uint8Array): void {
    assert(!this.#inBatch, "batches do not nest");
    this.setMeta(name, value);
    this.#engine.commit();
  }

  // Opening, and closing

  /**
   * Makes the next opening quick (kept-index.ts), a unit of the engine at each step. Nothing may change any more. Does nothing
   * where the state is not whole, is being replaced, or a compaction is half done.
   */
  *keepIndex(): Generator<void, void> {
    const state = this.getMeta(STATE_NAME);
    if (state === undefined || this.#inBatch || this.isDamaged || !this.#digest.isSettled) return;
    yield* putIndex(this.#engine, this.#space, state);
  }

  *#load(): Generator<void, void> {
    this.#leases.clear();
    // What was changed in the state before is no change of this one.
    this.#changes.take();
    this.#space.origin.timeMs = 0;
    this.permits.resumedAtMs = 0;
    let revision = 1;
    let compactRevision = -1;
    this.#rows.count = 0;
    if (lacksChunk(this.#engine)) this.noteDamage();
    const state = this.getMeta(STATE_NAME);
    try {
      if (state !== undefined) {
        const reader = new Reader(state);
        revision = reader.u53();
        compactRevision = Number(reader.i64());
        this.#space.origin.timeMs = reader.u53();
        this.permits.resumedAtMs = reader.u53();
        this.#rows.count = reader.u53();
        reader.end();
      }
      this.#authors.load();
      this.auth.load();
      yield* this.#loadLeases();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new EngineCorruptError(`the store's own rows are damaged (${error.message}); repair from peers`);
    }
    yield* this.#space.load(revision, compactRevision, state);
    yield* readAroundShelves(this.#engine, INDEX_ROWS_NAME);
    this.permits.load();
    for (const _ of inSlices(this.#digest.load(), LOAD_COUNT)) {
      this.#engine.commit();
      yield;
    }
    this.#engine.commit();
    this.#leftovers.noteTransfer(false);
  }

  *#loadLeases(): Generator<void, void> {
    let from = 0;
    for (;;) {
      const rows = this.#rows.entries(RowTable.lease, from, LOAD_COUNT);
      for (const { number, value } of rows) readLease(this.#leases, number, value);
      if (rows.length < LOAD_COUNT) return;
      from = rows[rows.length - 1]!.number + 1;
      yield;
    }
  }
}

/** What state transfer needs of a store. */
export interface InstallTarget {
  readonly engine: Engine;
  readonly hasher: Hasher;
  revision(): number;
  /** Bytes of a chunk as it is now; none when it has no rows. Behind the first look a state may count on what it has shown. */
  chunkNow(chunk: number, isFirstLook?: boolean): Uint8Array;
  /** What was wrong in the state that is replaced, as far as it is compared. */
  readonly differences: Differences;
  /** Puts the store's own rows for the state that is installed, which is the kept checkpoint from then on. */
  putState(misc: StateMisc, checkpoint: KeptCheckpoint, tree: HashTree): void;
  /** Opens the installed state, some records at each step. */
  reload(): Generator<void, void>;
}

/** Writes how far a state is, into the open unit. */
export function putStateRow(engine: Engine, misc: Omit<StateMisc, "extra">): void {
  const writer = new Writer(40).u53(misc.revision).i64(BigInt(misc.compactRevision)).u53(misc.timeMs);
  engine.put(Table.meta, STATE_KEY, writer.u53(misc.resumedAtMs).u53(misc.rowCount).finish());
}

const NO_EXTRA = new Uint8Array(0);
/** Transactions of Kubernetes and of locks have no more parts; they cost no more than the operation that they are. */
const FEW_PARTS = 5;
const MALFORMED: OperationResult = { type: "error", error: StoreErrorCode.malformed };

function refusal(error: StoreErrorCode): OperationResult {
  return { type: "error", error };
}
