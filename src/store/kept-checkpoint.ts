/**
 * The checkpoint that a member keeps for others: one row of the meta table says which one it is, and leads to its parts, which were
 * written before (kept-parts.ts). So a crash leaves this checkpoint or the one before. Everything is checked against the root when it
 * is read; what does not fit is as if it were not there, and the next checkpoint is then computed from nothing.
 */
import { concatBytes, equalBytes, fromByteString } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, type Hasher } from "../base/crypto.ts";
import { storedChunks } from "./chunk-reader.ts";
import { type Engine, EngineCorruptError, Table } from "./engine.ts";
import { CHILDREN_PER_RECORD, childCountOf, type HashTree, levelOf, topOf } from "./hash-tree.ts";
import { readNodes } from "./kept-parts.ts";
import { LargeMap } from "./large-map.ts";
import { metaKey } from "./meta-keys.ts";
import { groupOf, isPart } from "./record-chunks.ts";
import { type FixedRows, isRowChunk } from "./rows.ts";
import {
  BYTES_PER_RECORD,
  decodeManifest,
  decodeMisc,
  encodeManifest,
  type Manifest,
  rootHash,
  TOP_LEVEL,
} from "./state-tree.ts";

export const HEAD_KEY: Uint8Array = metaKey("store/kept");
const CLEAN_KEY: Uint8Array = metaKey("store/clean");
const SEAL_DOMAIN = fromByteString("kmmr/state/row/1");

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

/** Says, in the open unit, that this is the kept checkpoint. All parts of its tree must be there. */
export function putKept(
  engine: Engine,
  hasher: Hasher,
  kept: Omit<KeptCheckpoint, "revision">,
  tree: HashTree,
): void {
  const { cid, root, manifest, proof } = kept;
  const whole = encodeManifest({
    misc: decodeManifest(manifest).misc,
    top: { level: TOP_LEVEL, nodes: tree },
  });
  const writer = new Writer(64 + whole.length + proof.length);
  const row = writer.u53(cid).raw(root).bytes(whole).bytes(proof).finish();
  engine.put(Table.meta, HEAD_KEY, sealed(hasher, row));
}

/** The kept checkpoint; undefined when there is none that is whole and of a state up to `revisionMax`. Yields its work, in records. */
export function* loadKept(
  engine: Engine,
  hasher: Hasher,
  revisionMax: number,
): Generator<number, LoadedCheckpoint | undefined> {
  try {
    return yield* readKept(engine, hasher, revisionMax);
  } catch (error) {
    if (error instanceof DecodeError || error instanceof EngineCorruptError) return undefined;
    throw error;
  }
}

/** Reads the row that `putKept` writes. Throws DecodeError. */
export function decodeHead(
  hasher: Hasher,
  row: Uint8Array,
): Pick<KeptCheckpoint, "cid" | "root" | "proof"> & { readonly manifest: Manifest } {
  const reader = unsealed(hasher, row);
  const cid = reader.u53();
  const root = reader.raw(DIGEST_SIZE_BYTES).slice();
  const manifest = decodeManifest(reader.bytes());
  const proof = reader.bytes().slice();
  reader.end();
  return { cid, root, manifest, proof };
}

function* readKept(
  engine: Engine,
  hasher: Hasher,
  revisionMax: number,
): Generator<number, LoadedCheckpoint | undefined> {
  const head = engine.get(Table.meta, HEAD_KEY);
  if (head === undefined) return undefined;
  const { cid, root, proof, manifest: whole } = decodeHead(hasher, head);
  const { misc, top } = whole;
  const { revision, compactRevision } = decodeMisc(misc);
  if (revision > revisionMax || top.level !== TOP_LEVEL) return undefined;
  const tree = yield* readNodes(engine, hasher, TOP_LEVEL, top.nodes);
  const manifest = { misc, top: topOf(tree) };
  if (!equalBytes(rootHash(hasher, manifest), root)) return undefined;
  return { kept: { cid, revision, root, manifest: encodeManifest(manifest), proof }, compactRevision, tree };
}

/**
 * Fills `split` with the groups of records that have several chunks in a tree; gives the chunks of rows that it has, or that the
 * engine has. Yields its work, in records.
 */
export function* loadChunks(
  engine: Engine,
  tree: HashTree,
  split: Set<number>,
): Generator<number, FixedRows> {
  const rowChunks: FixedRows = new LargeMap();
  split.clear();
  for (const node of levelOf(tree, 1)) {
    for (const { number } of node.children!) {
      if (isPart(number)) split.add(groupOf(number));
      else if (isRowChunk(number)) rowChunks.add(number, null);
    }
    yield 1 + childCountOf(node) / CHILDREN_PER_RECORD;
  }
  for (const { chunk, readBytes } of storedChunks(engine, Table.row)) {
    rowChunks.set(chunk, null);
    yield 1 + readBytes / BYTES_PER_RECORD;
  }
  return rowChunks;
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
