/**
 * The state as a file that etcd's tools restore: the history since the last compaction, leases, users and roles, and what
 * etcd notes beside them. All rows are gone through twice, for the file begins with its size; little of it is ever in memory.
 */
import { bigFieldSize, numberFieldSize, writer } from "../../grpc/protobuf/proto-writer.ts";
import type { FixedHistory } from "../../store/history.ts";
import type { Store } from "../../store/store.ts";
import { type AuthRows, authRows, rowsSizeOf } from "./auth-rows.ts";
import { type BoltLayout, LeafPlan, LeafWriter, layOut } from "./bolt-file.ts";
import type { Row } from "./bolt-format.ts";
import { encodeRow, revisionKey, revisionMark, rowKeySize, rowValueSize } from "./revision-rows.ts";

/** Leases that are gone through between two pauses. */
const PART_ROWS = 1024;
/** What a planned leaf takes in memory. */
const PLANNED_LEAF_SIZE_BYTES = 200;
/** For so many bytes in the store a plan takes one. */
const STORED_BYTES_PER_PLANNED = 256;

/** Buckets that etcd wants to be there and that have nothing to say here. */
const EMPTY_BUCKETS = ["alarm", "cluster", "members", "members_removed"] as const;

interface ListedLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
}

/** What a file says of itself. etcd 3.7 has the same rows and raises it; 3.6 does not start on a later one, and 3.5 does not look. */
export const FILE_VERSION = "3.6.0";
/** etcd's longest: 285 years. */
export const LONGEST_TTL_SECONDS = 9_000_000_000;
const NO_AUTH: AuthRows = { notes: [], users: [], roles: [] };

export class SnapshotFile {
  readonly #store: Store;
  readonly #isForMirror: boolean;
  readonly #history: FixedHistory;
  readonly #version: string;
  #auth = NO_AUTH;
  /** Until the rows are made: it keeps the store's objects. */
  #authParts: Generator<void, AuthRows, void> | undefined;
  readonly #authSizeBytes: number;
  /** Of each lease its id, then its time to live. Not the store's objects, which would stay when the leases end. */
  #leases = new BigInt64Array(0);
  /** Where no record has the newest revision. */
  #lastRow: Row | undefined;
  #layout: BoltLayout | undefined;

  /**
   * Of the state as it is now. `release` has to be called once it is not needed any more.
   *
   * @param isForMirror for an etcd that only follows: it has no users, and ends no lease by itself
   */
  constructor(store: Store, version: string, isForMirror = false) {
    this.#store = store;
    this.#version = version;
    this.#isForMirror = isForMirror;
    this.#authParts = isForMirror ? undefined : authRows(store.auth);
    this.#authSizeBytes = isForMirror ? 0 : rowsSizeOf(store.auth);
    this.#history = store.fixHistory();
  }

  /** Nothing can be read any more: see FixedHistory.isGone. And an engine leaves out a damaged record without a word. */
  get isGone(): boolean {
    return this.#history.isGone || this.#store.isDamaged;
  }

  get sizeBytes(): number {
    return this.#layout!.sizeBytes;
  }

  /** About the most that `plan` takes, known before it begins. */
  get planningSizeBytes(): number {
    const { leaseListSizeBytes, quotaUsedBytes } = this.#store;
    return leaseListSizeBytes + Math.ceil(quotaUsedBytes / STORED_BYTES_PER_PLANNED) + this.#authSizeBytes;
  }

  release(): void {
    this.#history.release();
  }

  /**
   * Finds out how the file is laid out; gives the memory that it takes. Throws StoreError `compacted` when a compaction
   * comes between.
   */
  *plan(): Generator<void, number, void> {
    const leases = yield* this.#planLeases();
    const keys = yield* this.#planKeys();
    // Behind the history, which a compaction can overtake.
    if (this.#authParts !== undefined) this.#auth = yield* this.#authParts;
    this.#authParts = undefined;
    const { notes, users, roles } = this.#auth;
    this.#layout = layOut([
      { name: "key", plan: keys },
      { name: "lease", plan: leases },
      { name: "authUsers", plan: planOf(users) },
      { name: "authRoles", plan: planOf(roles) },
      { name: "auth", rows: notes },
      { name: "meta", rows: this.#notes() },
      ...EMPTY_BUCKETS.map((name) => ({ name, rows: [] })),
    ]);
    const leafCount = keys.leaves.length + leases.leaves.length;
    const listedBytes = this.#leases.byteLength + this.#authSizeBytes;
    return leafCount * PLANNED_LEAF_SIZE_BYTES + listedBytes;
  }

