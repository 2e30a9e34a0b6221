/**
 * Fetches a certified state from one supplier, part by part, and puts it in place of the local one.
 *
 * The root comes from a certificate. The manifest is checked against it, each node against the one above, each
 * chunk against its leaf, before anything of them is used; so a lying peer can only make us ask again.
 * What the local state has, or another supplier has sent, is not asked for (gathered-state.ts). What another supplier is asked for
 * comes last, and is not waited for. The local state stays as it is until `finish`.
 */

import { assert } from "../base/assert.ts";
import { equalBytes } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { inSlices } from "../base/steps.ts";
import { putParts, stageRemovals } from "./before-switch.ts";
import type { Difference } from "./differences.ts";
import type { Engine } from "./engine.ts";
import { GatheredState, type Wanted } from "./gathered-state.ts";
import { changeNodes, findIn, treeOf } from "./hash-tree.ts";
import { LargeMap } from "./large-map.ts";
import { PackedNode } from "./packed-node.ts";
import { firstRevisionOf } from "./record-chunks.ts";
import { isRowChunk } from "./rows.ts";
import { installStaged, sortStaged, switchOver } from "./staging.ts";
import {
  type Child,
  decodeManifest,
  decodeMisc,
  decodeNode,
  encodeManifest,
  leafOf,
  type Manifest,
  NODE_CHILDREN,
  rootHash,
  type StateMisc,
  TOP_LEVEL,
} from "./state-tree.ts";
import type { InstallTarget, OneRowTable, Store } from "./store.ts";

/** A part from a peer that does not fit the certified root: drop it and ask another peer. */
export class TransferError extends Error {
  override name = "TransferError";
}

/** What to ask a peer for; the answers come from the methods of the same name of its Store. */
export type TransferRequest =
  | { readonly type: "manifest" }
  | { readonly type: "node"; readonly level: number; readonly number: number }
  | { readonly type: "chunkPart"; readonly chunk: number; readonly offsetBytes: number };

/** Chunks of the local state that one call of `requests` compares at most. */
const COMPARED_MAX = 64;
/** And it ends behind so many bytes of them, which can be 5,000 records. */
const COMPARED_SIZE_BYTES = 256 * 1024;
/** Or behind so many that need not be read. */
const EXAMINED_MAX = 4096;
/** Staged chunks that one call of `requests` holds against the state: many more than come meanwhile. */
const SWEPT_MAX = 16;

/** Work, in records, that one step does on the hashes of the new state. */
const RECORDS_AT_ONCE = 4096;

export class StateInstaller {
  readonly #store: Store;
  readonly #target: InstallTarget;
  readonly #engine: Engine;
  readonly #hasher: Hasher;
  readonly #root: Uint8Array;
  readonly #gathered: GatheredState;
  readonly #supplier: number;
  #manifest: Manifest | undefined;
  #misc: StateMisc | undefined;
  /** Nodes to fetch, by level, then by number. */
  readonly #nodes = Array.from({ length: TOP_LEVEL + 1 }, () => new LargeMap<number, Child>());
  /** Nodes of the first level: all suppliers share them. */
  readonly #found = new LargeMap<number, PackedNode>();
  #chunkCount = 0;
  /** Leaves not yet held against what is here, and whole nodes of them. */
  readonly #unexamined: (Child | PackedNode)[] = [];
  /** Leaves that another supplier is asked for. */
  readonly #leftToOthers: Child[] = [];
  /** Chunks to fetch, with what there is of them. */
  readonly #wanted: Map<number, Wanted>;
  #isComparing = false;
  /** How often the round of the staged chunks has ended since all of them could be judged: the second time it was a whole one. */
  #sweeps = 0;

  /**
   * Prepares to replace the state of `store` by the one with this certified root. Until `finish` (or until the
   * transfer is given up) the store must execute nothing.
   *
   * @param gathered shared with the installers of other suppliers
   * @param supplier below MAX_MEMBERS; an earlier installer with this one must not be used any more
   */
  constructor(
    store: Store,
    root: Uint8Array,
    gathered: GatheredState = new GatheredState(store),
    supplier = 0,
  ) {
    this.#store = store;
    this.#target = gathered.target;
    this.#engine = this.#target.engine;
    this.#hasher = this.#target.hasher;
    this.#root = root;
    this.#gathered = gathered;
    this.#supplier = supplier;
    this.#wanted = gathered.begin(supplier);
  }

