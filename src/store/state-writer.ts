/**
 * Writes a state that another store has had, such as an etcd's, into an empty engine, with its history, its leases and its
 * users. The same calls leave the same state everywhere. Little of it is ever in memory: the newest version of each key,
 * without its value.
 */
import { assert } from "../base/assert.ts";
import type { Hasher } from "../base/crypto.ts";
import { CHANGES_PER_REVISION_MAX } from "../base/limits.ts";
import { AuthBook, type AuthContent, ROOT } from "./auth-book.ts";
import { ChangeDigest } from "./change-digest.ts";
import { type Engine, Table } from "./engine.ts";
import { LargeMap } from "./large-map.ts";
import { encodeLease } from "./lease-book.ts";
import { LEASE_TTL_MAX_SECONDS, LEASE_TTL_MIN_SECONDS } from "./lease-terms.ts";
import { type OrderedMap, orderedMap } from "./ordered-map.ts";
import { RULES_KEY } from "./permits.ts";
import { RecordEncoder, type RecordFields, recordKey, recordSizeBytes, valueOfRecord } from "./record.ts";
import {
  checkLeaseKeys,
  checkRulesKey,
  type RestoredChange,
  type RestoredLease,
  RevisionSize,
  UnfitStateError,
} from "./restored-state.ts";
import { Rows, RowTable } from "./rows.ts";
import { putStateRow } from "./store.ts";

/** Far above what is ever reached, and far below where revisions and other numbers meet (rows.ts, record-chunks.ts). */
const REVISION_MAX: number = 2 ** 45;
/** Of all revisions above the compaction so many may have no change; memory is taken for each (size-book.ts). */
const EMPTY_REVISIONS_MAX = 1_000_000;
/** A transaction changes a key three times at most. Who reads a change may pass all others of its key in that revision. */
const CHANGES_OF_KEY_MAX = 8;
const NO_VALUE = new Uint8Array(0);
const NOBODYS = { author: 0, timeMs: 0 };

const damagedAt = (revision: number) =>
  new UnfitStateError(`revision ${revision} is damaged: take another snapshot`);
const isUpTo = (number: number, max: number): boolean => number >= 1 && number <= max;

/** The newest version of a key that exists. */
interface Newest {
  readonly key: string;
  readonly revision: number;
  readonly sub: number;
  readonly lease: bigint;
}

export interface StateWriterOptions {
  readonly engine: Engine;
  readonly hasher: Hasher;
  /** Revisions below this one cannot be read; -1 where nothing was compacted. */
  readonly compactRevision: number;
  /** Compacts all, and lets revisions go on so much higher; undefined leaves both as they are. */
  readonly bumpRevision?: number | undefined;
}

export class StateWriter {
  readonly #engine: Engine;
  readonly #rows: Rows;
  readonly #auth: AuthBook;
  readonly #compactRevision: number;
  readonly #bumpRevision: number | undefined;
  readonly #encoder = new RecordEncoder();
  readonly #newest = orderedMap<Newest>();
  /** How far revisions are. */
  #revision: number;
  /** Of the change before. */
  #last = -1;
  #lastSub = -1;
  /** Of that revision's last record. */
  #writtenSub = -1;
  /** By key, of that revision's changes behind its first. */
  #changeCounts: OrderedMap<number> | undefined;
  /** Revisions above the compaction that have changes. */
  #filledCount = 0;
  /** Ids as text, as in `#checkLeases`. */
  readonly #leases = new LargeMap<string, true>();
  readonly #size = new RevisionSize();

  constructor({ engine, hasher, compactRevision, bumpRevision }: StateWriterOptions) {
    this.#engine = engine;
    this.#rows = new Rows(engine, new ChangeDigest(hasher));
    this.#auth = new AuthBook(this.#rows);
    this.#bumpRevision = bumpRevision;
    this.#compactRevision = bumpRevision === undefined ? compactRevision : Number.POSITIVE_INFINITY;
    this.#revision = Math.max(1, compactRevision);
  }

