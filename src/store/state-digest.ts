/**
 * The digest of the whole state at checkpoints, brought up to date in slices while later batches execute, and the one checkpoint
 * that is kept for others.
 *
 * A checkpoint fixes the state as of one batch. Records up to its revision never change afterwards; what its compaction removes
 * is left out of the digest first, and removed from the engine only once the checkpoint is kept. So the kept one can be served
 * until a later one takes its place, and over restarts: it lies in the engine with its hashes (kept-checkpoint.ts). Those are
 * written while it is computed, so that to keep it takes one row.
 */
import { assert } from "../base/assert.ts";
import type { Hasher } from "../base/crypto.ts";
import { ChunkHashing } from "./chunk-hashing.ts";
import { ChunkReader, storedChunks } from "./chunk-reader.ts";
import { GarbageCollector } from "./compaction.ts";
import {
  type Capture,
  type ComputedCheckpoint,
  inheriting,
  type Job,
  makeNodes,
  mayLeaveGarbage,
  needs,
  newJob,
  rankOf,
} from "./digest-job.ts";
import { convertEarlier } from "./earlier-checkpoint.ts";
import { type Engine, Table } from "./engine.ts";
import { GarbageRemoval } from "./garbage-removal.ts";
import { encodeBranch, findIn, type HashTree, isSameLeaf, topOf } from "./hash-tree.ts";
import {
  type Checkpoint,
  type KeptCheckpoint,
  loadChunks,
  loadCleanRevision,
  loadKept,
  putCleanRevision,
  putKept,
} from "./kept-checkpoint.ts";
import { hasPart, type PartName, PartRemoval, sweepParts } from "./kept-parts.ts";
import type { Keyspace } from "./keyspace.ts";
import { LargeMap } from "./large-map.ts";
import { NewLeaves } from "./new-leaves.ts";
import { isRowChunk, type Rows } from "./rows.ts";
import { ServedChunks } from "./served-chunks.ts";
import type { CertifiedState } from "./state-check.ts";
import {
  BYTES_PER_RECORD,
  CHUNK_ROWS,
  type Child,
  chunkBytes,
  encodeManifest,
  rootHash,
  TOP_LEVEL,
} from "./state-tree.ts";

/** Computed checkpoints that wait to be kept; beyond it the oldest is given up. */
export const COMPUTED_MAX = 4;

export class StateDigest {
  readonly #space: Keyspace;
  readonly #engine: Engine;
  readonly #hasher: Hasher;
  readonly #rows: Rows;
  readonly reader: ChunkReader;
  readonly removal: GarbageRemoval;
  #kept: KeptCheckpoint | undefined;
  #keptCompactRevision = -1;
  /** Hashes of the kept checkpoint. */
  #tree: HashTree = [];
  /** Computed after the kept one, oldest first. */
  #computed: ComputedCheckpoint[] = [];
  #job: Job | undefined;
  /** A state that waits until the job is done. */
  #next: Capture | undefined;
  readonly #parts: PartRemoval;
  /** Groups of records that have more than one chunk in the newest computed checkpoint. */
  readonly #split = new Set<number>();
  /** While a state is transferred nothing may leave the engine. */
  #paused = false;
  readonly #served: ServedChunks;
  readonly #newLeaves: NewLeaves;
  readonly #hashing: ChunkHashing;

