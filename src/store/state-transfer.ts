/**
 * Fetches a certified state from peers, part by part, and puts it in place of the local one.
 *
 * The root comes from a certificate. The manifest is checked against it, each node against the one above, each
 * chunk against its leaf, before anything of them is used; so a lying peer can only make us ask again.
 * Chunks that the local state has already are not asked for. Complete chunks are kept in the engine, so that
 * an installer made anew after a break asks only for the rest. The local state stays as it is until `finish`.
 */
import { assert } from "../base/assert.ts";
import { equalBytes } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { inSlices } from "../base/steps.ts";
import { type FoundChunk, storedChunks, storedParts } from "./chunk-reader.ts";
import type { Difference, Differences } from "./differences.ts";
import { type Engine, Table } from "./engine.ts";
import { changeTree, type HashTree, leavesBelow } from "./hash-tree.ts";
import { putKeptRows, putNodes } from "./kept-parts.ts";
import { firstRevisionOf, nodesOfParts, revisionsOf } from "./record-chunks.ts";
import { isRowChunk } from "./rows.ts";
import { dropStaged, installStaged, stageChunk, stagedChunk, switchOver } from "./staging.ts";
import {
  CHUNK_ROWS,
  type Child,
  decodeManifest,
  decodeMisc,
  decodeNode,
  encodeManifest,
  leafOf,
  type Manifest,
  rootHash,
  type StateMisc,
  TOP_LEVEL,
} from "./state-tree.ts";
import type { InstallTarget, Store } from "./store.ts";

/** A part from a peer that does not fit the certified root: drop it and ask another peer. */
export class TransferError extends Error {
  override name = "TransferError";
}

/** A whole chunk is not the certified one: any of its parts may be the wrong one. */
export class WrongChunkError extends TransferError {}

/** What to ask a peer for; the answers come from the methods of the same name of its Store. */
export type TransferRequest =
  | { readonly type: "manifest" }
  | { readonly type: "node"; readonly level: number; readonly number: number }
  /** The parts of one chunk are best asked of one peer: only all of them together can be checked. */
  | { readonly type: "chunkPart"; readonly chunk: number; readonly offsetBytes: number };

/** Chunks of the local state that one call of `requests` compares at most. */
const COMPARED_MAX = 64;
/** And it ends behind so many bytes of them. */
const COMPARED_SIZE_BYTES = 4 * 1024 * 1024;
/** Chunks are asked for side by side up to this size together; a larger one comes alone. */
const WANTED_SIZE_MAX_BYTES = 64 * 1024 * 1024;

/** Chunks of the local state that are held against the list of the new one's in one step. */
const CHUNKS_AT_ONCE = 1024;
/** Work, in records, that one step does on the hashes of the new state. */
const RECORDS_AT_ONCE = 4096;
/** For so many bytes that are read to find it, a chunk counts once more. */
const BYTES_PER_CHUNK = 4096;
/** Chunks of which some parts are here that are kept for the next transfer. */
const BEGUN_MAX = 16;

interface Wanted {
  readonly leaf: Child;
  readonly bytes: Uint8Array;
  receivedBytes: number;
}

/** What is here already for a state, while the local one stays as it is: it serves for a later state, too. */
interface Gathered {
  /** Children of the nodes that are here, by level, then by number, with the node's hash. */
  readonly nodes: readonly Map<number, { readonly hash: Uint8Array; readonly children: readonly Child[] }>[];
  /** Hashes of chunks that need not come: the local state has them, or they are staged. */
  readonly chunks: Map<number, { readonly hash: Uint8Array; readonly isStaged: boolean }>;
  /** Chunks of which some parts are here. */
  readonly begun: Map<number, Wanted>;
  readonly differences: Differences;
}

export class StateInstaller {
  readonly #store: Store;
  readonly #target: InstallTarget;
  readonly #engine: Engine;
  readonly #hasher: Hasher;
  readonly #root: Uint8Array;
  readonly #localRevision: number;
  #manifest: Manifest | undefined;
  #misc: StateMisc | undefined;
  /** Nodes to fetch, by level, then by number. */
  readonly #nodes: readonly Map<number, Child>[] = Array.from({ length: TOP_LEVEL + 1 }, () => new Map());
  readonly #leaves = new Map<number, Child>();
  /** Leaves not yet held against the local state. */
  #unexamined: Child[] = [];
  /** Chunks to fetch, with what there is of them. */
  readonly #wanted = new Map<number, Wanted>();
  readonly #staged = new Set<number>();
  readonly #gathered: Gathered;

