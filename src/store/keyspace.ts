/**
 * Keys, their versions and the records behind them: the part of the store that reads and writes single keys.
 * Changes come in groups (`beginChanges` to `endChanges`), each of which makes at most one new revision.
 */
import { assert } from "../base/assert.ts";
import { equalBytes } from "../base/bytes.ts";
import type { Authors } from "./authors.ts";
import type { ChangeDigest } from "./change-digest.ts";
import { storedRecords } from "./chunk-reader.ts";
import { type Engine, EngineCorruptError, Table } from "./engine.ts";
import { takeIndex } from "./kept-index.ts";
import { type KeyEntry, KeyIndex, positionAt, weightOf, withOlder } from "./key-index.ts";
import type { LeaseBook } from "./lease-book.ts";
import { Permits } from "./permits.ts";
import { RecentRecords } from "./recent-records.ts";
import {
  anotherRecord,
  type ChangeOrigin,
  decodeRecord,
  keyValueOfRecord,
  type PreviousSource,
  RecordEncoder,
  type RecordFields,
  recordKey,
  recordSizeBytes,
  type StoredRecord,
  timeOfRecord,
  valueOfRecord,
} from "./record.ts";
import { keyOfRecord } from "./record-chunks.ts";
import { SizeBook } from "./size-book.ts";
import type { KeyValue } from "./types.ts";
import { answerBudget, operationBudget, type WorkBudget } from "./work-budget.ts";

const NO_VALUE = new Uint8Array(0);
/** Records read at once when the index is built. */
const LOAD_COUNT = 1024;
/** A step of building it ends behind so many record bytes, or records. */
const LOAD_STEP_SIZE_BYTES = 4 * 1024 * 1024;
const LOAD_STEP_COUNT = 4 * LOAD_COUNT;
export const LAST_RECORD_KEY: Uint8Array = new Uint8Array(13).fill(255);

export class Keyspace implements PreviousSource {
  readonly index = new KeyIndex();
  readonly recent: RecentRecords;
  readonly sizes = new SizeBook();
  readonly leases: LeaseBook;
  /** What the operation that is executed, or checked, may still touch. */
  readonly work: WorkBudget = operationBudget();
  /** What the answers of the batch may still hold. */
  readonly answers: WorkBudget = answerBudget();
  /** Whether every replica reads what the operation that is executed asks for. */
  isReadByAll = false;
  readonly #digest: ChangeDigest;
  readonly #engine: Engine;
  readonly #encoder = new RecordEncoder();
  /** Who may change what. */
  readonly permits: Permits;
  /** Of the operation that is executed. */
  readonly origin: ChangeOrigin = { author: 0, timeMs: 0 };
  /** How often a state was opened: what was read of the one before does not hold for the next. */
  loadCount = 0;
  /** Entries of the index up to this revision were kept on the disk, and nobody has held them against the records yet; 0 for none. */
  uncheckedRevision = 0;
  /** Older versions up to this one are as the disk said: no check shows one that names the record of another key. */
  keptIndexRevision = 0;
  #revision = 1;
  #compactRevision = -1;
  #changes: Uint8Array[] = [];
  #changing = false;
  /** Records that were no records when they were read. */
  damagedCount = 0;

  constructor(
    engine: Engine,
    leases: LeaseBook,
    recentSizeBytes: number,
    digest: ChangeDigest,
    authors: Authors,
  ) {
    this.permits = new Permits(this, authors);
    this.#engine = engine;
    this.#digest = digest;
    this.leases = leases;
    this.recent = new RecentRecords(recentSizeBytes);
  }

