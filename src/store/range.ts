/**
 * Range reads, with etcd's order of work: range, then revision filters, then sorting, then the limit.
 */
import { compareBehind, compareBytes, sharedLength } from "../base/bytes.ts";
import { REQUEST_SIZE_BYTES_MAX } from "../base/limits.ts";
import { existedAt, type KeyEntry, ORDINARY_SIZE_BYTES } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { recordSizeBytes } from "./record.ts";
import {
  type KeyValue,
  type RangeRequest,
  type RangeResult,
  SortOrder,
  SortTarget,
  StoreError,
  StoreErrorCode,
} from "./types.ts";
import type { WorkBudget } from "./work-budget.ts";

/** So many keys are counted in the time in which a record is read: whole blocks. */
export const KEYS_COUNTED_PER_RECORD: number = 1 << 18;

/** At an old revision a key is compared some times, to bring deleted ones in order with the others. */
const MERGED_KEY_WEIGHT = 8;

/** End of a range for a scan: "\0" means all keys from the start on. */
export function scanEnd(rangeEnd: string): string | undefined {
  return rangeEnd === "\0" ? undefined : rangeEnd;
}

/** What counts of a pair where sizes are bounded: a key can be as long as a value. */
export function sizeBytesOf({ key, value }: KeyValue): number {
  return key.length + value.length;
}

/** Entries of keys that exist now in the range, in order. */
export function liveEntries(space: Keyspace, key: string, rangeEnd: string): KeyEntry[] {
  if (rangeEnd === "") {
    const entry = space.live(key);
    return entry === undefined ? [] : [entry];
  }
  const entries: KeyEntry[] = [];
  space.index.scan(key, scanEnd(rangeEnd), (entry) => {
    entries.push(entry);
    return true;
  });
  return entries;
}

/**
 * Reads a range. Throws StoreError when the revision is compacted or in the future. Where `answer` is given it counts
 * all that is looked at; once it refuses, the result is a part of the right one and of no use.
 */
export function readRange(space: Keyspace, request: RangeRequest, answer?: WorkBudget): RangeResult {
  const current = space.visibleRevision;
  const { revision: asked } = request;
  if (asked > current) throw new StoreError(StoreErrorCode.futureRevision);
  if (asked > 0 && asked < space.compactRevision) throw new StoreError(StoreErrorCode.compacted);
  const read = asked > 0 && asked < current ? readHistoric : readCurrent;
  return read(space, request, current, answer);
}

/** How many results to fetch at most: one more than the limit, so that `more` is known. */
export function fetchLimit(request: RangeRequest): number {
  return request.limit > 0 && !isReordered(request) && !hasFilters(request)
    ? request.limit + 1
    : Number.POSITIVE_INFINITY;
}

/** Whether another order than that of the keys was asked for. */
export function isReordered({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder !== SortOrder.none && (sortTarget !== SortTarget.key || sortOrder !== SortOrder.ascend);
}

/** Whether keys are left out by their revisions. */
export function hasFilters(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  );
}

function readCurrent(
  space: Keyspace,
  request: RangeRequest,
  revision: number,
  answer: WorkBudget | undefined,
): RangeResult {
  const { key, rangeEnd, countOnly } = request;
  const withValue = !isOfIndex(request);
  if (rangeEnd === "") {
    const entry = space.live(key);
    if (entry === undefined) return { revision, kvs: [], more: false, count: 0 };
    if (countOnly) return { revision, kvs: [], more: false, count: 1 };
    const kv = readPaid(space, entry, withValue, answer);
    return finish(request, kv === undefined ? [] : [kv], 1, revision, answer);
  }
  const end = scanEnd(rangeEnd);
  const count = space.index.countLive(key, end);
  answer?.take(Math.ceil(count / KEYS_COUNTED_PER_RECORD), 0);
  if (countOnly || count === 0) return { revision, kvs: [], more: false, count };
  const limit = fetchLimit(request);
  // As the first of a lock's queue is asked for: long keys and values behind it must not have that refused.
  if (request.limit > 0 && limit === Number.POSITIVE_INFINITY && request.sortTarget !== SortTarget.value) {
    // Kept, for to look a long key up again takes far longer than it counts.
    const entries = new Map<KeyValue, KeyEntry>();
    space.index.scan(key, end, (entry) => {
      if (answer?.take(1, 0) === false) return false;
      entries.set(keyOfEntry(entry), entry);
      return true;
    });
    const chosen = finish({ ...request, keysOnly: false }, [...entries.keys()], count, revision, answer);
    const kvs = chosen.kvs.flatMap((kv) => readPaid(space, entries.get(kv)!, withValue, answer, 0) ?? []);
    return { ...chosen, kvs };
  }
  const kvs: KeyValue[] = [];
  space.index.scan(key, end, (entry) => {
    const kv = readPaid(space, entry, withValue, answer);
    return kv !== undefined && kvs.push(kv) < limit;
  });
  return finish(request, kvs, count, revision, answer);
}

/** Undefined where it is refused, and then not read: else each of a thousand refused requests would read a long value. */
function readPaid(
  space: Keyspace,
  entry: KeyEntry,
  withValue: boolean,
  answer: WorkBudget | undefined,
  records = 1,
): KeyValue | undefined {
  const sizeBytes = withValue ? entry.sizeBytes - recordSizeBytes("", NO_VALUE) : entry.key.length;
  if (answer?.take(records, sizeBytes) === false) return undefined;
  return withValue ? space.keyValue(entry) : keyOfEntry(entry);
}

