/** What the state digest (state-digest.ts) works on: a checkpoint on its way, and those that are computed. */

import { equalBytes } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { type FoundChunk, type SiftedRecord, storedParts } from "./chunk-reader.ts";
import type { GarbageCollector } from "./compaction.ts";
import type { Engine } from "./engine.ts";
import type { ChunkGarbage } from "./garbage-removal.ts";
import type { GroupLeaves } from "./group-leaves.ts";
import { changeTree, findIn, type HashTree, isSameLeaf, leavesBelow } from "./hash-tree.ts";
import type { Checkpoint } from "./kept-checkpoint.ts";
import { hasPart, type PartName, putKeptRows, putNodes } from "./kept-parts.ts";
import { ChangedLeaves } from "./packed-node.ts";
import { isOneChunk, lastRevisionOf, nodesOfParts } from "./record-chunks.ts";
import type { FixedRows } from "./rows.ts";
import { type Child, leafOf } from "./state-tree.ts";

export interface ComputedCheckpoint extends Checkpoint {
  readonly compactRevision: number;
  readonly manifest: Uint8Array;
  readonly tree: HashTree;
  readonly garbage: ChunkGarbage[];
  /** See `GarbageCollector`. */
  readonly forgottenBytes: number;
}

/** A state that is fixed. */
export interface Capture {
  readonly cid: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly misc: Uint8Array;
  readonly fixed: FixedRows;
}

/** A group of records that is being read. */
export interface OpenGroup {
  readonly group: number;
  /** Of a group of several chunks, those that are read: the others are as they were. Undefined where all of it is read. */
  readonly parts: readonly number[] | undefined;
  /** Its garbage is known already. */
  readonly isAgain: boolean;
  readonly steps: Iterator<readonly SiftedRecord[], void>;
  readonly leaves: GroupLeaves;
}

/** A checkpoint on its way, or what a crash left to do for the one that is kept. */
export interface Job extends Capture {
  readonly type: "checkpoint" | "cleaning";
  readonly collector: GarbageCollector;
  isCollected: boolean;
  /** What comes later is new since the checkpoint before. */
  hashedRevision: number;
  /** Groups of records and chunks of rows to look at, last first. */
  chunks: number[];
  /** Then groups that no checkpoint before has had. */
  newGroups: Iterator<FoundChunk, void> | undefined;
  /** `changedParts` of the group that is looked at next, where that is begun. */
  search: Iterator<void, number[]> | undefined;
  open: OpenGroup | undefined;
  readonly leaves: ChangedLeaves;
  /** Once all leaves are there: the steps that hash the nodes above them, and write those. */
  nodes: Iterator<number, HashTree> | undefined;
  /** Once they are hashed. */
  tree: HashTree | undefined;
  readonly garbage: ChunkGarbage[];
}

export function newJob(type: Job["type"], of: Capture, collector: GarbageCollector): Job {
  return {
    type,
    ...of,
    collector,
    isCollected: false,
    hashedRevision: of.revision,
    chunks: [],
    newGroups: undefined,
    search: undefined,
    open: undefined,
    leaves: new ChangedLeaves(),
    nodes: undefined,
    tree: undefined,
    garbage: [],
  };
}

/** What one that is given up has changed becomes part of what the next one has changed. */
export function inheriting(next: ComputedCheckpoint, givenUp: ComputedCheckpoint): ComputedCheckpoint {
  const forgottenBytes = givenUp.forgottenBytes + next.forgottenBytes;
  return { ...next, garbage: [...givenUp.garbage, ...next.garbage], forgottenBytes };
}

/** Whether the index has forgotten records for these, or may soon, that are still in the engine. */
export function mayLeaveGarbage(job: Job | undefined, computed: readonly ComputedCheckpoint[]): boolean {
  const hasFound = job !== undefined && (!job.isCollected || job.collector.forgottenBytes > 0);
  return hasFound || computed.some(({ garbage }) => garbage.length > 0);
}

/** Chunks of a group of several that are new since the checkpoint before, or have garbage. Each step finds one. */
export function* changedParts(engine: Engine, job: Job, group: number): Generator<void, number[]> {
  const parts = new Set(job.collector.parts.get(group));
  const newest = Math.min(job.revision, lastRevisionOf(group));
  for (const part of storedParts(engine, job.hashedRevision + 1, newest)) {
    parts.add(part);
    yield;
  }
  return [...parts].sort((a, b) => a - b);
}

/**
 * Takes the leaves of what was read of a group, in place of those in `tree`; `split` has the groups of several chunks. False
 * where what is left of one fits into one chunk: then all of it has to be read.
 */
export function putGroup(
  job: Job,
  { group, parts, leaves }: OpenGroup,
  split: Set<number>,
  tree: HashTree,
  sizeMaxBytes: number,
): boolean {
  const before = split.has(group)
    ? leavesBelow(tree, ...nodesOfParts(group))
    : [findIn(tree, 0, group)].filter((leaf) => leaf !== undefined);
  const read = parts && new Set(parts);
  const isRead = ({ number }: Child) => read?.has(number) ?? true;
  const found = [...leaves.finish()];
  let sizeBytes = 0;
  let count = 0;
  for (const leaf of [...before.filter((each) => !isRead(each)), ...found]) {
    sizeBytes += leaf.sizeBytes;
    count += leaf.rowCount;
  }
  if (parts !== undefined && count > 0 && isOneChunk(sizeBytes, count, sizeMaxBytes)) return false;
  for (const { number } of before.filter(isRead)) job.leaves.set(number, undefined);
  for (const leaf of found) job.leaves.set(leaf.number, leaf);
  if (leaves.isSplit && count > 0) split.add(group);
  else split.delete(group);
  return true;
}

/**
 * Takes the bytes of a chunk of rows, and keeps them in the open unit: the rows themselves go on to change. After a start all chunks
 * are looked at, and few of them have changed.
 */
export function putRows(
  job: Job,
  chunk: number,
  bytes: Uint8Array,
  { engine, hasher }: { readonly engine: Engine; readonly hasher: Hasher },
  tree: HashTree,
): void {
  const leaf = bytes.length === 0 ? undefined : leafOf(hasher, chunk, bytes);
  if (isSameLeaf(leaf, findIn(tree, 0, chunk))) return;
  job.leaves.set(chunk, leaf);
  if (leaf !== undefined) putKeptRows(engine, leaf, bytes);
}

/** Once all leaves are there: hashes the nodes above them, and puts those into the engine. Yields its work, in records. */
export function* makeNodes(
  job: Job,
  engine: Engine,
  hasher: Hasher,
  before: HashTree,
): Generator<number, HashTree> {
  job.tree = yield* changeTree(hasher, before, job.leaves);
  yield* putNodes(engine, job.tree, before);
  return job.tree;
}

/** Whether it may have put this part into the engine already. */
export function needs(job: Job, level: number, part: PartName): boolean {
  const leaf = level === 0 ? job.leaves.get(part.number) : undefined;
  return leaf === undefined ? hasPart(job.tree ?? [], level, part) : equalBytes(leaf.hash, part.hash);
}

/** Of any two checkpoints the same one is ranked higher everywhere, and of many in a row each as likely as the others. */
export function rankOf(cid: number): number {
  return Math.imul(cid, 0x9e3779b1) >>> 0;
}
