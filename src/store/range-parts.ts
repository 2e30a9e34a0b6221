/**
 * Range reads in parts, for callers that have other things to do between them: the answer is the one that
 * `readRange` gives at the start, whatever is written meanwhile.
 */
import { existedAt, type KeyEntry, weightOf } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { mergeRuns } from "./merge-runs.ts";
import {
  asAsked,
  type CompareKeyValues,
  comparisonOf,
  fetchLimit,
  hasFilters,
  isOfIndex,
  keyOfEntry,
  passes,
  scanEnd,
  sizeBytesOf,
} from "./range.ts";
import { lostBytesOf } from "./size-book.ts";
import {
  type KeyValue,
  type RangeRequest,
  type RangeResult,
  SortTarget,
  StoreError,
  StoreErrorCode,
} from "./types.ts";

/** A part ends behind the first key with which it reaches one of these. */
export interface PartLimits {
  /** A long one counts as several. */
  readonly keysVisited: number;
  readonly keysRead: number;
  readonly sizeBytes: number;
}

/** About a millisecond. */
const PART_LIMITS: PartLimits = { keysVisited: 4096, keysRead: 256, sizeBytes: 256 * 1024 };
/** Keys merged in one part. */
const KEYS_MERGED = 64;
/** For so many bytes a key counts once more there: keys and values may be large, and equal nearly to the end. */
const MERGED_SIZE_BYTES = 4096;
/** So many are sorted anew with each part, and their values read at once when they are chosen. */
const FEW_KEYS = 4;
/** What the object of a key costs in memory beside its bytes. */
const KEY_VALUE_SIZE_BYTES = 200;

export interface RangePart {
  /** What comes next in the answer; nothing while a sorted one is put in order. The read keeps it until the next part, unless it is emptied. */
  readonly kvs: KeyValue[];
  /** Memory that the read holds on to for later parts. */
  readonly heldSizeBytes: number;
}

type Parts<T> = Generator<RangePart, T, void>;

/**
 * Reads a range as of now, or of `at`, a revision that was the current one when the caller began. What it returns
 * at the end holds the last keys of the answer; a short answer is all there. Throws StoreError, also later on:
 * `compacted` when a compaction overtakes the read.
 */
export function* readRangeInParts(
  space: Keyspace,
  request: RangeRequest,
  at: number = space.visibleRevision,
  limits: PartLimits = PART_LIMITS,
): Parts<RangeResult> {
  if (request.revision > at) throw new StoreError(StoreErrorCode.futureRevision);
  const walkOf = () => new Walk(space, request, request.revision > 0 ? request.revision : at, limits);
  const walk = walkOf();
  const limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  const compare = comparisonOf(request);
  // Before it is read, or a page would be kept meanwhile. Its last keys come with the count: kube-apiserver reads no further in a
  // stream once it has those it asked for.
  const isReadWhole = request.limit <= 0 && !request.countOnly;
  const count = walk.knownCount ?? (isReadWhole ? undefined : yield* counted(walkOf()));
  let read: Read = NOTHING;
  if (!request.countOnly) {
    read = yield* compare === undefined
      ? inKeyOrder(walk, limit, hasFilters(request) ? undefined : count)
      : sorted(walk, limit, fetchLimit(request), compare);
  }
  return { revision: at, kvs: read.kvs, more: read.found > limit, count: count ?? walk.existing };
}

function* counted(walk: Walk): Parts<number> {
  for (walk.count(); !walk.done; walk.count()) yield { kvs: [], heldSizeBytes: walk.heldSizeBytes };
  return walk.existing;
}

/** What is known when all that belongs into an answer was read. */
interface Read {
  /** The last keys of the answer, which were not given yet. */
  readonly kvs: KeyValue[];
  /** Keys that were found, up to the limit and at least one more if there is one. */
  readonly found: number;
}

const NOTHING: Read = { kvs: [], found: 0 };

/**
 * @param count how many keys the answer would have without a limit, where that is known. Then the read ends with the last one, and
 * does not look for another: that one might begin a part, and the last keys would have gone without the count.
 */