  constructor(space: Keyspace, rows: Rows, engine: Engine, hasher: Hasher, groupSizeMaxBytes: number) {
    this.#space = space;
    this.#rows = rows;
    this.#engine = engine;
    this.#hasher = hasher;
    this.reader = new ChunkReader(space, engine);
    this.removal = new GarbageRemoval(engine);
    this.#parts = new PartRemoval(engine, (level, part) => this.#isNeeded(level, part));
    this.#served = new ServedChunks(engine, hasher, this.reader, this.removal);
    this.#newLeaves = new NewLeaves(hasher, groupSizeMaxBytes);
    this.#hashing = new ChunkHashing({
      space,
      rows,
      engine,
      hasher,
      reader: this.reader,
      newLeaves: this.#newLeaves,
      split: this.#split,
      tree: () => this.#newestTree(),
      groupSizeMaxBytes,
    });
  }

  /** The checkpoint that is served. */
  get kept(): KeptCheckpoint | undefined {
    return this.#kept;
  }

  /** A checkpoint whose digest is done, kept or not. */
  computed(cid: number): Checkpoint | undefined {
    if (this.#kept?.cid === cid) return this.#kept;
    return this.#computed.find((each) => each.cid === cid);
  }

  /** Whether the engine has what the index names and nothing else, and no other state is on its way. */
  get isSettled(): boolean {
    return !this.#paused && this.removal.isEmpty && !mayLeaveGarbage(this.#job, this.#computed);
  }

  get isLate(): boolean {
    return this.#next !== undefined;
  }

  get hasWork(): boolean {
    return !this.#paused && (this.#job !== undefined || this.#parts.isDue || this.removal.isDue);
  }

  // Computing

  /** A batch has ended; `known` are its `ChangeDigest.leaves`. */
  follow(known: ReadonlyMap<number, Child>): void {
    this.#newLeaves.follow(this.#space.recent, this.#space.revision, known);
  }

  /**
   * Fixes the state as it is now. While another one is computed it waits, and of two that wait one is given up: the same
   * one wherever both wait, or members that are slower than checkpoints come would have none in common.
   *
   * @param isNeeded whether nothing goes on without this one: then the other is given up
   */
  capture(cid: number, misc: Uint8Array, isNeeded = false): void {
    this.#paused = false;
    if (this.#next !== undefined) {
      if (!isNeeded && rankOf(this.#next.cid) > rankOf(cid)) return;
      this.#rows.release(this.#next.fixed);
    }
    const { revision, compactRevision } = this.#space;
    const capture = { cid, revision, compactRevision, misc, fixed: this.#rows.fix() };
    if (this.#job === undefined) this.#begin("checkpoint", capture);
    else this.#next = capture;
  }

  #begin(type: Job["type"], of: Capture): void {
    this.#job = newJob(type, of, new GarbageCollector(this.#space, of.compactRevision, this.#split));
    if (of.compactRevision === this.reader.collectedRevision) this.#beginHashing(this.#job);
    this.reader.collectedRevision = of.compactRevision;
  }

  /** See `Store.work`. */
  work(budget: number, againMax: number): void {
    this.#hashing.againWork = 0;
    if (this.#paused) return;
    let left = budget;
    if (this.#job !== undefined || this.#parts.isDue) {
      // Half for the removal: a checkpoint behind each other must not let garbage pile up.
      left = budget / 2;
      // Before the job, so that checkpoints that are given up do not pile up.
      const leftForJob = this.#parts.work(left);
      if (this.#job !== undefined) this.#workOnJob(this.#job, leftForJob, againMax);
      this.#engine.commit();
    }
    while (left > 0 && this.removal.isDue) {
      left -= Math.max(this.removal.removeSome(), 1);
      this.#commit();
    }
  }

  get againWork(): number {
    return this.#hashing.againWork;
  }

  /** What a checkpoint had may be in a later one again. */
  #isNeeded(level: number, part: PartName): boolean {
    if (this.#job !== undefined && needs(this.#job, level, part)) return true;
    return hasPart(this.#tree, level, part) || this.#computed.some(({ tree }) => hasPart(tree, level, part));
  }

  /** Ends the open unit, with a note where all garbage of the kept checkpoint is gone. */
  #commit(): void {
    if (this.removal.isEmpty) putCleanRevision(this.#engine, this.#hasher, this.#keptCompactRevision);
    this.#engine.commit();
  }

  #workOnJob(job: Job, budget: number, againMax: number): void {
    let left = budget;
    while (this.#job === job && left > 0 && this.againWork < againMax) {
      if (!job.isCollected) {
        // Looking at a key is far quicker than hashing a record.
        const keys = Math.min(left * 8, 1_000_000);
        left -= keys / 8;
        if (!job.collector.work(keys)) this.#beginHashing(job);
        continue;
      }
      if (job.open !== undefined) {
        left -= this.#hashing.readGroup(job, job.open);
        continue;
      }
      const found = job.chunks.length === 0 ? job.newGroups?.next().value : undefined;
      left -= (found?.readBytes ?? 0) / BYTES_PER_RECORD;
      const chunk = found?.chunk ?? job.chunks.pop();
      if (chunk !== undefined) left -= this.#hashing.examineChunk(job, chunk);
      else left -= this.#conclude(job);
    }
  }

  /** All leaves are there: hashes some nodes above those that changed, or ends the job. Gives how much work that was. */
  #conclude(job: Job): number {
    if (job.type === "checkpoint") {
      job.nodes ??= makeNodes(job, this.#engine, this.#hasher, this.#newestTree());
      const step = job.nodes.next();
      if (step.done !== true) return step.value;
      this.#finish(job, step.value);
    } else this.#finishCleaning(job);
    const next = this.#next;
    this.#next = undefined;
    if (next !== undefined) this.#begin("checkpoint", next);
    return 0;
  }

  #beginHashing(job: Job): void {
    const { groups, parts } = job.collector;
    for (const group of groups.keys()) this.#newLeaves.noteGarbage(group, parts.get(group));
    let chunks = [...groups.keys(), ...job.fixed.keys()];
    if (job.type === "checkpoint") {
      job.hashedRevision = (this.#computed.at(-1) ?? this.#kept)?.revision ?? 0;
      const first = Math.floor((job.hashedRevision + 1) / CHUNK_ROWS);
      const last = Math.floor(job.revision / CHUNK_ROWS);
      chunks = chunks.filter((chunk) => chunk < first || chunk > last);
      if (first <= last) chunks.push(first);
      job.newGroups = storedChunks(this.#engine, Table.record, first + 1, last);
    }
    job.chunks = chunks.sort((a, b) => b - a);
    job.isCollected = true;
  }

  /** The hashes of the newest computed checkpoint. */
  #newestTree(): HashTree {
    return this.#computed.at(-1)?.tree ?? this.#tree;
  }

  /** All nodes are there: the root. */
  #finish(job: Job, tree: HashTree): void {
    this.#job = undefined;
    this.#newLeaves.hashed(job.revision);
    const manifest = { misc: job.misc, top: topOf(tree) };
    const { cid, revision, compactRevision, garbage } = job;
    this.#computed.push({
      cid,
      revision,
      compactRevision,
      root: rootHash(this.#hasher, manifest),
      manifest: encodeManifest(manifest),
      tree,
      garbage,
      forgottenBytes: job.collector.forgottenBytes,
    });
    if (this.#computed.length > COMPUTED_MAX) this.#giveUpOldest();
  }

  #giveUpOldest(): void {
    const [oldest, next, ...others] = this.#computed;
    assert(oldest !== undefined && next !== undefined, "there are two");
    this.#computed = [inheriting(next, oldest), ...others];
    this.#parts.add(oldest.tree, next.tree);
  }

  // Keeping

  /**
   * Serves this computed checkpoint from now on, also after a restart, with what proves it to others. What it
   * does not contain leaves the engine. False when it is not (or no more) there.
   */
  keep(cid: number, proof: Uint8Array): boolean {
    const at = this.#computed.findIndex((each) => each.cid === cid);
    const next = this.#computed[at];
    if (next === undefined) return false;
    for (const { tree, garbage, forgottenBytes } of this.#computed.splice(0, at + 1)) {
      this.#parts.add(this.#tree, tree);
      this.#tree = tree;
      this.removal.add(garbage, forgottenBytes);
    }
    const { revision, root, manifest } = next;
    this.#kept = { cid, revision, root, manifest, proof };
    this.#keptCompactRevision = next.compactRevision;
    this.#served.clear();
    putKept(this.#engine, this.#hasher, this.#kept, this.#tree);
    this.#commit();
    return true;
  }

  #finishCleaning(job: Job): void {
    this.#job = undefined;
    this.removal.add(job.garbage, job.collector.forgottenBytes);
    this.#commit();
  }

  /** Begins with the checkpoint that the engine holds, if it does; the records are loaded already. Yields its work, in records, and ends no unit. */
  *load(): Generator<number, void> {
    yield* convertEarlier(this.#engine, this.#hasher);
    const loaded = yield* loadKept(this.#engine, this.#hasher, this.#space.revision);
    const tree = loaded?.tree ?? [];
    yield* sweepParts(this.#engine, (level, part) => hasPart(tree, level, part));
    const rowChunks = yield* loadChunks(this.#engine, tree, this.#split);
    this.#parts.clear();
    this.#computed = [];
    this.#job = undefined;
    this.#next = undefined;
    this.removal.clear();
    this.#served.clear();
    this.#newLeaves.reset(this.#space.revision);
    this.#paused = false;
    this.#kept = loaded?.kept;
    this.#keptCompactRevision = loaded?.compactRevision ?? -1;
    this.#tree = tree;
    this.reader.collectedRevision = loadCleanRevision(this.#engine, this.#hasher);
    this.#rows.reset(rowChunks);
    if (loaded === undefined) return;
    const { cid, revision } = loaded.kept;
    const { compactRevision } = loaded;
    if (this.reader.collectedRevision >= compactRevision) return;
    // A crash came before all garbage was gone.
    const nothing = { misc: new Uint8Array(0), fixed: new LargeMap<number, null>() };
    this.#begin("cleaning", { cid, revision, compactRevision, ...nothing });
  }

  /** While it is paused, until the next `load` or `capture` at most, nothing leaves the engine. */
  pause(isPaused = true): void {
    this.#paused = isPaused;
  }

  /** Nothing that was computed can be kept any more: another state takes the place of this one. */
  forgetComputed(): void {
    this.#computed = [];
  }

  /** What the check holds the state against (state-check.ts), while the engine has nothing more that is older. */
  get certified(): CertifiedState | undefined {
    if (this.#kept === undefined || this.#paused || !this.removal.isEmpty) return undefined;
    if (this.#job?.type === "cleaning") return undefined;
    return { kept: this.#kept, compactRevision: this.#keptCompactRevision, tree: this.#tree };
  }

  /** Whether rows of this chunk may be others than in the kept checkpoint. */
  hasChanged(chunk: number): boolean {
    if (this.#rows.hasChanged(chunk) || this.#job?.leaves.has(chunk) === true) return true;
    return !isSameLeaf(findIn(this.#newestTree(), 0, chunk), findIn(this.#tree, 0, chunk));
  }

  // Serving

  /** The kept checkpoint's manifest, encoded. */
  manifest(): Uint8Array | undefined {
    return this.#kept?.manifest;
  }

  /** A node of the kept checkpoint, encoded; undefined when it has none with this number. */
  node(level: number, number: number): Uint8Array | undefined {
    const node = level >= 1 && level <= TOP_LEVEL ? findIn(this.#tree, level, number) : undefined;
    return node && encodeBranch(level, node);
  }

  /** At most `sizeMaxBytes` of a chunk's bytes from an offset on, or undefined when there are none (yet). */
  chunkPart(chunk: number, offsetBytes: number, sizeMaxBytes: number): Uint8Array | undefined {
    const leaf = findIn(this.#tree, 0, chunk);
    if (this.#kept === undefined || leaf === undefined) return undefined;
    const bytes = this.#served.get(leaf, this.#kept.revision);
    if (bytes === undefined || offsetBytes >= bytes.length) return undefined;
    return bytes.subarray(offsetBytes, offsetBytes + sizeMaxBytes);
  }

  chunkHash(chunk: number): Uint8Array | undefined {
    return findIn(this.#tree, 0, chunk)?.hash;
  }

  /** What was read for others so far, in records; bytes count, too. Who asks for it should pay for it. */
  get servingWork(): number {
    return this.#served.work;
  }

  /** Bytes of a chunk as the engine has it now, whatever the checkpoints say; none when it has no rows. */
  chunkNow(chunk: number): Uint8Array {
    if (isRowChunk(chunk)) return this.#rows.read(chunk);
    // Where there is more than a chunk has, it is another one than that of any checkpoint.
    return chunkBytes(this.reader.all(chunk) ?? []);
  }
}
