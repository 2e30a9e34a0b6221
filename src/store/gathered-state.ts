/**
 * What is here already of the states that are being fetched (state-transfer.ts), while the local one stays as it is. Each supplier
 * hands out a state of its own. Parts are known by their hashes, so what came for one state serves for every other that has it; and
 * what a supplier's state needs is not pushed out by what other suppliers send.
 */

import { assert } from "../base/assert.ts";
import { equalBytes } from "../base/bytes.ts";
import { DIGEST_SIZE_BYTES } from "../base/crypto.ts";
import { STATE_PART_SIZE_BYTES } from "../base/limits.ts";
import { ChunkVersions, type Versions } from "./chunk-versions.ts";
import { LargeMap } from "./large-map.ts";
import type { PackedNode } from "./packed-node.ts";
import { isRowChunk, onlyRowOf, RowTable } from "./rows.ts";
import { stageChunk, stagedChunk, stagedNumbers, unstageChunk } from "./staging.ts";
import { CHUNK_ROWS, type Child, leafOf, rowsOfChunk, TOP_LEVEL } from "./state-tree.ts";
import type { InstallTarget, OneRowTable, Store } from "./store.ts";

/** One supplier is asked for chunks side by side up to this size together; a larger one comes alone. */
const WANTED_SIZE_MAX_BYTES = 32 * 1024 * 1024;
/** And as far as one part of each comes to no more than this. */
const ASKED_SIZE_MAX_BYTES = 8 * STATE_PART_SIZE_BYTES;
const FIRST_RACE_SIZE_BYTES = 64 * 1024;
/** In place of the hash of a version that was dropped. */
const NO_HASH = new Uint8Array(DIGEST_SIZE_BYTES);

/** A chunk that one supplier is asked for. */
export interface Wanted {
  readonly leaf: Child;
  /** Empty until the first part has come. */
  bytes: Uint8Array;
  receivedBytes: number;
  /** Whether another supplier was asked for it before. */
  readonly isRace: boolean;
}

/** What one supplier has sent, and is asked for. */
interface Supply {
  /** The nodes that its states had last, by level, then by number. */
  readonly nodes: readonly LargeMap<number, PackedNode>[];
  wanted: Map<number, Wanted>;
  /** Chunks of an earlier state of which some parts are here. */
  begun: Wanted[];
  /**
   * So much it may be asked for at once that others are asked for, too, and always one chunk. It grows with each of these that
   * comes, from whomever: a liar is overtaken in a few round trips, and suppliers that share one link do not fill it with the same bytes.
   */
  raceSizeBytes: number;
  /** The staged chunks that `nextStaged` has still to give in this round. */
  staged: Generator<number, void> | undefined;
}

export class GatheredState {
  readonly target: InstallTarget;
  readonly localRevision: number;
  /** What was read of the engine to find out what is here; whoever asks for that does it in slices. */
  readonly read = { chunks: 0, sizeBytes: 0 };
  readonly #supplies = new Map<number, Supply>();
  readonly #chunks = new ChunkVersions();

  /** Until a state is put in place, or the transfer is given up, the store must execute nothing. */
  constructor(store: Store) {
    this.target = store.installTarget();
    this.localRevision = this.target.revision();
  }

  /** A supplier goes on to another state. Gives the map in which to keep the chunks that it is asked for. */
  begin(supplier: number): Map<number, Wanted> {
    assert(this.target.revision() === this.localRevision, "nothing was executed since the transfer began");
    assert(supplier < 32, "a supplier has a bit");
    const before = this.#supplies.get(supplier);
    const begun = [...(before?.wanted.values() ?? [])].filter(({ receivedBytes }) => receivedBytes > 0);
    const supply: Supply = {
      nodes: before?.nodes ?? Array.from({ length: TOP_LEVEL + 1 }, () => new LargeMap()),
      wanted: new Map(),
      begun: begun.length > 0 ? begun : (before?.begun ?? []),
      raceSizeBytes: FIRST_RACE_SIZE_BYTES,
      staged: before?.staged,
    };
    this.#supplies.set(supplier, supply);
    return supply.wanted;
  }

  /** A node that any supplier has sent. */
  node(level: number, { number, hash }: Child): PackedNode | undefined {
    for (const { nodes } of this.#supplies.values()) {
      const known = nodes[level]!.get(number);
      if (known !== undefined && equalBytes(known.hash, hash)) return known;
    }
    return undefined;
  }

  keepNode(supplier: number, level: number, node: PackedNode): void {
    this.#supplies.get(supplier)!.nodes[level]!.set(node.number, node);
  }

  /** How many suppliers are asked for this chunk. */
  askedFor({ number, hash }: Child): number {
    let count = 0;
    for (const { wanted } of this.#supplies.values()) {
      const leaf = wanted.get(number)?.leaf;
      if (leaf !== undefined && equalBytes(leaf.hash, hash)) count++;
    }
    return count;
  }

  /** Whether a supplier may be asked for this chunk, too. */
  hasRoom(supplier: number, next: Child): boolean {
    const { wanted, raceSizeBytes } = this.#supplies.get(supplier)!;
    const sizes = [next.sizeBytes, ...Array.from(wanted.values(), ({ leaf }) => leaf.sizeBytes)];
    const wantedBytes = sizes.reduce((sum, size) => sum + size, 0);
    const askedBytes = sizes.reduce((sum, size) => sum + Math.min(size, STATE_PART_SIZE_BYTES), 0);
    const wantedMaxBytes = this.askedFor(next) > 0 ? raceSizeBytes : WANTED_SIZE_MAX_BYTES;
    return wanted.size === 0 || (wantedBytes <= wantedMaxBytes && askedBytes <= ASKED_SIZE_MAX_BYTES);
  }