  /**
   * Prepares to replace the state of `store` by the one with this certified root. Until `finish` (or until the
   * transfer is given up) the store must execute nothing.
   *
   * @param before a transfer that this one takes the place of, with nothing executed since it began: what it has
   *   fetched and compared is not fetched and compared again
   */
  constructor(store: Store, root: Uint8Array, before?: StateInstaller) {
    this.#store = store;
    this.#target = store.installTarget();
    this.#engine = this.#target.engine;
    this.#hasher = this.#target.hasher;
    this.#root = root;
    this.#localRevision = this.#target.revision();
    assert(
      before === undefined || before.#localRevision === this.#localRevision,
      "nothing was executed since the transfer before",
    );
    const nodes = this.#nodes.map(() => new Map());
    const { differences } = this.#target;
    const nothing = { nodes, chunks: new Map(), begun: new Map(), differences };
    this.#gathered = before === undefined ? nothing : before.#gathered;
  }

  /** What was wrong in the local state, by what has come so far. */
  get differences(): readonly Difference[] {
    return this.#gathered.differences.list;
  }

  /** Whether everything is here, so that `finish` can be called. */
  get isComplete(): boolean {
    return (
      this.#manifest !== undefined &&
      this.#nodes.every((level) => level.size === 0) &&
      this.#unexamined.length === 0 &&
      this.#wanted.size === 0
    );
  }