  /** Adds what came next. Changes come in the order of their revisions. Throws UnfitStateError. */
  add(change: RestoredChange): void {
    const { revision } = change;
    this.#goOnTo(revision);
    if (change.type === "none") return;
    const { key } = change;
    const isPut = change.type === "put";
    if (
      key === "" ||
      // Else a change could be its own predecessor.
      change.sub <= this.#lastSub ||
      (isPut && !(isUpTo(change.version, REVISION_MAX) && isUpTo(change.createRevision, revision)))
    ) {
      throw damagedAt(revision);
    }
    const before = this.#newest.get(key);
    const isCompacted = revision <= this.#compactRevision;
    if (this.#lastSub >= 0) this.#countChange(key, revision);
    else if (!isCompacted) this.#filledCount++;
    this.#lastSub = change.sub;
    // Without history its place is nobody's concern: so a put behind a deletion of too many keys finds one.
    const isMoved = this.#bumpRevision !== undefined && change.sub >= CHANGES_PER_REVISION_MAX;
    const sub = isMoved ? this.#writtenSub + 1 : change.sub;
    // The compaction has not come to it yet.
    if (before !== undefined && isCompacted) {
      this.#engine.delete(Table.record, recordKey(before.revision, before.sub));
    }
    if (isPut) this.#newest.set(key, { key, revision, sub, lease: change.lease });
    else this.#newest.delete(key);
    // A deletion at the very revision stays for watchers that start there (compaction.ts).
    if (!isPut && revision < this.#compactRevision) return;
    const previous = isCompacted ? undefined : before;
    const fields: RecordFields = {
      put: isPut,
      key,
      modRevision: revision,
      sub,
      createRevision: isPut ? change.createRevision : 0,
      version: isPut ? change.version : 0,
      lease: isPut ? change.lease : 0n,
      prevRevision: previous?.revision ?? 0,
      prevSub: previous?.sub ?? 0,
      owner: 0,
    };
    this.#putRecord(fields, isPut ? change.value : NO_VALUE);
  }

  #countChange(key: string, revision: number): void {
    this.#changeCounts ??= orderedMap();
    const count = (this.#changeCounts.get(key) ?? 0) + 1;
    if (count > CHANGES_OF_KEY_MAX) throw damagedAt(revision);
    this.#changeCounts.set(key, count);
  }

  #goOnTo(revision: number): void {
    if (revision === this.#last) return;
    const isGap = revision - this.#compactRevision - this.#filledCount > EMPTY_REVISIONS_MAX;
    if (revision > REVISION_MAX)
      throw new UnfitStateError(
        `its revision ${revision} is above ${REVISION_MAX}, the highest that a cluster can begin with: copy the keys instead`,
      );
    if (revision < 2 || revision < this.#last || isGap) {
      throw new UnfitStateError(
        `revision ${revision} behind ${Math.max(this.#last, 0)} is damaged: take another snapshot`,
      );
    }
    this.#last = revision;
    this.#lastSub = -1;
    this.#writtenSub = -1;
    this.#changeCounts = undefined;
    this.#size.begin();
    // What a compaction has left is older than it.
    this.#revision = Math.max(revision, this.#revision);
  }

  #putRecord(fields: RecordFields, value: Uint8Array): void {
    const { key, modRevision, sub } = fields;
    this.#size.add(modRevision, sub, key, value);
    this.#writtenSub = sub;
    this.#engine.put(Table.record, recordKey(modRevision, sub), this.#encoder.encode(fields, NOBODYS, value));
  }

  /**
   * Adds a lease. No time has passed in a state that no batch was executed on: it goes on with the first one
   * (Store.beginBatch). Throws UnfitStateError.
   */
  addLease({ id, ttlSeconds, remainingSeconds }: RestoredLease): void {
    const isTtl = (seconds: number) => seconds >= 0 && seconds <= LEASE_TTL_MAX_SECONDS;
    if (id === 0n || this.#leases.has(String(id)) || !isTtl(ttlSeconds) || !isTtl(remainingSeconds)) {
      throw new UnfitStateError(`lease ${id.toString(16)} is damaged: take another snapshot`);
    }
    this.#leases.add(String(id), true);
    const row = this.#rows.nextNumber(RowTable.lease);
    const expiresAtMs = Math.max(remainingSeconds, LEASE_TTL_MIN_SECONDS) * 1000;
    const ttl = Math.max(ttlSeconds, LEASE_TTL_MIN_SECONDS);
    this.#rows.put(row, encodeLease({ id, owner: 0, ttlSeconds: ttl, expiresAtMs, extended: false }));
  }

  /** Throws UnfitStateError. */
  addUsers(users: AuthContent): void {
    const damaged = new UnfitStateError("its users and roles are damaged: take another snapshot");
    // With the revision 0 a user would be taken for nobody.
    if (users.revision > REVISION_MAX || (users.revision < 1 && users.users.length > 0)) throw damaged;
    if (this.#auth.restore(users) !== undefined) {
      throw new UnfitStateError(
        "its users and roles take more than a master holds: delete some that nobody needs, and take another snapshot",
      );
    }
    // Without root not even the operators could end it. As it is now: of two rows with one name the last one holds.
    if (users.isEnabled && !this.#auth.user(ROOT)?.roles.includes(ROOT)) throw damaged;
  }

  /** Puts down how far all that goes; into the open unit, as all before. Throws UnfitStateError. */
  end(): void {
    this.#checkLeases();
    const rules = this.#newest.get(RULES_KEY);
    if (rules !== undefined) {
      const record = this.#engine.get(Table.record, recordKey(rules.revision, rules.sub))!;
      checkRulesKey(valueOfRecord(record, RULES_KEY), rules.lease);
    }
    const revision = this.#revision + (this.#bumpRevision ?? 0);
    if (revision > REVISION_MAX)
      throw new UnfitStateError(`revision ${revision} is too high: raise it by less`);
    const compactRevision = this.#bumpRevision === undefined ? this.#compactRevision : revision;
    assert(compactRevision <= revision, "what is compacted was there");
    putStateRow(this.#engine, {
      revision,
      compactRevision,
      timeMs: 0,
      resumedAtMs: 0,
      rowCount: this.#rows.count,
    });
  }

  #checkLeases(): void {
    // By ids as text: clients choose them, and can give all bigints the same hash (lease-book.ts).
    const keys = new LargeMap<string, { count: number; sizeBytes: number }>();
    this.#newest.scan("", undefined, ({ key, lease }) => {
      if (lease === 0n) return true;
      const of = keys.get(String(lease)) ?? { count: 0, sizeBytes: 0 };
      of.count += 1;
      of.sizeBytes += recordSizeBytes(key, NO_VALUE);
      keys.set(String(lease), of);
      return true;
    });
    for (const [lease, { count, sizeBytes }] of keys) checkLeaseKeys(BigInt(lease), count, sizeBytes);
  }
}