function* inKeyOrder(walk: Walk, limit: number, count: number | undefined): Parts<Read> {
  const foundMax = count === undefined ? limit + 1 : Math.min(limit, count);
  for (let found = 0; ;) {
    // At once as they are asked for: nobody counts the values of keys that come without them.
    const kvs = walk.asAsked(walk.read(foundMax - found));
    found += kvs.length;
    if (found > limit) kvs.pop();
    if (walk.done || found >= foundMax) return { kvs, found: count ?? found };
    yield { kvs, heldSizeBytes: walk.heldSizeBytes };
  }
}

/** @param fetchMax how many keys are looked at: etcd sorts the first ones alone where no order is asked for */
function* sorted(walk: Walk, limit: number, fetchMax: number, compare: CompareKeyValues): Parts<Read> {
  let found = 0;
  let heldCount = 0;
  let heldSizeBytes = 0;
  const runs: KeyValue[][] = [];
  for (;;) {
    const read = walk.read(fetchMax - found);
    found += read.length;
    // Else the best of every part is held, and each long value is a part: whoever asks who leads would hold all that wait.
    const before = limit <= FEW_KEYS ? runs.pop() : undefined;
    if (before !== undefined) heldCount = heldSizeBytes = 0;
    const run = (before?.concat(read) ?? read).sort(compare);
    // What comes behind the limit in a part does so in the whole.
    if (run.length > limit) run.length = limit;
    // Those that have lost would be kept, and not counted.
    if (before !== undefined) before.length = read.length = 0;
    heldCount += run.length;
    heldSizeBytes += heldBytesOf(run);
    if (run.length > 0) runs.push(run);
    if (walk.done || found >= fetchMax) break;
    yield { kvs: [], heldSizeBytes };
    if (heldCount < 2 * limit) continue;
    // Parts of long values have fewer keys than the limit: all of the range would be held.
    runs.push(yield* merged(runs, limit, compare, heldSizeBytes));
    [heldCount, heldSizeBytes] = [limit, heldBytesOf(runs[0]!)];
  }
  const chosen = yield* merged(runs, limit, compare, heldSizeBytes);
  const all = walk.withValues(chosen);
  if (heldCount > limit) heldSizeBytes = heldBytesOf(chosen);
  if (all !== chosen) heldSizeBytes += heldBytesOf(all);
  for (let from = 0; ;) {
    const to = walk.endOfPart(all, from);
    const kvs = walk.asAsked(all.slice(from, to));
    if (to === all.length) return { kvs, found };
    yield { kvs, heldSizeBytes };
    from = to;
  }
}

/** The first so many keys of all runs. Those are emptied, or the keys that have lost would be kept. */
function* merged(
  runs: KeyValue[][],
  limit: number,
  compare: CompareKeyValues,
  heldSizeBytes: number,
): Parts<KeyValue[]> {
  const weightOfKey = (kv: KeyValue) => 1 + Math.floor(sizeBytesOf(kv) / MERGED_SIZE_BYTES);
  const merging = mergeRuns(runs, limit, compare, KEYS_MERGED, weightOfKey);
  let next = merging.next();
  for (; !next.done; next = merging.next()) yield { kvs: [], heldSizeBytes };
  for (const run of runs.splice(0)) if (run !== next.value) run.length = 0;
  return next.value;
}

function heldBytesOf(kvs: readonly KeyValue[]): number {
  return kvs.reduce((sum, kv) => sum + KEY_VALUE_SIZE_BYTES + sizeBytesOf(kv) + lostBytesOf(kv.key), 0);
}

/** A way through the keys of a range as of one revision, with stops. */
class Walk {
  readonly limits: PartLimits;
  /** How many keys there are, where that is known without looking at each. */
  readonly knownCount: number | undefined;
  /** Keys that existed, of those passed so far. */
  existing = 0;
  done = false;
  readonly #space: Keyspace;
  readonly #request: RangeRequest;
  readonly #revision: number;
  readonly #end: string | undefined;
  /** As the first of a lock's queue is asked for: the values of those behind it are never read. */
  readonly #choosesFirst: boolean;
  /** The key behind which it goes on. Not the one that would follow it: that is a copy, and a key may have a megabyte. */
  #last: string | undefined;

