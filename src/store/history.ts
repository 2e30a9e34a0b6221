/**
 * The whole history that a compaction has left, in its order: what etcd's hash of the keys covers, and its snapshots hold.
 * Read in parts, with other work between them.
 */
import { type ChunkReader, storedRecords } from "./chunk-reader.ts";
import type { Engine } from "./engine.ts";
import type { Hold } from "./garbage-removal.ts";
import { type KeyIndex, lastVersionAt } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { decodeRecord, recordKey, type StoredRecord } from "./record.ts";
import { StoreError, StoreErrorCode } from "./types.ts";

type Collected = Pick<ChunkReader, "collectedRevision">;
type Parts = Generator<readonly StoredRecord[], void, void>;

/** Little is read at once: many hashes and snapshots may be under way. */
const SELECTED_SIZE_BYTES = 256 * 1024;

/** Whether this is the newest version of its key at a revision, which is not below the compacted one. */
function isNewestAt(index: KeyIndex, { key, modRevision, sub }: StoredRecord, revision: number): boolean {
  const entry = index.get(key);
  if (entry === undefined) return false;
  if (entry.modRevision <= revision) return entry.modRevision === modRevision && entry.sub === sub;
  const { history = [] } = entry;
  const newest = lastVersionAt(history, revision);
  return newest >= 0 && history[newest] === modRevision && Math.floor(history[newest + 1]! / 2) === sub;
}

/**
 * The records up to a revision of which `counts` is true. Throws StoreError `compacted` once the garbage of a later compaction than this
 * is collected. That is at a checkpoint: until then index and engine have all that it removes.
 */
function* select(
  space: Keyspace,
  engine: Engine,
  collected: Collected,
  revision: number,
  compactRevision: number,
  counts: (record: StoredRecord) => boolean,
): Parts {
  const { loadCount } = space;
  const end = recordKey(revision + 1, 0);
  for (const entries of storedRecords(engine, recordKey(0, 0), end, undefined, SELECTED_SIZE_BYTES)) {
    if (collected.collectedRevision > compactRevision || space.loadCount !== loadCount) {
      throw new StoreError(StoreErrorCode.compacted);
    }
    yield entries.map(({ value }) => decodeRecord(value, space)).filter(counts);
  }
}

/**
 * What etcd's HashKV covers at a revision: all that was changed since the compaction, and of older versions those that are
 * still the newest of their keys. Where no key exists then, etcd takes all that the compaction has left.
 */
export function hashedHistory(
  space: Keyspace,
  engine: Engine,
  collected: Collected,
  revision: number,
  isEmpty: boolean,
): Parts {
  const { index, compactRevision } = space;
  const upTo = isEmpty ? compactRevision : revision;
  return select(space, engine, collected, revision, compactRevision, (record) => {
    if (record.modRevision > compactRevision) return true;
    return record.type === "put" && isNewestAt(index, record, upTo);
  });
}

/** The history as it is at one moment. It can be read twice, and the second time whatever was compacted meanwhile. */
export class FixedHistory {
  readonly revision: number;
  readonly compactRevision: number;
  readonly #space: Keyspace;
  readonly #engine: Engine;
  readonly #collected: Collected;
  readonly #loadCount: number;
  readonly #keyCount: number;
  readonly #hold: Hold;
  /** For each record at or below the compaction that the engine has, in order, whether it is garbage: eight a byte. */
  readonly #garbage: number[] = [];

  /** `hold` is released when nothing is read any more: until then no record leaves the engine. */
  constructor(space: Keyspace, engine: Engine, collected: Collected, hold: Hold) {
    this.#collected = collected;
    this.#space = space;
    this.#engine = engine;
    this.#hold = hold;
    this.revision = space.revision;
    this.compactRevision = space.compactRevision;
    this.#loadCount = space.loadCount;
    this.#keyCount = space.index.liveCount;
  }

  /** Another state has taken the place of this one, or too much was compacted since. */
  get isGone(): boolean {
    return this.#space.loadCount !== this.#loadCount || this.#hold.isBroken();
  }

  /**
   * The first time; throws StoreError `compacted` when a compaction and a checkpoint come between: then another one has to be begun.
   * Notes damage where the records do not come to the keys of the index: no checksum shows one that is gone.
   */
  *first(): Parts {
    let newestCount = 0;
    let liveCount = 0;
    for (const records of this.#left()) {
      for (const record of records) {
        const isNew = record.modRevision > this.compactRevision;
        if (record.type === "delete") liveCount -= Number(isNew && record.prevRevision > 0);
        else {
          liveCount += Number(!isNew || record.prevRevision === 0);
          newestCount += Number(isNewestAt(this.#space.index, record, this.revision));
        }
      }
      yield records;
    }
    const isMissing = newestCount !== this.#keyCount || liveCount !== this.#keyCount;
    if (isMissing && !this.isGone) this.#space.damagedCount++;
  }

  #left(): Parts {
    const { index } = this.#space;
    let seen = 0;
    return select(
      this.#space,
      this.#engine,
      this.#collected,
      this.revision,
      this.compactRevision,
      (record) => {
        if (record.modRevision > this.compactRevision) return true;
        const isLeft =
          isNewestAt(index, record, this.compactRevision) &&
          // A deletion at the very revision stays for watchers that start there.
          (record.type === "put" || record.modRevision === this.compactRevision);
        if (seen % 8 === 0) this.#garbage.push(0);
        if (!isLeft) this.#garbage[this.#garbage.length - 1]! |= 1 << (seen % 8);
        seen++;
        return isLeft;
      },
    );
  }

  /** The same records again. The caller looks at `isGone` before each step. */
  *again(): Parts {
    let seen = 0;
    const isLeft = (record: StoredRecord): boolean => {
      if (record.modRevision > this.compactRevision) return true;
      const bits = this.#garbage[Math.floor(seen / 8)]!;
      return (bits & (1 << (seen++ % 8))) === 0;
    };
    const end = recordKey(this.revision + 1, 0);
    for (const entries of storedRecords(this.#engine, recordKey(0, 0), end, undefined, SELECTED_SIZE_BYTES)) {
      yield entries.map(({ value }) => decodeRecord(value, this.#space)).filter(isLeft);
    }
  }

  release(): void {
    this.#hold.release();
  }
}