  /** What was wrong in the local state, by what has come so far. */
  get differences(): readonly Difference[] {
    return this.#target.differences.list;
  }

  /** Chunks that the state is known to have so far: the work that it took to go through them. */
  get chunkCount(): number {
    return this.#chunkCount;
  }

  /** Whether `requests` has stopped in the middle of comparing, and is to be called again soon. */
  get isComparing(): boolean {
    return this.#isComparing;
  }

  /** Whether everything is here, so that `finish` can be called. */
  get isComplete(): boolean {
    return this.#hasTree && this.#unexamined.length + this.#leftToOthers.length + this.#wanted.size === 0;
  }

  get #hasTree(): boolean {
    return this.#manifest !== undefined && this.#nodes.every((level) => level.size === 0);
  }

  /**
   * What to ask for now, at most `countMax`; the same again until it has come. May be empty while it `isComparing`.
   *
   * @param mayDrop whether staged chunks may go for not being of this state: not on a liar's word
   */
  requests(countMax: number, mayDrop = true): TransferRequest[] {
    if (this.#manifest === undefined) return [{ type: "manifest" }];
    this.#takeFromOthers(countMax);
    this.#dropCompacted(mayDrop);
    this.#isComparing = !this.#examine(countMax);
    if (this.#hasTree && this.#unexamined.length === 0) this.#race(countMax);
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

  /** As `Store.onlyRow`, once it `isComplete` and until `finish`. */
  onlyRow(table: OneRowTable): Uint8Array | undefined {
    return this.#gathered.onlyRow(this.#supplier, table);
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
    if (level === 0) this.#chunkCount += children.length;
    for (const child of children) {
      if (level === 0) this.#unexamined.push(child);
      else this.#nodes[level]!.set(child.number, child);
    }
  }

  /** Where one checkpoint follows the other for long, what came for the earlier ones would fill the disk. */
  #dropCompacted(mayDrop: boolean): void {
    if (this.#sweeps >= 2) return;
    const { top } = this.#manifest!;
    const endBytes = this.#gathered.read.sizeBytes + COMPARED_SIZE_BYTES;
    for (let i = 0; i < SWEPT_MAX && this.#gathered.read.sizeBytes <= endBytes; i++) {
      const chunk = this.#gathered.nextStaged(this.#supplier);
      if (chunk === undefined) {
        this.#sweeps = mayDrop && this.#hasTree ? this.#sweeps + 1 : 0;
        break;
      }
      if (isRowChunk(chunk) || firstRevisionOf(chunk) > this.#misc!.compactRevision) continue;
      // Nothing is known of it before its nodes have come.
      if (this.#nodes.some((nodes, level) => nodes.has(Math.floor(chunk / NODE_CHILDREN ** level)))) continue;
      const leaf =
        top.level === 0
          ? top.nodes.find(({ number }) => number === chunk)
          : this.#found.get(Math.floor(chunk / NODE_CHILDREN))?.child(chunk);
      this.#gathered.dropOthers(this.#supplier, chunk, leaf, mayDrop);
    }
    this.#engine.commit();
  }

  /** Wants no more what has come meanwhile, or for an earlier state; of nodes as far as they would be asked for. */
  #takeFromOthers(countMax: number): void {
    const gathered = this.#gathered;
    for (const wanted of this.#wanted.values()) {
      if (gathered.claim(this.#supplier, wanted.leaf)) gathered.arrived(this.#supplier, wanted);
    }
    for (const leaf of this.#leftToOthers.splice(0)) this.#unexamined.push(leaf);
    for (let level = TOP_LEVEL; level > 0; level--) {
      let missing = 0;
      for (const [, node] of this.#nodes[level]!) {
        const known = gathered.node(level, node);
        if (known !== undefined) this.#open(level, known);
        else if (++missing === countMax) break;
      }
    }
  }

  #open(level: number, node: PackedNode): void {
    this.#nodes[level]!.deleteForGood(node.number);
    this.#gathered.keepNode(this.#supplier, level, node);
    if (level === 1) {
      this.#found.set(node.number, node);
      this.#unexamined.push(node);
      this.#chunkCount += node.childCount;
    } else this.#expect(level - 1, node.children);
  }

  /** Takes a node. Throws TransferError when it is not what the one above says. */
  addNode(level: number, number: number, bytes: Uint8Array): void {
    const node = this.#nodes[level]?.get(number);
    if (node === undefined) return;
    if (!equalBytes(this.#hasher.hash(bytes), node.hash)) {
      throw new TransferError(`node ${number} of level ${level} does not have the certified hash`);
    }
    const read = () => PackedNode.of(node, bytes, decodeNode(level, number, bytes).length);
    this.#open(level, this.#gathered.node(level, node) ?? refusing(read));
  }

  /**
   * Holds some chunks against what is here, and wants those that are not: no more of them than are asked for at once. False where
   * its slice has ended before that.
   */
  #examine(wantedMax: number): boolean {
    const { read } = this.#gathered;
    const end = { chunks: read.chunks + COMPARED_MAX, sizeBytes: read.sizeBytes + COMPARED_SIZE_BYTES };
    for (let i = 0; i < EXAMINED_MAX && read.chunks < end.chunks && read.sizeBytes <= end.sizeBytes; i++) {
      const last = this.#unexamined.at(-1);
      if (last instanceof PackedNode) this.#unexamined.splice(-1, 1, ...last.children);
      const leaf = this.#unexamined.at(-1);
      if (leaf === undefined || this.#wanted.size >= wantedMax) return true;
      if (!this.#gathered.claim(this.#supplier, leaf)) {
        if (this.#gathered.askedFor(leaf) > 0) this.#leftToOthers.push(leaf);
        else if (this.#gathered.hasRoom(this.#supplier, leaf)) this.#gathered.want(this.#supplier, leaf);
        else return true;
      }
      this.#unexamined.pop();
    }
    return false;
  }

  /** Nothing else is left: wants what others are asked for, first that for which the fewest are. */
  #race(wantedMax: number): void {
    const gathered = this.#gathered;
    const leaves = this.#leftToOthers.sort((a, b) => gathered.askedFor(b) - gathered.askedFor(a));
    for (let leaf = leaves.at(-1); leaf && this.#wanted.size < wantedMax; leaf = leaves.at(-1)) {
      if (!gathered.hasRoom(this.#supplier, leaf)) return;
      gathered.want(this.#supplier, leaves.pop()!);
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
    // The size is certified, so this is no more memory than the chunk needs.
    if (wanted.bytes.length === 0) wanted.bytes = new Uint8Array(wanted.leaf.sizeBytes);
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
      throw new TransferError(`chunk ${chunk} does not have the hash of its leaf`);
    }
    this.#gathered.arrived(this.#supplier, wanted);
    if (this.#gathered.claim(this.#supplier, leaf)) return;
    if (!isRowChunk(chunk) && firstRevisionOf(chunk) <= this.#gathered.localRevision) {
      this.#target.differences.add(this.#target.chunkNow(chunk), bytes, this.#misc!);
    }
    this.#gathered.stage(this.#supplier, leaf, bytes);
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
    assert(
      this.#target.revision() === this.#gathered.localRevision,
      "nothing was executed during the transfer",
    );
    const misc = this.#misc;
    const manifest = encodeManifest(this.#manifest);
    const { top } = this.#manifest;
    const making = inSlices(changeNodes(this.#hasher, [], this.#found), RECORDS_AT_ONCE);
    let made = making.next();
    for (; made.done !== true; made = making.next()) yield false;
    const tree = top.level === 0 ? treeOf(this.#hasher, top.nodes) : made.value;
    const shelfOf = (chunk: number) =>
      findIn(tree, 0, chunk) && this.#gathered.shelfOf(this.#supplier, chunk);
    for (const _ of sortStaged(this.#engine, shelfOf)) yield* this.#letWrite();
    this.#engine.commit();
    for (const _ of inSlices(putParts(this.#engine, tree), RECORDS_AT_ONCE)) yield* this.#letWrite();
    yield* this.#letWrite();
    for (const _ of stageRemovals(this.#engine, tree)) yield false;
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
