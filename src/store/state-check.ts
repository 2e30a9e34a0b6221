/**
 * Holds all that this member has against the checkpoint that a quorum has signed: what lies in the engine, and what of it is
 * in memory. What is newer than that checkpoint is held against memory, and is in the next one.
 *
 * A pass goes on between batches, some records at each step. It ends at the first difference: whoever mends that one compares
 * everything.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { type ChunkReader, storedChunks, storedParts } from "./chunk-reader.ts";
import { type Difference, marksOf } from "./differences.ts";
import { type Engine, EngineCorruptError, Table } from "./engine.ts";
import { childrenOf, findIn, type HashTree, levelOf } from "./hash-tree.ts";
import { fitsIndex } from "./index-check.ts";
import type { KeptCheckpoint } from "./kept-checkpoint.ts";
import { keptRows } from "./kept-parts.ts";
import { weightOf } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { fitsLease, type LeaseBook } from "./lease-book.ts";
import { decodeRecord, recordKey } from "./record.ts";
import { revisionsOf } from "./record-chunks.ts";
import { isRowChunk, type Rows, RowTable } from "./rows.ts";
import { type Child, leafOf, leafOfRows } from "./state-tree.ts";

/** To look at a row takes as long as to read so many bytes. */
const ROW_COST_BYTES = 1024;
/** Entries of the index are held against their records up to so many bytes at a step. */
const ENTRIES_STEP_BYTES = 64 * ROW_COST_BYTES;
/** To pass an ordinary key takes as long as to read so many bytes. */
const PASSED_COST_BYTES = 16;
/** A chunk that has changed so often while it was read is read in one go: a client can change it before each checkpoint. */
const TRIES_IN_STEPS = 2;

/** What the state is held against, while the engine has nothing older than that any more. */
export interface CertifiedState {
  readonly kept: KeptCheckpoint;
  readonly compactRevision: number;
  readonly tree: HashTree;
}

export interface StateCheckParts {
  readonly engine: Engine;
  readonly hasher: Hasher;
  readonly space: Keyspace;
  readonly rows: Rows;
  readonly leases: LeaseBook;
  readonly reader: ChunkReader;
  /** Undefined while there is none, or nothing can be said for now. */
  readonly certified: () => CertifiedState | undefined;
  /** Whether there is one, whatever can be said for now. */
  readonly hasCheckpoint: () => boolean;
  /** Whether rows of this chunk may have changed since. */
  readonly hasChanged: (chunk: number) => boolean;
}

/** What is wrong in a state. */
export interface Damage {
  readonly what: string;
  /** Where it is known already which values. */
  readonly differences: readonly Difference[];
}

export interface CheckProgress {
  readonly checkedBytes: number;
  readonly totalBytes: number;
}

export class StateCheck {
  readonly #parts: StateCheckParts;
  #checkedBytes = 0;
  #totalBytes = 0;

  constructor(parts: StateCheckParts) {
    this.#parts = parts;
  }