  constructor(space: Keyspace, request: RangeRequest, revision: number, limits: PartLimits) {
    this.#space = space;
    this.#request = request;
    this.#revision = revision;
    this.limits = limits;
    this.#end = request.rangeEnd === "" ? `${request.key}\0` : scanEnd(request.rangeEnd);
    const isOfFew = request.limit > 0 && request.limit <= FEW_KEYS && comparisonOf(request) !== undefined;
    this.#choosesFirst = isOfFew && request.sortTarget !== SortTarget.value && !request.keysOnly;
    this.#checkReadable();
    if (revision === space.visibleRevision) {
      this.knownCount = space.index.countLive(request.key, this.#end);
      this.done = this.knownCount === 0;
    }
  }

  /** The key behind which it goes on: once that is deleted and compacted, nobody else has it. */
  get heldSizeBytes(): number {
    return this.#last?.length ?? 0;
  }

  #checkReadable(): void {
    if (this.#revision < this.#space.compactRevision) throw new StoreError(StoreErrorCode.compacted);
  }

  /** Visits keys until `visit` returns false or enough were visited. */
  #scan(visit: (entry: KeyEntry) => boolean): void {
    this.#checkReadable();
    let left = this.limits.keysVisited;
    let visited = this.#last;
    let last: string | undefined;
    const counted = (entry: KeyEntry): boolean => {
      const wasVisited = entry.key === visited;
      // Only the first can be, and long keys are dear to compare.
      visited = undefined;
      if (wasVisited) return true;
      const more = visit(entry) && (left -= weightOf(entry.key)) > 0;
      if (!more) last = entry.key;
      return more;
    };
    const { index, visibleRevision } = this.#space;
    // What was deleted since belongs to the answer.
    const from = this.#last ?? this.#request.key;
    if (visibleRevision === this.#revision) index.scan(from, this.#end, counted);
    else index.scanAll(from, this.#end, counted);
    this.done = last === undefined;
    this.#last = last;
  }

  /** The next part of the keys that pass the filters, at most so many. */
  read(countMax: number): KeyValue[] {
    const kvs: KeyValue[] = [];
    const { keysRead, sizeBytes } = this.limits;
    const most = Math.min(countMax, keysRead);
    let readBytes = 0;
    this.#scan((entry) => {
      const kv = this.#keyValue(entry);
      if (kv === undefined) return true;
      this.existing++;
      if (passes(this.#request, kv)) kvs.push(kv);
      readBytes += sizeBytesOf(kv);
      return kvs.length < most && readBytes < sizeBytes;
    });
    return kvs;
  }

  #keyValue(entry: KeyEntry): KeyValue | undefined {
    const isCurrent = entry.modRevision <= this.#revision && !entry.tombstone;
    if (isCurrent && (this.#choosesFirst || isOfIndex(this.#request))) return keyOfEntry(entry);
    return this.#space.keyValueAt(entry, this.#revision);
  }

  /** The keys that were chosen, whole. */
  withValues(kvs: KeyValue[]): KeyValue[] {
    if (!this.#choosesFirst) return kvs;
    this.#checkReadable();
    return kvs.map(({ key }) => this.#space.keyValueAt(this.#space.index.get(key)!, this.#revision)!);
  }

  /** Passes the next part of the keys and only counts them. */
  count(): void {
    this.#scan((entry) => {
      if (existedAt(entry, this.#revision)) this.existing++;
      return true;
    });
  }

  /** Where the part of keys that were read ends that begins at `from`. */
  endOfPart(kvs: readonly KeyValue[], from: number): number {
    const end = Math.min(kvs.length, from + this.limits.keysRead);
    let sizeBytes = 0;
    for (let at = from; at < end; at++) {
      sizeBytes += this.#request.keysOnly ? kvs[at]!.key.length : sizeBytesOf(kvs[at]!);
      if (sizeBytes >= this.limits.sizeBytes) return at + 1;
    }
    return end;
  }

  /** The keys as the request wants them. */
  asAsked(kvs: KeyValue[]): KeyValue[] {
    return asAsked(this.#request, kvs);
  }
}
