/**
 * The checkpoint that a member keeps for others, as rows of the meta table: one for each run of leaves, and one
 * that says which checkpoint they are of. Written in one unit, so that a crash leaves this checkpoint or the one
 * before. Everything is checked against the root when it is read; what does not fit is as if it were not there,
 * and the next checkpoint is then computed from nothing.
 */
import { concatBytes, equalBytes, fromByteString } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, type Hasher } from "../base/crypto.ts";
import { type Engine, EngineCorruptError, Table } from "./engine.ts";
import { forEachChanged, type HashTree, leavesBelow, topOf, treeOf } from "./hash-tree.ts";
import { metaKey, numberedMeta, numberedMetaKey } from "./meta-keys.ts";
import { isPart } from "./record-chunks.ts";
import {
  type Child,
  decodeManifest,
  decodeMisc,
  decodeNode,
  encodeNode,
  NODE_CHILDREN,
  rootHash,
} from "./state-tree.ts";

const HEAD_KEY: Uint8Array = metaKey("store/checkpoint");
const CLEAN_KEY: Uint8Array = metaKey("store/clean");
const SEAL_DOMAIN = fromByteString("kmmr/state/row/1");
const LEAVES_PREFIX = "store/leaves/";
const ROWS_PREFIX = "store/rows/";

export interface Checkpoint {
  /** Consensus instance after which the state was fixed. */
  readonly cid: number;
  readonly revision: number;
  /** Digest over the whole replicated state. */
  readonly root: Uint8Array;
}

/** A checkpoint that can be served. */
export interface KeptCheckpoint extends Checkpoint {
  /** Encoded, for peers. */
  readonly manifest: Uint8Array;
  /** What makes others believe the root; the store does not look into it. */
  readonly proof: Uint8Array;
}

export interface LoadedCheckpoint {
  readonly kept: KeptCheckpoint;
  readonly compactRevision: number;
  readonly tree: HashTree;
}

/** A row together with its hash: only an engine with checksums finds damage by itself. */
function sealed(hasher: Hasher, row: Uint8Array): Uint8Array {
  return concatBytes([row, hasher.hash(SEAL_DOMAIN, row)]);
}

/** The row without its hash. Throws DecodeError when that does not fit. */
function unsealed(hasher: Hasher, row: Uint8Array): Reader {
  const content = row.subarray(0, Math.max(row.length - DIGEST_SIZE_BYTES, 0));
  if (!equalBytes(hasher.hash(SEAL_DOMAIN, content), row.subarray(content.length))) {
    throw new DecodeError("a row does not fit its hash");
  }
  return new Reader(content);
}

/**
 * A node of parts often has but four leaves, so several share a row. With fewer, one compaction changes too many rows in one
 * unit; with more, a client has all leaves written again for too few keys that it changes.
 */
const NODES_OF_PARTS_PER_ROW = 8;

/** How many nodes of the first level have their leaves in one row with this one. */
function nodesPerRow(node: number): number {
  return isPart(node * NODE_CHILDREN) ? NODES_OF_PARTS_PER_ROW : 1;
}

/** The first node in the row of this one. */
function rowOf(node: number): number {
  return node - (node % nodesPerRow(node));
}

/** Puts into the open unit what differs between the tree whose leaves are there and one that was made from it. */
export function putChangedLeaves(engine: Engine, before: HashTree, after: HashTree): void {
  const rows = new Set<number>();
  forEachChanged(before, after, (node) => rows.add(rowOf(node)));
  for (const row of rows) putLeaves(engine, row, leavesBelow(after, row, row + nodesPerRow(row)));
}

/** Where there are none there is no row. */
function putLeaves(engine: Engine, number: number, leaves: readonly Child[]): void {
  const key = numberedMetaKey(LEAVES_PREFIX, number);
  if (leaves.length === 0) engine.delete(Table.meta, key);
  else engine.put(Table.meta, key, encodeNode(1, number, leaves));
}