  /**
   * What to ask for now, at most `countMax`; the same again until it has come. May be empty although the
   * transfer is not complete (the comparison with the local state goes in slices): then call again soon.
   */
  requests(countMax: number): TransferRequest[] {
    if (this.#manifest === undefined) return [{ type: "manifest" }];
    this.#examine(countMax);
    const requests: TransferRequest[] = [];
    for (const [chunk, { receivedBytes }] of this.#wanted) {
      if (requests.length >= countMax) return requests;
      requests.push({ type: "chunkPart", chunk, offsetBytes: receivedBytes });
    }
    // The lowest first: what they lead to can be asked for while the others come.
    for (let level = 1; level <= TOP_LEVEL; level++) {
      for (const number of this.#nodes[level]!.keys()) {
        if (requests.length >= countMax) return requests;
        requests.push({ type: "node", level, number });
      }
    }
    return requests;
  }

  /** The replica's own part of the certified state; known once the manifest is. */
  get extra(): Uint8Array {
    assert(this.#misc !== undefined, "the manifest is here");
    return this.#misc.extra;
  }

  /** Takes a manifest. Throws TransferError when it is not the one with our root. */
  addManifest(bytes: Uint8Array): void {
    if (this.#manifest !== undefined) return;
    const manifest = refusing(() => decodeManifest(bytes));
    if (!equalBytes(rootHash(this.#hasher, manifest), this.#root)) {
      throw new TransferError("the manifest does not have the certified root");
    }
    this.#misc = refusing(() => decodeMisc(manifest.misc));
    this.#manifest = manifest;
    this.#expect(manifest.top.level, manifest.top.nodes);
  }

  #expect(level: number, children: readonly Child[]): void {
    for (const child of children) {
      if (level === 0) {
        this.#leaves.set(child.number, child);
        const here = this.#gathered.chunks.get(child.number);
        if (here === undefined || !equalBytes(here.hash, child.hash)) this.#unexamined.push(child);
        else if (here.isStaged) this.#staged.add(child.number);
        continue;
      }
      const known = this.#gathered.nodes[level]!.get(child.number);
      if (known !== undefined && equalBytes(known.hash, child.hash)) this.#expect(level - 1, known.children);
      else this.#nodes[level]!.set(child.number, child);
    }
  }

  /** Takes a node. Throws TransferError when it is not what the one above says. */
  addNode(level: number, number: number, bytes: Uint8Array): void {
    const nodes = this.#nodes[level];
    const node = nodes?.get(number);
    if (nodes === undefined || node === undefined) return;
    if (!equalBytes(this.#hasher.hash(bytes), node.hash)) {
      throw new TransferError(`node ${number} of level ${level} does not have the certified hash`);
    }
    const children = refusing(() => decodeNode(level, number, bytes));
    nodes.delete(number);
    this.#gathered.nodes[level]!.set(number, { hash: node.hash, children });
    this.#expect(level - 1, children);
  }

  /**
   * Holds some chunks against the local state and against what is staged, and wants those that differ: no more of
   * them than are asked for at once, since each has its memory from here on.
   */
  #examine(wantedMax: number): void {
    let wantedBytes = 0;
    for (const { leaf } of this.#wanted.values()) wantedBytes += leaf.sizeBytes;
    let comparedBytes = 0;
    for (let i = 0; i < COMPARED_MAX && this.#wanted.size < wantedMax; i++) {
      if (comparedBytes > COMPARED_SIZE_BYTES) return;
      const leaf = this.#unexamined.at(-1);
      if (leaf === undefined) return;
      if (this.#wanted.size > 0 && wantedBytes + leaf.sizeBytes > WANTED_SIZE_MAX_BYTES) return;
      this.#unexamined.pop();
      const { number: chunk, sizeBytes, hash } = leaf;
      const local = this.#target.chunkNow(chunk);
      comparedBytes += local.length;
      if (local.length === sizeBytes && equalBytes(leafOf(this.#hasher, chunk, local).hash, hash)) {
        // Rows go on to change: those of the checkpoint are kept beside them, so these are put there like others.
        if (isRowChunk(chunk)) this.#stage(chunk, local, hash);
        else this.#gathered.chunks.set(chunk, { hash, isStaged: false });
        continue;
      }
      const staged = stagedChunk(this.#engine, chunk);
      if (staged !== undefined && equalBytes(leafOf(this.#hasher, chunk, staged).hash, hash)) {
        this.#noteStaged(chunk, hash);
        continue;
      }
      const { begun } = this.#gathered;
      let wanted = begun.get(chunk);
      if (wanted === undefined || !equalBytes(wanted.leaf.hash, hash)) {
        // The size is certified, so this is no more memory than the chunk needs.
        wanted = { leaf, bytes: new Uint8Array(sizeBytes), receivedBytes: 0 };
        begun.set(chunk, wanted);
        if (begun.size > BEGUN_MAX) begun.delete(begun.keys().next().value!);
      }
      this.#wanted.set(chunk, wanted);
      wantedBytes += sizeBytes;
    }
  }

  /**
   * Takes the bytes of a chunk from an offset on. Parts that come twice or out of turn are ignored. Throws
   * TransferError when the chunk, now complete, is not the certified one; all of it is then asked for again.
   *
   * @param sizeMinBytes of each part but the last: a liar could else draw a chunk out byte by byte
   */
  addChunkPart(chunk: number, offsetBytes: number, part: Uint8Array, sizeMinBytes = 0): void {
    const wanted = this.#wanted.get(chunk);
    if (wanted === undefined || offsetBytes !== wanted.receivedBytes || part.length === 0) return;
    const { leaf, bytes } = wanted;
    if (offsetBytes + part.length > bytes.length) {
      wanted.receivedBytes = 0;
      throw new TransferError(`chunk ${chunk} is longer than its leaf says`);
    }
    if (part.length < Math.min(sizeMinBytes, bytes.length - offsetBytes)) {
      throw new TransferError(`a part of chunk ${chunk} is too short`);
    }
    bytes.set(part, offsetBytes);
    wanted.receivedBytes += part.length;
    if (wanted.receivedBytes < bytes.length) return;
    const isSound = equalBytes(leafOf(this.#hasher, chunk, bytes).hash, leaf.hash);
    if (!isSound) {
      wanted.receivedBytes = 0;
      throw new WrongChunkError(`chunk ${chunk} does not have the hash of its leaf`);
    }
    if (!isRowChunk(chunk) && firstRevisionOf(chunk) <= this.#localRevision) {
      this.#gathered.differences.add(this.#target.chunkNow(chunk), bytes, this.#misc!);
    }
    this.#stage(chunk, bytes, leaf.hash);
    this.#gathered.begun.delete(chunk);
    this.#wanted.delete(chunk);
  }

  #stage(chunk: number, bytes: Uint8Array, hash: Uint8Array): void {
    stageChunk(this.#engine, chunk, bytes);
    this.#engine.commit();
    this.#noteStaged(chunk, hash);
  }

  #noteStaged(chunk: number, hash: Uint8Array): void {
    this.#gathered.chunks.set(chunk, { hash, isStaged: true });
    this.#staged.add(chunk);
  }

  /**
   * Replaces the local state, at once as far as a crash can tell, and opens it. `cid` is the instance of the
   * checkpoint, `proof` is kept with it (see Store). `putMeta` may put the replica's own named values into the
   * unit that switches over. Each step moves or reads a bounded part of the state. It yields true while the engine has
   * to write what was moved: go on later. Until the last step the store must not be read. Gives back the replica's
   * `extra`.
   */
  *finish(
    cid: number,
    proof: Uint8Array,
    putMeta: (store: Store) => void = () => {},
  ): Generator<boolean, Uint8Array> {
    assert(
      this.isComplete && this.#misc !== undefined && this.#manifest !== undefined,
      "the transfer is complete",
    );
    // What was compared must be what is replaced.
    assert(this.#target.revision() === this.#localRevision, "nothing was executed during the transfer");
    const misc = this.#misc;
    const manifest = encodeManifest(this.#manifest);
    const making = inSlices(this.#putParts(), RECORDS_AT_ONCE);
    let made = making.next();
    for (; made.done !== true; made = making.next()) yield* this.#letWrite();
    const tree = made.value;
    yield* this.#letWrite();
    for (const _ of this.#stageRemovals(tree)) yield false;
    for (const _ of dropStaged(this.#engine, (chunk) => this.#staged.has(chunk))) yield false;
    this.#engine.commit();
    this.#engine.dropDamaged();
    switchOver(this.#engine);
    const { revision } = misc;
    this.#target.putState(misc, { cid, revision, root: this.#root, manifest, proof }, tree);
    putMeta(this.#store);
    this.#engine.commit();
    yield false;
    for (const _ of installStaged(this.#engine)) yield* this.#letWrite();
    for (const _ of this.#target.reload()) yield false;
    return misc.extra;
  }

  /** Ends the unit, and the step; the next one waits until the engine is not behind. */
  *#letWrite(): Generator<boolean, void> {
    this.#engine.commit();
    do yield this.#engine.isBehind;
    while (this.#engine.isBehind);
  }

  /** Writes what the kept checkpoint needs beside the state, which changes nothing yet. Yields its work, in records. */
  *#putParts(): Generator<number, HashTree> {
    const tree = yield* changeTree(this.#hasher, [], this.#leaves);
    yield* putNodes(this.#engine, tree, []);
    for (const chunk of this.#staged) {
      const leaf = isRowChunk(chunk) ? this.#leaves.get(chunk) : undefined;
      const bytes = leaf && stagedChunk(this.#engine, chunk);
      yield leaf === undefined || bytes === undefined
        ? 1 / CHUNK_ROWS
        : putKeptRows(this.#engine, leaf, bytes);
    }
    return tree;
  }

  /** Chunks that the local state has and the new one has not become empty. */
  *#stageRemovals(tree: HashTree): Generator<void, void> {
    let looked = 0;
    for (const { chunk, readBytes } of this.#storedChunks(tree)) {
      looked += 1 + Math.floor(readBytes / BYTES_PER_CHUNK);
      if (looked >= CHUNKS_AT_ONCE) {
        looked = 0;
        this.#engine.commit();
        yield;
      }
      if (this.#leaves.has(chunk)) continue;
      stageChunk(this.#engine, chunk, new Uint8Array(0));
      this.#staged.add(chunk);
    }
  }

  /** Chunks of the local state, with groups in parts where the new one has them so. */
  *#storedChunks(tree: HashTree): Generator<FoundChunk, void> {
    yield* storedChunks(this.#engine, Table.row);
    for (const group of storedChunks(this.#engine, Table.record)) {
      const isSplit =
        !this.#leaves.has(group.chunk) && leavesBelow(tree, ...nodesOfParts(group.chunk)).length > 0;
      const chunks = isSplit ? storedParts(this.#engine, ...revisionsOf(group.chunk)) : [group.chunk];
      let { readBytes } = group;
      for (const chunk of chunks) {
        yield { chunk, readBytes };
        readBytes = 0;
      }
    }
  }
}

/** Runs a decoder; bytes that it refuses become a TransferError. */
function refusing<T>(decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) throw new TransferError(`a part can not be read: ${error.message}`);
    throw error;
  }
}
