/**
 * A hash over all changes of some batches, by which replicas notice that their executions differ. All but large records are
 * only noted while a batch executes; hashing them is one call, later.
 */
import { Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { readPlace } from "./record.ts";
import { partOf } from "./record-chunks.ts";
import { type Child, leafOfRows } from "./state-tree.ts";

/** The first rules of execution by which a large record is noted as its leaf, so that the state digest need not hash it again. */
export const LEAF_RULES = 18;
/** A group of such records has a chunk for each revision (record-chunks.ts). Part of those rules: another size gives other hashes. */
const LEAF_SIZE_MIN_BYTES = 16 * 1024;

const KIND_TIME = 0x81;
const KIND_COMPACTION = 0x82;
const KIND_ROW = 0x83;
const KIND_NO_ROW = 0x84;
const KIND_LEAF = 0x85;
/** So much is noted at most before it is hashed; the bound depends on the changes alone. */
const NOTED_SIZE_MAX_BYTES = 8 * 1024 * 1024;
/** What memory for notes is kept from batch to batch. */
const KEPT_SIZE_BYTES = 64 * 1024;
/** Larger records are hashed where they lie: copies of many megabytes would cost more than the hash. */
const COPIED_SIZE_MAX_BYTES = 4 * 1024;

export class ChangeDigest {
  readonly #hasher: Hasher;
  /** Records begin with their kind (1 or 2), the other changes with one of the kinds above. */
  #noted = new Writer(KEPT_SIZE_BYTES);
  #hasGrown = false;
  /** What comes before `#noted`: large records as they are, and what was noted between them. */
  #before: Uint8Array[] = [];
  #beforeSizeBytes = 0;
  /** Bytes of all changes since the last call of `take`. */
  changedSizeBytes = 0;
  /** By revision, of this batch: the leaf of a part that has the first record of the revision, and no other. */
  readonly leaves = new Map<number, Child>();

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
  }

  /** The bytes must not change any more. */
  addRecord(bytes: Uint8Array, executionRules: number): void {
    if (bytes.length <= COPIED_SIZE_MAX_BYTES) this.#noted.raw(bytes);
    else if (bytes.length >= LEAF_SIZE_MIN_BYTES && executionRules >= LEAF_RULES) this.#noteLeaf(bytes);
    else {
      if (this.#noted.length > 0) this.#putBefore(this.#noted.finish());
      this.#putBefore(bytes);
    }
    this.#count(bytes.length);
  }

  #noteLeaf(record: Uint8Array): void {
    const { revision, sub } = readPlace(record);
    const leaf = leafOfRows(this.#hasher, partOf(revision, sub), [record]);
    this.#noted.u8(KIND_LEAF).raw(leaf.hash);
    if (sub === 0) this.leaves.set(revision, leaf);
  }

  #putBefore(bytes: Uint8Array): void {
    this.#before.push(bytes);
    this.#beforeSizeBytes += bytes.length;
  }

  beginBatch(timeMs: number): void {
    if (this.leaves.size > 0) this.leaves.clear();
    this.#add(KIND_TIME, timeMs);
  }

  addCompaction(revision: number): void {
    this.#add(KIND_COMPACTION, revision);
  }

  /** A row that changes in place, as it is now; undefined when it is gone. */
  addRow(number: number, value: Uint8Array | undefined): void {
    this.#add(value === undefined ? KIND_NO_ROW : KIND_ROW, number, value);
  }

  #add(kind: number, number: number, value?: Uint8Array): void {
    const before = this.#noted.length;
    this.#noted.u8(kind).u53(number);
    if (value !== undefined) this.#noted.bytes(value);
    this.#count(this.#noted.length - before);
  }

  /** What was noted last is a change of so many bytes. */
  #count(sizeBytes: number): void {
    this.changedSizeBytes += sizeBytes;
    this.#hasGrown ||= this.#noted.length > KEPT_SIZE_BYTES;
    if (this.#beforeSizeBytes + this.#noted.length < NOTED_SIZE_MAX_BYTES) return;
    const digest = this.#hash();
    this.#noted.raw(digest);
  }

  /** Leaves nothing noted. */
  #hash(): Uint8Array {
    const digest = this.#hasher.hash(...this.#before, this.#noted.view());
    this.#before = [];
    this.#beforeSizeBytes = 0;
    return digest;
  }

  /** The hash of what was noted since the last call. */
  take(): Uint8Array {
    const digest = this.#hash();
    this.clear();
    return digest;
  }

  clear(): void {
    if (this.#hasGrown) this.#noted = new Writer(KEPT_SIZE_BYTES);
    else this.#noted.view();
    this.#hasGrown = false;
    this.#before = [];
    this.#beforeSizeBytes = 0;
    this.changedSizeBytes = 0;
  }
}