function readHistoric(
  space: Keyspace,
  request: RangeRequest,
  revision: number,
  answer: WorkBudget | undefined,
): RangeResult {
  const { key, rangeEnd, countOnly } = request;
  const limit = countOnly ? 0 : fetchLimit(request);
  const kvs: KeyValue[] = [];
  let count = 0;
  const visit = (entry: KeyEntry): boolean => {
    let kv: KeyValue | undefined;
    if (kvs.length < limit) {
      // The length of an older value shows only when it is read: once one was too long for the batch, each is taken for the longest.
      const mostBytes = entry.modRevision > request.revision ? REQUEST_SIZE_BYTES_MAX : entry.sizeBytes;
      if (answer?.hasRunOut === true && !answer.take(0, mostBytes)) return false;
      kv = space.keyValueAt(entry, request.revision);
      if (kv !== undefined) kvs.push(kv);
      if (kv !== undefined) count++;
    } else if (existedAt(entry, request.revision)) {
      count++;
    }
    // A deleted key is brought in order with the others, also one that is given.
    const isCompared = kv === undefined || (entry.tombstone && rangeEnd !== "");
    const comparedBytes = isCompared ? MERGED_KEY_WEIGHT * beyondOrdinary(entry.key.length) : 0;
    return answer?.take(1, Math.max(comparedBytes, kv === undefined ? 0 : sizeBytesOf(kv))) !== false;
  };
  if (rangeEnd === "") {
    const entry = space.index.get(key);
    if (entry !== undefined) visit(entry);
  } else {
    space.index.scanAll(key, scanEnd(rangeEnd), visit);
  }
  if (countOnly) return { revision, kvs: [], more: false, count };
  return finish(request, kvs, count, revision, answer);
}

/** Of so many bytes that are compared, those that counting a record does not pay for. */
function beyondOrdinary(sizeBytes: number): number {
  return Math.max(sizeBytes - ORDINARY_SIZE_BYTES, 0);
}

/** Filters, sorts and cuts what was fetched. */
function finish(
  request: RangeRequest,
  fetched: KeyValue[],
  count: number,
  revision: number,
  answer: WorkBudget | undefined,
): RangeResult {
  let kvs = hasFilters(request) ? fetched.filter((kv) => passes(request, kv)) : fetched;
  sort(request, kvs, answer);
  const more = request.limit > 0 && kvs.length > request.limit;
  if (more) kvs = kvs.slice(0, request.limit);
  return { revision, kvs: asAsked(request, kvs), more, count };
}

const NO_VALUE: Uint8Array = new Uint8Array(0);

/** Whether etcd answers from its index alone. Values are needed for sorting by them even when only keys are asked for. */
export function isOfIndex({ keysOnly, sortTarget }: RangeRequest): boolean {
  return keysOnly && sortTarget !== SortTarget.value;
}

/** What etcd's index knows of a key: neither its value nor its lease. */
export function keyOfEntry({ key, createRevision, modRevision, version }: KeyEntry): KeyValue {
  return { key, createRevision, modRevision, version, value: NO_VALUE, lease: 0n };
}

/** The keys as the request wants them. */
export function asAsked(request: RangeRequest, kvs: KeyValue[]): KeyValue[] {
  if (!request.keysOnly) return kvs;
  const withLease = !isOfIndex(request);
  return kvs.map((kv) => ({ ...kv, value: NO_VALUE, lease: withLease ? kv.lease : 0n }));
}

/** Whether the key passes the revision filters of the request. */
export function passes(request: RangeRequest, kv: KeyValue): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if (maxModRevision !== 0 && kv.modRevision > maxModRevision) return false;
  if (minModRevision !== 0 && kv.modRevision < minModRevision) return false;
  if (maxCreateRevision !== 0 && kv.createRevision > maxCreateRevision) return false;
  return minCreateRevision === 0 || kv.createRevision >= minCreateRevision;
}

function sort(request: RangeRequest, kvs: KeyValue[], answer: WorkBudget | undefined): void {
  const compare = comparisonOf(request, answer);
  if (request.sortTarget === SortTarget.key && compare !== undefined) kvs.reverse();
  else if (compare !== undefined) kvs.sort(compare);
}

export type CompareKeyValues = (a: KeyValue, b: KeyValue) => number;

/** How the keys of an answer are ordered; undefined when they stay as they come, by key. */
export function comparisonOf(
  { sortTarget, sortOrder }: RangeRequest,
  answer?: WorkBudget,
): CompareKeyValues | undefined {
  if (sortTarget === SortTarget.key && sortOrder !== SortOrder.descend) return undefined;
  // A target other than the key without an order is taken as ascending.
  const isPaid = sortTarget === SortTarget.value && answer !== undefined;
  const compare = isPaid ? byValuePaidFrom(answer) : COMPARE_BY[sortTarget];
  return sortOrder === SortOrder.descend ? (a, b) => compare(b, a) : compare;
}

/** Values that begin alike are read again for each comparison; once that is refused, their order is of no use. */
function byValuePaidFrom(answer: WorkBudget): CompareKeyValues {
  return (a, b) => {
    if (answer.refusal !== undefined) return 0;
    const shared = sharedLength(a.value, b.value);
    if (shared > ORDINARY_SIZE_BYTES) answer.take(0, beyondOrdinary(shared));
    return compareBehind(a.value, b.value, shared);
  };
}

const COMPARE_BY: Record<SortTarget, CompareKeyValues> = {
  [SortTarget.key]: (a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0),
  [SortTarget.version]: (a, b) => a.version - b.version,
  [SortTarget.create]: (a, b) => a.createRevision - b.createRevision,
  [SortTarget.mod]: (a, b) => a.modRevision - b.modRevision,
  [SortTarget.value]: (a, b) => compareBytes(a.value, b.value),
};