  /** How far the pass is that was begun last. */
  get progress(): CheckProgress {
    return { checkedBytes: this.#checkedBytes, totalBytes: Math.max(this.#totalBytes, this.#checkedBytes) };
  }

  /**
   * Looks at everything. Each step yields what it cost, in bytes, and 0 while nothing can be said: go on later. Gives back
   * what is wrong, undefined if nothing is.
   */
  *pass(): Generator<number, Damage | undefined> {
    try {
      const what = yield* this.#everything();
      return typeof what === "string" ? { what, differences: [] } : what;
    } catch (error) {
      if (error instanceof EngineCorruptError) return { what: error.message, differences: [] };
      throw error;
    }
  }

  *#everything(): Generator<number, Damage | string | undefined> {
    this.#checkedBytes = 0;
    this.#totalBytes = 0;
    for (const node of yield* this.#beginNodes()) {
      const tree = (yield* this.#certified())?.tree ?? [];
      for (const chunk of childrenOf(tree, 1, node).map(({ number }) => number)) {
        const wrong = yield* this.#chunk(chunk);
        if (wrong !== undefined) return wrong;
      }
      // Also where a compaction has left nothing of it.
      yield ROW_COST_BYTES;
    }
    return (yield* this.#strangers()) ?? (yield* this.#recent()) ?? (yield* this.#entries());
  }

  /** Notes how much there is; gives only the numbers of the first level, or a pass of hours would keep a whole tree in memory. */
  *#beginNodes(): Generator<number, number[]> {
    const tree = (yield* this.#certified())?.tree ?? [];
    for (const { sizeBytes } of tree) this.#totalBytes += sizeBytes;
    return levelOf(tree, 1).map(({ number }) => number);
  }

  /** Waits until something can be said; undefined only where there is no checkpoint. */
  *#certified(): Generator<number, CertifiedState | undefined> {
    const { certified, hasCheckpoint } = this.#parts;
    while (hasCheckpoint() && certified() === undefined) yield 0;
    return certified();
  }

  /** One chunk as the checkpoint has it by then: a later one may take its place in the middle. */
  *#chunk(chunk: number): Generator<number, string | undefined> {
    for (let tries = 0; ;) {
      const certified = this.#parts.certified();
      if (certified === undefined) {
        yield 0;
        continue;
      }
      const leaf = findIn(certified.tree, 0, chunk);
      if (leaf === undefined) return undefined;
      // Not with each new checkpoint: where those come faster than a chunk is read, no pass would ever end.
      const isAnother = () => {
        const now = findIn(this.#parts.certified()?.tree ?? [], 0, chunk);
        return now === undefined || !equalBytes(now.hash, leaf.hash);
      };
      const steps = isRowChunk(chunk)
        ? this.#rowChunk(leaf)
        : this.#records(leaf, certified.kept.revision, isAnother);
      const result = yield* ++tries > TRIES_IN_STEPS ? inOneStep(steps) : steps;
      if (result === "again") continue;
      this.#checkedBytes += leaf.sizeBytes;
      return result;
    }
  }

  *#records(
    leaf: Child,
    revisionMax: number,
    isAnother: () => boolean,
  ): Generator<number, string | undefined> {
    const { hasher, reader } = this.#parts;
    const records: Uint8Array[] = [];
    for (const step of reader.stored(leaf.number, revisionMax)) {
      let costBytes = 0;
      for (const record of step) {
        const wrong = this.#inMemory(record);
        if (wrong !== undefined) return wrong;
        records.push(record);
        costBytes += record.length + ROW_COST_BYTES;
      }
      // The last step may be empty, and 0 says that the check waits.
      yield Math.max(costBytes, 1);
      if (isAnother()) return "again";
    }
    const found = leafOfRows(hasher, leaf.number, records);
    return equalBytes(found.hash, leaf.hash) ? undefined : differs(leaf.number);
  }