  *#planKeys(): Generator<void, LeafPlan, void> {
    const plan = new LeafPlan();
    let lastRevision = 1;
    for (const records of this.#history.first()) {
      for (const record of records) {
        const { modRevision, sub, type } = record;
        plan.add(rowKeySize(record), rowValueSize(record), () =>
          revisionKey(modRevision, sub, type === "delete"),
        );
        lastRevision = modRevision;
      }
      yield;
    }
    if (lastRevision < this.#history.revision) {
      const { key } = (this.#lastRow = revisionMark(this.#history.revision));
      plan.add(key.length, 0, () => key);
    }
    return plan;
  }

  *#planLeases(): Generator<void, LeafPlan, void> {
    // The first part fixes them: nothing has happened since the history was.
    const sorted = yield* this.#store.leasesById();
    this.#leases = new BigInt64Array(2 * sorted.length);
    const plan = new LeafPlan();
    for (const [i, { id, ttlSeconds }] of sorted.entries()) {
      const lease = { id, ttlSeconds: this.#isForMirror ? LONGEST_TTL_SECONDS : ttlSeconds };
      this.#leases[2 * i] = id;
      this.#leases[2 * i + 1] = BigInt(lease.ttlSeconds);
      plan.add(8, leaseSize(lease), () => leaseKey(lease));
      if (i % PART_ROWS === PART_ROWS - 1) yield;
    }
    return plan;
  }

  /** What etcd notes of a database. Its tools put the members and the position in the log in when they restore it. */
  #notes(): Row[] {
    const first = Buffer.from([0, 0, 0, 0, 0, 0, 0, 1]);
    const rows: { readonly key: string; readonly value: Buffer }[] = [
      { key: "consistent_index", value: first },
      { key: "storageVersion", value: Buffer.from(this.#version) },
      { key: "term", value: first },
    ];
    const { compactRevision } = this.#history;
    if (compactRevision > 0) {
      const value = revisionKey(compactRevision, 0);
      rows.push({ key: "finishedCompactRev", value }, { key: "scheduledCompactRev", value });
    }
    return rows
      .map(({ key, value }) => ({ key: Buffer.from(key), value }))
      .sort((a, b) => Buffer.compare(a.key, b.key));
  }

  /** The file, after `plan`; undefined where a part of the work gave no piece of it. The caller looks at `isGone` each time. */
  *pieces(): Generator<Buffer | undefined, void, void> {
    const { head, tail, firstPages } = this.#layout!;
    yield head;
    yield* leaves(firstPages[0]!, this.#keyRows());
    yield* leaves(firstPages[1]!, this.#leaseRows());
    yield* leaves(firstPages[2]!, this.#auth.users);
    yield* leaves(firstPages[3]!, this.#auth.roles);
    yield* tail;
  }

  *#keyRows(): Generator<Row | undefined, void, void> {
    for (const records of this.#history.again()) {
      for (const record of records) {
        const row = encodeRow(record);
        const keySizeBytes = rowKeySize(record);
        yield { key: row.subarray(0, keySizeBytes), value: row.subarray(keySizeBytes) };
      }
      yield undefined;
    }
    if (this.#lastRow !== undefined) yield this.#lastRow;
  }

  *#leaseRows(): Generator<Row, void, void> {
    for (let at = 0; at < this.#leases.length; at += 2) {
      const lease = { id: this.#leases[at]!, ttlSeconds: Number(this.#leases[at + 1]) };
      yield { key: leaseKey(lease), value: encodeLease(lease) };
    }
  }
}

function planOf(rows: readonly Row[]): LeafPlan {
  const plan = new LeafPlan();
  for (const { key, value } of rows) plan.add(key.length, value.length, () => key);
  return plan;
}

/** The leaves of a bucket. A row that is undefined is a pause. */
function* leaves(
  firstPage: number,
  rows: Iterable<Row | undefined>,
): Generator<Buffer | undefined, void, void> {
  const writer = new LeafWriter(firstPage);
  let isEmpty = true;
  for (const row of rows) {
    const leaf = row && writer.add(row);
    isEmpty &&= row === undefined;
    if (leaf !== undefined || row === undefined) yield leaf;
  }
  if (!isEmpty) yield writer.end();
}

function leaseKey({ id }: ListedLease): Buffer {
  const key = Buffer.alloc(8);
  key.writeBigInt64BE(id);
  return key;
}

/** leasepb.Lease: id and time to live, all of which a restored lease has again. */
function leaseSize({ id, ttlSeconds }: ListedLease): number {
  return bigFieldSize(id) + numberFieldSize(ttlSeconds);
}

function encodeLease(lease: ListedLease): Buffer {
  writer.begin(leaseSize(lease));
  writer.bigField(0x08, lease.id);
  writer.numberField(0x10, lease.ttlSeconds);
  return writer.finish();
}