  /** The revision of the last finished group of changes. */
  get revision(): number {
    return this.#revision;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** What a read inside the current group of changes sees. */
  get visibleRevision(): number {
    return this.#changes.length > 0 ? this.#revision + 1 : this.#revision;
  }

  beginChanges(): void {
    assert(!this.#changing, "groups of changes do not nest");
    this.#changing = true;
  }

  /** Ends the group; true when it made a new revision. */
  endChanges(): boolean {
    assert(this.#changing, "a group of changes was begun");
    this.#changing = false;
    if (this.#changes.length === 0) return false;
    this.#revision++;
    this.recent.append(this.#revision, this.#changes);
    this.#changes = [];
    return true;
  }

  /** Ends a group that cannot be finished: the state is wrong from here on. */
  abandonChanges(): void {
    this.#changing = false;
    this.#changes = [];
  }

  /** The entry of a key that exists now, else undefined. */
  live(key: string): KeyEntry | undefined {
    return this.index.live(key);
  }

  put(key: string, value: Uint8Array, lease: bigint): void {
    assert(this.#changing, "changes belong to a group");
    const modRevision = this.#revision + 1;
    const sub = this.#changes.length;
    const sizeBytes = recordSizeBytes(key, value);
    const before = this.index.get(key);
    if (before === undefined || before.tombstone) {
      const fields = putFields(key, modRevision, sub, modRevision, 1, lease, 0, 0, this.origin.author);
      this.#append(fields, value);
      this.permits.claims.created(fields);
      this.#renew(before, fields, sizeBytes, this.origin.author);
    } else {
      const { createRevision, version, sub: prevSub } = before;
      const prevRevision = before.modRevision;
      const fields = putFields(
        key,
        modRevision,
        sub,
        createRevision,
        version + 1,
        lease,
        prevRevision,
        prevSub,
        before.owner,
      );
      this.#append(fields, value);
      if (before.lease !== 0n && before.lease !== lease) this.leases.detach(before.lease, key);
      this.sizes.supersede(before, modRevision);
      this.#renew(before, fields, sizeBytes, this.origin.author);
    }
    // The string that the index holds: an equal one would take the memory of a long key once more.
    if (lease !== 0n) this.leases.attach(lease, before?.tombstone === false ? before.key : key);
    this.sizes.addLive({ key, sizeBytes, author: this.origin.author });
  }

  /** Deletes a key that exists. */
  delete(entry: KeyEntry): void {
    assert(this.#changing, "changes belong to a group");
    assert(!entry.tombstone, "only keys that exist are deleted");
    const { key } = entry;
    const modRevision = this.#revision + 1;
    const fields: RecordFields = {
      put: false,
      key,
      modRevision,
      sub: this.#changes.length,
      createRevision: 0,
      version: 0,
      lease: 0n,
      prevRevision: entry.modRevision,
      prevSub: entry.sub,
      owner: entry.owner,
    };
    this.#append(fields, NO_VALUE);
    if (entry.lease !== 0n) this.leases.detach(entry.lease, key);
    const sizeBytes = recordSizeBytes(key, NO_VALUE);
    this.sizes.supersede(entry, modRevision);
    this.sizes.addDeletion(sizeBytes, entry, modRevision);
    this.permits.claims.gone(entry);
    this.#renew(entry, fields, sizeBytes, this.origin.author);
  }

  #append(fields: RecordFields, value: Uint8Array): void {
    const bytes = this.#encoder.encode(fields, this.origin, value);
    this.#engine.put(Table.record, keyOfRecord(bytes), bytes);
    this.#changes.push(bytes);
    this.#digest.addRecord(bytes, this.permits.executionRules);
  }

  /** Makes the record the newest version of its key, which had this entry before. */
  #renew(before: KeyEntry | undefined, fields: RecordFields, sizeBytes: number, author: number): void {
    const { key, createRevision, modRevision, sub, version, lease, owner } = fields;
    const history = before && withOlder(before);
    const tombstone = !fields.put;
    if (before?.tombstone === false) this.permits.countVote(before, -1);
    if (!tombstone) this.permits.countVote({ key, sizeBytes, author }, 1);
    this.index.set(
      { key, createRevision, modRevision, sub, version, lease, owner, author, tombstone, sizeBytes, history },
      before,
    );
  }

  /** A record of the group of changes in progress, or a recent one. */
  #inMemory(revision: number, sub: number): Uint8Array | undefined {
    return revision > this.#revision ? this.#changes[sub]! : this.recent.get(revision, sub);
  }

  #held(revision: number, sub: number): Uint8Array | undefined {
    return this.#inMemory(revision, sub) ?? this.#engine.get(Table.record, recordKey(revision, sub));
  }

  /** Bytes of a record; its absence or damage is an EngineCorruptError. */
  #bytesOf(revision: number, sub: number): Uint8Array {
    const bytes = this.#held(revision, sub);
    if (bytes === undefined) {
      throw new EngineCorruptError(`the record of revision ${revision}.${sub} is missing; repair from peers`);
    }
    return bytes;
  }

  /** The newest value of a key that exists. A view, not a copy. */
  value(entry: KeyEntry): Uint8Array {
    return valueOfRecord(this.#bytesOf(entry.modRevision, entry.sub), entry.key);
  }

  keyValue(entry: KeyEntry): KeyValue {
    return keyValueOf(entry, this.value(entry));
  }

  /** The key as of a revision that is not compacted, or undefined when it did not exist then. */
  keyValueAt(entry: KeyEntry, revision: number): KeyValue | undefined {
    if (entry.modRevision <= revision) return entry.tombstone ? undefined : this.keyValue(entry);
    const position = positionAt(entry, revision);
    if (position === undefined) return undefined;
    const bytes = this.#bytesOf(position.revision, position.sub);
    return keyValueOfRecord(bytes, entry.key, position.revision, position.sub);
  }

  /** The record at a position that the index or a newer record names. */
  record(revision: number, sub: number): StoredRecord {
    const record = decodeRecord(this.#bytesOf(revision, sub), this);
    if (record.modRevision !== revision || record.sub !== sub) throw anotherRecord(revision, sub);
    return record;
  }

  /** Agreed time of a revision that is not compacted. A restored one has the time 0, and may have no record. */
  timeOf(revision: number): number {
    const held = this.#inMemory(revision, 0);
    if (held !== undefined) return timeOfRecord(held);
    const { damagedCount } = this.#engine;
    const isAbsent = this.#engine.get(Table.record, recordKey(revision, 0)) === undefined;
    return isAbsent && this.#engine.damagedCount === damagedCount ? 0 : this.record(revision, 0).timeMs;
  }

  /**
   * The version before a change: what a read one revision earlier would find. Where that revision is compacted it is given
   * while this master still holds it, so no execution may ask.
   */
  previousOf({ key, modRevision, prevRevision, prevSub }: StoredRecord): KeyValue | undefined {
    if (prevRevision === 0) return undefined;
    const isCompacted = modRevision <= this.#compactRevision;
    if (prevRevision === modRevision) {
      // A key can change several times in one revision (duplicate-keys.ts); watchers get what was before all of them.
      const entry = isCompacted ? undefined : this.index.get(key);
      return entry && this.keyValueAt(entry, modRevision - 1);
    }
    const bytes = isCompacted ? this.#held(prevRevision, prevSub) : this.#bytesOf(prevRevision, prevSub);
    return bytes && keyValueOfRecord(bytes, key, prevRevision, prevSub);
  }

  /** Compacts logically: older revisions can not be read any more. The caller checked the revision. */
  compact(revision: number): void {
    assert(revision > this.#compactRevision && revision <= this.#revision, "compaction goes forward");
    this.#compactRevision = revision;
    this.sizes.compact(revision);
  }

  /**
   * Builds the index, some of it at each step, from what was kept with this state, or from the records in the engine. Leases must
   * be there already.
   */
  *load(revision: number, compactRevision: number, state: Uint8Array | undefined): Generator<void, void> {
    this.loadCount++;
    this.index.clear();
    this.recent.clear();
    this.#changes = [];
    this.#digest.clear();
    this.#revision = revision;
    this.#compactRevision = compactRevision;
    this.sizes.reset(compactRevision);
    const isTaken = yield* takeIndex(this.#engine, this, state);
    this.uncheckedRevision = this.keptIndexRevision = isTaken ? revision : 0;
    if (!isTaken) {
      this.index.clear();
      this.sizes.reset(compactRevision);
      yield* this.#readRecords();
    }
    yield* this.attachLeases();
  }

  *#readRecords(): Generator<void, void> {
    let count = 0;
    let sizeBytes = 0;
    for (const entries of storedRecords(this.#engine, recordKey(0, 0), LAST_RECORD_KEY, LOAD_COUNT)) {
      for (const { key, value } of entries) {
        this.#loadEntry(key, value);
        sizeBytes += value.length;
      }
      count += entries.length;
      if (sizeBytes < LOAD_STEP_SIZE_BYTES && count < LOAD_STEP_COUNT) continue;
      count = 0;
      sizeBytes = 0;
      yield;
    }
  }

  /** Tells all leases which keys they have, some at each step. Nothing may change meanwhile. */
  *attachLeases(): Generator<void, void> {
    for (let from = ""; ;) {
      let left = LOAD_STEP_COUNT;
      this.index.scanLeased(from, ({ lease, key }) => {
        this.leases.attach(lease, key);
        left -= weightOf(key);
        if (left <= 0) from = `${key}\0`;
        return left > 0;
      });
      if (left > 0) return;
      yield;
    }
  }

  /** What is no record is left out, and counted: the others have the one that belongs there. */
  #loadEntry(key: Uint8Array, value: Uint8Array): void {
    try {
      this.#loadRecord(key, decodeRecord(value, this));
    } catch (error) {
      if (!(error instanceof EngineCorruptError)) throw error;
      this.damagedCount++;
    }
  }

  #loadRecord(key: Uint8Array, record: StoredRecord): void {
    if (!equalBytes(key, keyOfRecord(record.bytes)) || record.modRevision > this.#revision) {
      throw new EngineCorruptError(
        `a record of revision ${record.modRevision} is misplaced; repair from peers`,
      );
    }
    const put = record.type === "put";
    const sizeBytes = record.bytes.length;
    const entry = this.index.get(record.key);
    const { author } = record;
    if (entry !== undefined && !entry.tombstone) this.sizes.supersede(entry, record.modRevision);
    if (put) this.sizes.addLive({ key: record.key, sizeBytes, author });
    else this.sizes.addDeletion(sizeBytes, entry, record.modRevision);
    const fields: RecordFields = {
      put,
      key: record.key,
      modRevision: record.modRevision,
      sub: record.sub,
      createRevision: record.createRevision,
      version: record.version,
      lease: record.lease,
      prevRevision: record.prevRevision,
      prevSub: record.prevSub,
      owner: record.owner,
    };
    this.#renew(entry, fields, sizeBytes, author);
  }
}

function putFields(
  key: string,
  modRevision: number,
  sub: number,
  createRevision: number,
  version: number,
  lease: bigint,
  prevRevision: number,
  prevSub: number,
  owner: number,
): RecordFields {
  return { put: true, key, modRevision, sub, createRevision, version, lease, prevRevision, prevSub, owner };
}

function keyValueOf(entry: KeyEntry, value: Uint8Array): KeyValue {
  const { key, createRevision, modRevision, version, lease } = entry;
  return { key, createRevision, modRevision, version, value, lease };
}
