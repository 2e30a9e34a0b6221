/**
 * Hashes records when they are written, while they are in memory. The next checkpoint takes what it finds here instead of
 * reading it from the engine, which takes ten times as long.
 *
 * The hashes of a state are the same whether this helps or not: only a chunk of which nothing is missing is here.
 */
import type { Hasher } from "../base/crypto.ts";
import { GroupLeaves } from "./group-leaves.ts";
import type { RecentRecords } from "./recent-records.ts";
import { groupOf, lastRevisionOf, revisionsOf } from "./record-chunks.ts";
import { CHUNK_ROWS, type Child } from "./state-tree.ts";

/** Groups that may wait for a checkpoint; later ones are read. */
const GROUPS_MAX = 1 << 16;
/** No record has the first one. */
const FIRST_REVISION = 1;

export class NewLeaves {
  readonly #hasher: Hasher;
  readonly #groupSizeMaxBytes: number;
  /** By number, ascending; the last one may still be written. Of a group with garbage only the other parts are here. */
  readonly #groups = new Map<number, GroupLeaves>();
  /** Groups with garbage. */
  readonly #partial = new Set<number>();
  #revision = FIRST_REVISION;

  constructor(hasher: Hasher, groupSizeMaxBytes: number) {
    this.#hasher = hasher;
    this.#groupSizeMaxBytes = groupSizeMaxBytes;
  }

  /** Takes what was written since the last call, up to this revision. `known` are `ChangeDigest.leaves`. */
  follow(recent: RecentRecords, revision: number, known: ReadonlyMap<number, Child>): void {
    const first = Math.max(this.#revision + 1, recent.firstRevision);
    if (first !== this.#revision + 1) this.#forget(Math.floor(this.#revision / CHUNK_ROWS));
    for (let next = first; next <= revision; next++) this.#add(next, recent, known.get(next));
    this.#revision = revision;
  }

  #add(revision: number, recent: RecentRecords, ofFirst: Child | undefined): void {
    const group = Math.floor(revision / CHUNK_ROWS);
    const [first, last] = revisionsOf(group);
    if (revision === Math.max(first, FIRST_REVISION + 1) && this.#groups.size < GROUPS_MAX) {
      this.#groups.set(group, new GroupLeaves(this.#hasher, group, this.#groupSizeMaxBytes, false));
    }
    const leaves = this.#groups.get(group);
    if (leaves === undefined) return;
    const records = recent.recordsOf(revision)!;
    if (ofFirst !== undefined && records.length === 1) leaves.expect(ofFirst);
    for (const bytes of records) leaves.add(bytes);
    if (leaves.isSplit || revision === last) leaves.finish();
  }

  /** The leaves of a group as far as it is written, if nothing of it is missing. */
  group(group: number): GroupLeaves | undefined {
    return this.#partial.has(group) ? undefined : this.#groups.get(group);
  }

  /** The leaf of a part, if it is known. */
  part(part: number): Child | undefined {
    return this.#groups.get(groupOf(part))?.leaf(part);
  }

  /** Some records of this group are no part of the state any more; of these parts alone, where they are given. */
  noteGarbage(group: number, parts: ReadonlySet<number> | undefined): void {
    const leaves = this.#groups.get(group);
    if (leaves === undefined) return;
    if (parts === undefined || !leaves.isSplit) {
      this.#forget(group);
      return;
    }
    this.#partial.add(group);
    for (const part of parts) leaves.drop(part);
  }

  #forget(group: number): void {
    this.#groups.delete(group);
    this.#partial.delete(group);
  }

  /** A checkpoint has all up to this revision. */
  hashed(revision: number): void {
    for (const group of this.#groups.keys()) {
      if (lastRevisionOf(group) > revision) return;
      this.#forget(group);
    }
  }

  /** Another state begins at this revision. */
  reset(revision: number): void {
    this.#groups.clear();
    this.#partial.clear();
    this.#revision = revision;
  }
}
