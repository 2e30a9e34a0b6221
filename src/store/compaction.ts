/**
 * Physical compaction: finds, in slices, what a logical compaction left without use. The index forgets it at
 * once; the records go later (state-digest.ts), oldest first, so that a crash in between never brings a
 * deleted key back.
 */
import { readU32, readU53 } from "../base/bytes.ts";
import type { KeyEntry, Versions } from "./key-index.ts";
import { lastVersionAt, weightOf } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { LargeMap } from "./large-map.ts";
import { RECORD_KEY_SIZE_BYTES, type StoredRecord } from "./record.ts";
import { partOf } from "./record-chunks.ts";
import { KEY_COST_BYTES, lostBytesOf, VERSION_COST_BYTES } from "./size-book.ts";
import { CHUNK_ROWS } from "./state-tree.ts";

/** Bits of a number that V8 keeps without a box. */
const WORD_BITS = 30;
/** Some 10 MB, for up to 8 million revisions. */
const DROPPED_WORDS_MAX = 1 << 18;

/** Whether the index still names this record; once garbage was collected, the others are garbage. */
export function isIndexed(space: Keyspace, record: StoredRecord): boolean {
  const { modRevision, sub } = record;
  const entry = space.index.get(record.key);
  if (entry === undefined) return false;
  if (entry.modRevision === modRevision && entry.sub === sub) return true;
  const { history } = entry;
  if (history === undefined) return false;
  for (let at = lastVersionAt(history, modRevision); at >= 0 && history[at] === modRevision; at -= 2) {
    if (Math.floor(history[at + 1]! / 2) === sub) return true;
  }
  return false;
}

/** Walks over all keys and lets the index forget what a compaction at `revision` removes. */
export class GarbageCollector {
  /** Groups of records in which there is garbage now, until they are read. */
  readonly groups = new LargeMap<number, true>();
  /** Of those that have several chunks, the chunks. */
  readonly parts = new Map<number, Set<number>>();
  /** What all that took in the index. It would again after a start, as long as its records are on the disk. */
  forgottenBytes = 0;
  readonly #space: Keyspace;
  readonly #revision: number;
  readonly #split: ReadonlySet<number>;
  /** A bit for each revision whose first record the index has forgotten, as far as there is room. */
  readonly #dropped = new Map<number, number>();
  #next = "";
  #left = 0;

  /** `split` has the groups of several chunks. */
  constructor(space: Keyspace, revision: number, split: ReadonlySet<number>) {
    this.#space = space;
    this.#revision = revision;
    this.#split = split;
  }

  /** Visits at most `countMax` changed keys, fewer long ones, and a bounded number of their versions; true when there are more. */
  work(countMax: number): boolean {
    const gone: KeyEntry[] = [];
    const shortened: KeyEntry[] = [];
    this.#left = countMax;
    let more = false;
    const { index } = this.#space;
    index.scanChanged(this.#next, (entry) => {
      if (this.#left <= 0) {
        this.#next = entry.key;
        more = true;
        return false;
      }
      this.#left -= weightOf(entry.key);
      const left = this.#collect(entry);
      if (left === undefined) gone.push(entry);
      else if (left !== entry) shortened.push(left);
      return true;
    });
    for (const entry of gone) index.remove(entry);
    for (const entry of shortened) index.set(entry, entry);
    return more;
  }

  /** True where the record under this key is garbage for sure, and need not be read. Of the others `isIndexed` tells. */
  hasDropped(key: Uint8Array): boolean {
    // Most revisions have one record, and in Kubernetes nearly all.
    if (key.length !== RECORD_KEY_SIZE_BYTES || readU32(key, 8) !== 0) return false;
    const revision = readU53(key, 0);
    return ((this.#dropped.get(Math.floor(revision / WORD_BITS)) ?? 0) & (1 << (revision % WORD_BITS))) !== 0;
  }

  /** Collects the versions of one key that go; gives what is left, undefined when all of it goes. */
  #collect(entry: KeyEntry): KeyEntry | undefined {
    const { history } = entry;
    if (entry.modRevision <= this.#revision) {
      if (history !== undefined) this.#drop(history, history.length);
      // A deletion at the very revision stays for watchers that start there.
      if (!entry.tombstone || entry.modRevision === this.#revision) return { ...entry, history: undefined };
      this.#dropVersion(entry.modRevision, entry.sub);
      this.forgottenBytes += KEY_COST_BYTES + entry.key.length + lostBytesOf(entry.key);
      return undefined;
    }
    if (history === undefined) return entry;
    const newest = lastVersionAt(history, this.#revision);
    if (newest < 0) return entry;
    const isOldTombstone = history[newest + 1]! % 2 === 1 && history[newest]! < this.#revision;
    const end = isOldTombstone ? newest + 2 : newest;
    if (end === 0) return entry;
    this.#drop(history, end);
    return { ...entry, history: end === history.length ? undefined : history.slice(end) };
  }

  #drop(history: Versions, end: number): void {
    for (let i = 0; i < end; i += 2) this.#dropVersion(history[i]!, Math.floor(history[i + 1]! / 2));
  }

  #dropVersion(revision: number, sub: number): void {
    this.#left--;
    this.forgottenBytes += VERSION_COST_BYTES;
    if (sub === 0 && revision > this.#space.keptIndexRevision && this.#dropped.size < DROPPED_WORDS_MAX) {
      const word = Math.floor(revision / WORD_BITS);
      this.#dropped.set(word, (this.#dropped.get(word) ?? 0) | (1 << (revision % WORD_BITS)));
    }
    const group = Math.floor(revision / CHUNK_ROWS);
    if (!this.groups.has(group)) this.groups.add(group, true);
    if (!this.#split.has(group)) return;
    const parts = this.parts.get(group);
    if (parts === undefined) this.parts.set(group, new Set([partOf(revision, sub)]));
    else parts.add(partOf(revision, sub));
  }
}