  /** A chunk that a supplier was asked for is here, from that one or from another. */
  arrived(supplier: number, { leaf, isRace }: Wanted): void {
    const supply = this.#supplies.get(supplier)!;
    supply.wanted.delete(leaf.number);
    if (isRace)
      supply.raceSizeBytes = Math.min(supply.raceSizeBytes + 2 * leaf.sizeBytes, WANTED_SIZE_MAX_BYTES);
  }

  /** The supplier is asked for a chunk, from where it has stopped. */
  want(supplier: number, leaf: Child): void {
    const { wanted, begun } = this.#supplies.get(supplier)!;
    const at = begun.findIndex((each) => equalBytes(each.leaf.hash, leaf.hash));
    const from = at < 0 ? { leaf, bytes: new Uint8Array(0), receivedBytes: 0 } : begun.splice(at, 1)[0]!;
    wanted.set(leaf.number, { ...from, isRace: this.askedFor(leaf) > 0 });
  }

  /** Whether a chunk is here, in the local state or staged. It then stays for as long as the supplier's state has it. */
  claim(supplier: number, leaf: Child): boolean {
    const { localHash, staged } = this.#versionsOf(leaf);
    for (const version of staged) version.neededBy &= ~(1 << supplier);
    const same = staged.find(({ hash }) => equalBytes(hash, leaf.hash));
    if (same !== undefined) same.neededBy |= 1 << supplier;
    if (staged.length > 0) this.#chunks.set(leaf.number, { localHash, staged });
    if (same !== undefined) return true;
    if (localHash === undefined || !equalBytes(localHash, leaf.hash)) return false;
    // Rows go on to change: those of the checkpoint are kept beside them, so these are put there like others.
    if (isRowChunk(leaf.number)) this.stage(supplier, leaf, this.#readLocal(leaf.number));
    return true;
  }

  /** Keeps the checked bytes of a chunk that could not be claimed. */
  stage(supplier: number, leaf: Child, bytes: Uint8Array): void {
    const versions = this.#versionsOf(leaf);
    const free = versions.staged.findIndex(({ neededBy }) => neededBy === 0);
    const shelf = free < 0 ? versions.staged.length : free;
    stageChunk(this.target.engine, leaf.number, bytes, shelf);
    this.target.engine.commit();
    versions.staged[shelf] = { hash: leaf.hash, neededBy: 1 << supplier };
    this.#chunks.set(leaf.number, versions);
  }

  /** Goes round all staged chunks, for each supplier apart; undefined at the end of a round. */
  nextStaged(supplier: number): number | undefined {
    const supply = this.#supplies.get(supplier)!;
    const { done, value } = (supply.staged ??= stagedNumbers(this.target.engine)).next();
    if (done !== true) return value;
    supply.staged = undefined;
    return undefined;
  }

  /** A supplier's state has this leaf for a chunk, or none: it needs no other version. Those that nobody needs go if it `mayDrop`. */
  dropOthers(supplier: number, chunk: number, leaf: Child | undefined, mayDrop: boolean): void {
    const versions = this.#versionsOf({ number: chunk });
    const { engine } = this.target;
    for (const [shelf, version] of [...versions.staged.entries()].reverse()) {
      if (leaf !== undefined && equalBytes(version.hash, leaf.hash)) continue;
      version.neededBy &= ~(1 << supplier);
      if (version.neededBy !== 0 || !mayDrop) continue;
      // The next transfer looks no further than to the first shelf without a row.
      const isLast = versions.staged.slice(shelf + 1).every(({ hash }) => equalBytes(hash, NO_HASH));
      if (isLast) unstageChunk(engine, chunk, shelf);
      else if (!equalBytes(version.hash, NO_HASH)) stageChunk(engine, chunk, new Uint8Array(0), shelf);
      versions.staged[shelf] = { hash: NO_HASH, neededBy: 0 };
    }
    this.#chunks.set(chunk, versions);
  }

  /** Where a chunk lies that was claimed or staged for a supplier; undefined where it is that of the local state. */
  shelfOf(supplier: number, chunk: number): number | undefined {
    const shelf = this.#chunks.get(chunk)!.staged.findIndex(({ neededBy }) => neededBy & (1 << supplier));
    return shelf < 0 ? undefined : shelf;
  }

  /** As `Store.onlyRow`, of a supplier's complete state that is not being put in place yet. */
  onlyRow(supplier: number, table: OneRowTable): Uint8Array | undefined {
    const chunk = onlyRowOf(RowTable[table]) / CHUNK_ROWS;
    const bytes = stagedChunk(this.target.engine, chunk, this.shelfOf(supplier, chunk));
    // Behind its number.
    return bytes && rowsOfChunk(bytes)[0]?.slice(8);
  }

  #versionsOf({ number: chunk }: Pick<Child, "number">): Versions {
    const known = this.#chunks.get(chunk);
    if (known !== undefined) return known;
    const { engine, hasher } = this.target;
    const hashOf = (bytes: Uint8Array) => leafOf(hasher, chunk, bytes).hash;
    const local = this.#readLocal(chunk, true);
    const versions: Versions = { localHash: local.length === 0 ? undefined : hashOf(local), staged: [] };
    // What a transfer has left that was broken off.
    for (
      let left = stagedChunk(engine, chunk);
      left;
      left = stagedChunk(engine, chunk, versions.staged.length)
    ) {
      this.read.sizeBytes += left.length;
      versions.staged.push({ hash: hashOf(left), neededBy: 0 });
    }
    this.#chunks.set(chunk, versions);
    return versions;
  }

  #readLocal(chunk: number, isFirstLook = false): Uint8Array {
    const bytes = this.target.chunkNow(chunk, isFirstLook);
    this.read.chunks += 1;
    this.read.sizeBytes += bytes.length;
    return bytes;
  }
}