/** Puts these leaves, in any order, in the place of all that are there. */
export function replaceLeaves(engine: Engine, leaves: readonly Child[]): void {
  const nodes = new Map<number, Child[]>();
  for (const leaf of leaves) {
    const number = rowOf(Math.floor(leaf.number / NODE_CHILDREN));
    const others = nodes.get(number);
    if (others === undefined) nodes.set(number, [leaf]);
    else others.push(leaf);
  }
  for (const { number, row } of numberedMeta(engine, LEAVES_PREFIX)) {
    if (!nodes.has(number)) engine.delete(Table.meta, row.key);
  }
  for (const [number, of] of nodes) {
    putLeaves(
      engine,
      number,
      of.sort((a, b) => a.number - b.number),
    );
  }
  const chunks = new Set(leaves.map((leaf) => leaf.number));
  for (const { number, row } of numberedMeta(engine, ROWS_PREFIX)) {
    if (!chunks.has(number)) engine.delete(Table.meta, row.key);
  }
}

/** Keeps a chunk of rows that change in place as the checkpoint has it; empty bytes mean that it has none. */
export function putKeptRows(engine: Engine, chunk: number, bytes: Uint8Array): void {
  const key = numberedMetaKey(ROWS_PREFIX, chunk);
  if (bytes.length === 0) engine.delete(Table.meta, key);
  else engine.put(Table.meta, key, bytes);
}

export function keptRows(engine: Engine, chunk: number): Uint8Array | undefined {
  return engine.get(Table.meta, numberedMetaKey(ROWS_PREFIX, chunk));
}

/** Says, in the open unit, which checkpoint the rows of the groups are of. */
export function putKept(engine: Engine, hasher: Hasher, kept: KeptCheckpoint): void {
  const { cid, root, manifest, proof } = kept;
  const writer = new Writer(64 + manifest.length + proof.length);
  const row = writer.u53(cid).raw(root).bytes(manifest).bytes(proof).finish();
  engine.put(Table.meta, HEAD_KEY, sealed(hasher, row));
}

/** The kept checkpoint; undefined when there is none that is whole and of a state up to `revisionMax`. */
export function loadKept(engine: Engine, hasher: Hasher, revisionMax: number): LoadedCheckpoint | undefined {
  try {
    return readKept(engine, hasher, revisionMax);
  } catch (error) {
    if (error instanceof DecodeError || error instanceof EngineCorruptError) return undefined;
    throw error;
  }
}

function readKept(engine: Engine, hasher: Hasher, revisionMax: number): LoadedCheckpoint | undefined {
  const head = engine.get(Table.meta, HEAD_KEY);
  if (head === undefined) return undefined;
  const reader = unsealed(hasher, head);
  const cid = reader.u53();
  const root = reader.raw(DIGEST_SIZE_BYTES).slice();
  const encoded = reader.bytes().slice();
  const proof = reader.bytes().slice();
  reader.end();
  const manifest = decodeManifest(encoded);
  const { revision, compactRevision } = decodeMisc(manifest.misc);
  if (revision > revisionMax) return undefined;
  const leaves: Child[] = [];
  for (const { number, row } of numberedMeta(engine, LEAVES_PREFIX)) {
    // No later checkpoint would ever change it.
    if (rowOf(number) !== number) return undefined;
    for (const leaf of decodeNode(1, number, row.value, nodesPerRow(number))) leaves.push(leaf);
  }
  const tree = treeOf(hasher, leaves);
  const found = rootHash(hasher, { misc: manifest.misc, top: topOf(tree) });
  if (!equalBytes(found, root)) return undefined;
  return { kept: { cid, revision, root, manifest: encoded, proof }, compactRevision, tree };
}

/** Says, in the open unit, that the engine holds nothing any more that a compaction at this revision removes. */
export function putCleanRevision(engine: Engine, hasher: Hasher, compactRevision: number): void {
  const row = new Writer(8).i64(BigInt(compactRevision)).finish();
  engine.put(Table.meta, CLEAN_KEY, sealed(hasher, row));
}

/** The newest compaction whose garbage is out of the engine; below -1 when that is not known. */
export function loadCleanRevision(engine: Engine, hasher: Hasher): number {
  try {
    const row = engine.get(Table.meta, CLEAN_KEY);
    if (row === undefined) return -2;
    const reader = unsealed(hasher, row);
    const compactRevision = Number(reader.i64());
    reader.end();
    return compactRevision;
  } catch (error) {
    if (error instanceof DecodeError || error instanceof EngineCorruptError) return -2;
    throw error;
  }
}
