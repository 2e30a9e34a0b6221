/** Hashes the records of a group, in order: as one chunk, or in parts where that would be too large. */
import type { Hasher } from "../base/crypto.ts";
import { readPlace } from "./record.ts";
import { isOneChunk, lastRevisionOf, partOf } from "./record-chunks.ts";
import { type Child, leafOfRows } from "./state-tree.ts";

export class GroupLeaves {
  readonly #hasher: Hasher;
  readonly #group: number;
  readonly #sizeMaxBytes: number;
  /** Records that are in no leaf yet: of the whole group, or of the part that they belong to. */
  #records: Uint8Array[] = [];
  #sizeBytes = 0;
  #part = 0;
  #isSplit: boolean;
  readonly #leaves = new Map<number, Child>();
  #expected: Map<number, Child> | undefined;

  /** `isSplit`: the group has several chunks, whatever is added here. */
  constructor(hasher: Hasher, group: number, sizeMaxBytes: number, isSplit: boolean) {
    this.#hasher = hasher;
    this.#group = group;
    this.#sizeMaxBytes = sizeMaxBytes;
    this.#isSplit = isSplit;
  }

  get isSplit(): boolean {
    return this.#isSplit;
  }

  /** The leaf that the records of the next part will have, if the group comes to have parts. */
  expect(leaf: Child): void {
    this.#expected ??= new Map();
    this.#expected.set(leaf.number, leaf);
  }

  add(record: Uint8Array): void {
    if (this.#isSplit) {
      this.#addToPart(record);
      return;
    }
    this.#records.push(record);
    this.#sizeBytes += 4 + record.length;
    if (isOneChunk(this.#sizeBytes, this.#records.length, this.#sizeMaxBytes)) return;
    this.#isSplit = true;
    const records = this.#records;
    this.#records = [];
    for (const each of records) this.#addToPart(each);
  }

  #addToPart(record: Uint8Array): void {
    const { revision, sub } = readPlace(record);
    const part = partOf(revision, sub);
    if (part !== this.#part) this.#close(this.#part);
    this.#part = part;
    this.#records.push(record);
  }

  #close(chunk: number): void {
    if (this.#records.length === 0) return;
    this.put(this.#expected?.get(chunk) ?? leafOfRows(this.#hasher, chunk, this.#records));
    this.#records = [];
  }

  /** The leaves; none where the group has no records. More records may follow if they are of other parts. */
  finish(): Iterable<Child> {
    this.#close(this.isSplit ? this.#part : this.#group);
    return this.#leaves.values();
  }

  /** Those that the group had at this revision; undefined where it was one chunk then, which was never hashed. */
  asOf(revision: number): GroupLeaves | undefined {
    if (lastRevisionOf(this.#group) <= revision) return this;
    const then = new GroupLeaves(this.#hasher, this.#group, this.#sizeMaxBytes, true);
    let sizeBytes = 0;
    let count = 0;
    for (const leaf of this.#leaves.values()) {
      if (lastRevisionOf(leaf.number) > revision) continue;
      then.put(leaf);
      sizeBytes += leaf.sizeBytes;
      count += leaf.rowCount;
    }
    return isOneChunk(sizeBytes, count, this.#sizeMaxBytes) ? undefined : then;
  }

  /** One that is known already. */
  put(leaf: Child): void {
    this.#leaves.set(leaf.number, leaf);
  }

  leaf(chunk: number): Child | undefined {
    return this.#leaves.get(chunk);
  }

  drop(chunk: number): void {
    this.#leaves.delete(chunk);
  }
}
