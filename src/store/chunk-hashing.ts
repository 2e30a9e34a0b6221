/** Hashes the chunks that a checkpoint has to look at: of what lies in the engine, or was hashed when it was written. */

import { concatBytes } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { unshared } from "../base/slab.ts";
import type { ChunkReader } from "./chunk-reader.ts";
import { isIndexed } from "./compaction.ts";
import { changedParts, type Job, type OpenGroup, putGroup, putRows } from "./digest-job.ts";
import type { Engine } from "./engine.ts";
import { GroupLeaves } from "./group-leaves.ts";
import type { HashTree } from "./hash-tree.ts";
import type { Keyspace } from "./keyspace.ts";
import { lean } from "./lean-bytes.ts";
import type { NewLeaves } from "./new-leaves.ts";
import { decodeRecord } from "./record.ts";
import { keyOfRecord } from "./record-chunks.ts";
import { isRowChunk, type Rows } from "./rows.ts";
import { BYTES_PER_RECORD, CHUNK_ROWS } from "./state-tree.ts";

const NO_STEPS: Iterator<readonly Uint8Array[], void> = [][Symbol.iterator]();

export interface ChunkHashingParts {
  readonly space: Keyspace;
  readonly rows: Rows;
  readonly engine: Engine;
  readonly hasher: Hasher;
  readonly reader: ChunkReader;
  readonly newLeaves: NewLeaves;
  /** Groups of records that have more than one chunk in the newest computed checkpoint. */
  readonly split: Set<number>;
  /** The hashes of that one. */
  readonly tree: () => HashTree;
  /** The largest group that is one chunk. */
  readonly groupSizeMaxBytes: number;
}

export class ChunkHashing {
  readonly #parts: ChunkHashingParts;
  /** Work on records that stay, and are read only because others of their chunk go. Whoever asks sets it back. */
  againWork = 0;

  constructor(parts: ChunkHashingParts) {
    this.#parts = parts;
  }

  /** Begins with a group of records, or hashes a chunk of rows; gives how much work that was. */
  examineChunk(job: Job, chunk: number): number {
    if (job.search !== undefined) return this.#searchParts(job, chunk);
    if (isRowChunk(chunk)) {
      const bytes = this.#parts.rows.take(job.fixed, chunk);
      putRows(job, chunk, bytes, this.#parts, this.#parts.tree());
      return CHUNK_ROWS + bytes.length / BYTES_PER_RECORD;
    }
    const leaves =
      job.type === "checkpoint" ? this.#parts.newLeaves.group(chunk)?.asOf(job.revision) : undefined;
    if (leaves !== undefined) {
      job.open = { group: chunk, parts: undefined, isAgain: false, steps: NO_STEPS, leaves };
      return 1;
    }
    if (this.#parts.split.has(chunk)) return this.#searchParts(job, chunk);
    this.#open(job, chunk, undefined, false);
    return 1;
  }

  /** Finds one more part of the group that is to be read, and has the group come next again; opens it when all are found. */
  #searchParts(job: Job, group: number): number {
    job.search ??= changedParts(this.#parts.engine, job, group);
    const { done, value } = job.search.next();
    if (done !== true) {
      job.chunks.push(group);
      return 1;
    }
    job.search = undefined;
    this.#open(job, group, value, false);
    return 1;
  }

  #open(job: Job, group: number, parts: readonly number[] | undefined, isAgain: boolean): void {
    const leaves = new GroupLeaves(
      this.#parts.hasher,
      group,
      this.#parts.groupSizeMaxBytes,
      parts !== undefined,
    );
    const unread = (parts ?? [group]).filter((chunk) => {
      const known =
        parts === undefined || job.type === "cleaning" ? undefined : this.#parts.newLeaves.part(chunk);
      if (known !== undefined) leaves.put(known);
      return known === undefined;
    });
    const steps = this.#parts.reader.stepsOf(unread, job.revision, job.collector);
    job.open = { group, parts, isAgain, steps, leaves };
  }

  /** Reads some more records of a group, and hashes them for a checkpoint; gives how much work that was. */
  readGroup(job: Job, open: OpenGroup): number {
    const { value: records } = open.steps.next();
    if (records === undefined) {
      job.open = undefined;
      const { split, tree, groupSizeMaxBytes } = this.#parts;
      const isDone = job.type === "cleaning" || putGroup(job, open, split, tree(), groupSizeMaxBytes);
      // Its leaf and its garbage take memory from here on, and there may be a group for each key.
      if (isDone) job.collector.groups.deleteForGood(open.group);
      else this.#open(job, open.group, undefined, true);
      return 1;
    }
    const mayHaveGarbage = this.#parts.reader.mayHaveGarbage(open.group);
    const hasGarbage = job.collector.groups.has(open.group);
    const keys: Uint8Array[] = [];
    let sizeBytes = 0;
    for (const record of records) {
      if (!(record instanceof Uint8Array)) {
        keys.push(record.garbage);
        continue;
      }
      sizeBytes += record.length;
      const isGarbage =
        mayHaveGarbage && !isIndexed(this.#parts.space, decodeRecord(record, this.#parts.space));
      if (hasGarbage && !isGarbage) this.againWork += 1 + record.length / BYTES_PER_RECORD;
      if (isGarbage) keys.push(keyOfRecord(record));
      // Kept until the group is hashed, which the garbage that was read with it need not be.
      else if (job.type === "checkpoint") open.leaves.add(mayHaveGarbage ? unshared(record) : record);
    }
    if (keys.length > 0 && !open.isAgain)
      job.garbage.push({ group: open.group, keys: lean(concatBytes(keys)) });
    return records.length + sizeBytes / BYTES_PER_RECORD;
  }
}