  /** A record that the state contains: the index has to lead to it. */
  #inMemory(bytes: Uint8Array): string | undefined {
    const { space, reader, certified } = this.#parts;
    const record = decodeRecord(bytes, space);
    if (fitsIndex(space, record)) return undefined;
    // What a later compaction removes is forgotten here first, until the next checkpoint is signed.
    const isCollecting = reader.collectedRevision > certified()!.compactRevision;
    return isCollecting && record.modRevision <= reader.collectedRevision ? undefined : misleads(record);
  }

  /** The other way round, once: an index that was kept on the disk may have entries that no record has made. */
  *#entries(): Generator<number, string | undefined> {
    const { engine, space } = this.#parts;
    let from: string | undefined = space.uncheckedRevision > 0 ? "" : undefined;
    while (from !== undefined) {
      const first: string = from;
      let costBytes = ROW_COST_BYTES;
      let wrong: string | undefined;
      from = undefined;
      space.index.scanAll(first, undefined, (entry) => {
        if (costBytes > ENTRIES_STEP_BYTES) {
          from = entry.key;
          return false;
        }
        // An execution has made it since. To look at those, too, would be to chase a quick writer.
        if (entry.modRevision > space.uncheckedRevision && entry.modRevision <= space.revision) {
          costBytes += weightOf(entry.key) * PASSED_COST_BYTES;
          return true;
        }
        const stored = engine.get(Table.record, recordKey(entry.modRevision, entry.sub));
        const record = stored && decodeRecord(stored, space);
        const isReal = record?.key === entry.key && entry.modRevision <= space.revision;
        if (!isReal || !fitsIndex(space, record)) wrong = misleads(entry);
        costBytes += entry.sizeBytes + ROW_COST_BYTES;
        this.#checkedBytes += entry.sizeBytes;
        return wrong === undefined;
      });
      if (wrong !== undefined) return wrong;
      yield costBytes;
    }
    space.uncheckedRevision = 0;
    return undefined;
  }

  *#rowChunk(leaf: Child): Generator<number, string | undefined> {
    const { engine, hasher } = this.#parts;
    const kept = keptRows(engine, leaf);
    const isKept = kept !== undefined && equalBytes(leafOf(hasher, leaf.number, kept).hash, leaf.hash);
    if (!isKept) return differs(leaf.number);
    const wrong = this.#rowsNow(leaf.number, kept);
    yield kept.length + ROW_COST_BYTES;
    return wrong;
  }

  /** The rows as they are now, `kept` being those of the checkpoint. */
  #rowsNow(chunk: number, kept: Uint8Array): string | undefined {
    const { rows, leases, hasChanged } = this.#parts;
    if (!hasChanged(chunk) && !equalBytes(rows.read(chunk), kept)) return differs(chunk);
    for (const { number, value } of rows.entriesOf(RowTable.lease, chunk)) {
      if (!fitsLease(leases, number, value)) return `lease row ${number} does not fit the lease in memory`;
    }
    return undefined;
  }

  /** What lies where the checkpoint has nothing. */
  *#strangers(): Generator<number, string | undefined> {
    const { engine, reader, certified } = this.#parts;
    const isFree = (...chunks: number[]) => {
      const tree = certified()?.tree;
      return tree !== undefined && chunks.every((chunk) => findIn(tree, 0, chunk) === undefined);
    };
    // What is written meanwhile is for the next pass, or a quick writer would keep this one from ending.
    const lastRevision = (yield* this.#certified())?.kept.revision ?? 0;
    for (const { chunk: group, readBytes } of storedChunks(engine, Table.record)) {
      const [first, last] = revisionsOf(group);
      if (first > lastRevision) break;
      yield ROW_COST_BYTES + readBytes;
      yield* this.#certified();
      if (!isFree(group)) continue;
      for (const part of storedParts(engine, first, Math.min(last, lastRevision))) {
        yield* this.#certified();
        const [found] = isFree(group, part) ? reader.stored(part, certified()!.kept.revision) : [];
        if (found !== undefined && found.length > 0) return differs(part);
        yield ROW_COST_BYTES;
      }
    }
    for (const { chunk, readBytes } of storedChunks(engine, Table.row)) {
      yield* this.#certified();
      const wrong = isFree(chunk) ? this.#rowsNow(chunk, new Uint8Array(0)) : undefined;
      if (wrong !== undefined) return wrong;
      yield ROW_COST_BYTES + readBytes;
    }
    return undefined;
  }

  /** What memory has of the newest revisions is what lies in the engine. */
  *#recent(): Generator<number, Damage | undefined> {
    const { engine, space, reader, hasher } = this.#parts;
    const last = space.revision;
    const certifiedRevision = this.#parts.certified()?.kept.revision ?? 0;
    for (let revision = space.recent.firstRevision; revision <= last; revision++) {
      let costBytes = ROW_COST_BYTES;
      // Some of it may have left memory, or been compacted, since the step before.
      const records = revision <= reader.collectedRevision ? [] : (space.recent.recordsOf(revision) ?? []);
      for (const bytes of records) {
        const record = decodeRecord(bytes, space);
        const stored = engine.get(Table.record, recordKey(revision, record.sub));
        if (stored === undefined || !equalBytes(stored, record.bytes) || !fitsIndex(space, record)) {
          const found = stored && decodeRecord(stored, space).value;
          return {
            what: `the record of revision ${revision}.${record.sub} is another one on the disk than in memory`,
            differences: [{ key: record.key, revision, ...marksOf(found, record.value, hasher) }],
          };
        }
        costBytes += stored.length + ROW_COST_BYTES;
        if (revision > certifiedRevision) this.#checkedBytes += stored.length;
      }
      yield costBytes;
    }
    return undefined;
  }
}

/** Does all steps at once, and yields what they cost together. */
function* inOneStep<T>(steps: Generator<number, T>): Generator<number, T> {
  let costBytes = ROW_COST_BYTES;
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) costBytes += step.value;
  yield costBytes;
  return step.value;
}

function differs(chunk: number): string {
  return `chunk ${chunk} does not have its certified hash`;
}

function misleads({ modRevision, sub }: { readonly modRevision: number; readonly sub: number }): string {
  return `the index in memory does not fit the record of revision ${modRevision}.${sub}`;
}
