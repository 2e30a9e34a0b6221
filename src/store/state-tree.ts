/**
 * The shape of the state digest, its hashes and the canonical bytes of its parts.
 *
 * All replicated rows have a number: a record that of its revision, a row that changes in place one that no other ever
 * has (rows.ts); each table has a span of numbers of its own. The rows of 64 consecutive numbers make a chunk, or several
 * where they are large (record-chunks.ts); its leaf is the hash of its bytes. 256 leaves make a node, 256 nodes one of the next level, up to the fourth. The root covers the lowest level that has few enough nodes (leaves, in a small state), and the hash
 * of what is left (revisions, time, and what the replica keeps beside). So no part grows with the data beyond what a
 * message may have. Chunks and nodes without rows do not occur. Every hash names what it is of and its number, so that
 * no part passes for another.
 */

import { concatBytes, fromByteString, readU32 } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, type Hasher } from "../base/crypto.ts";
import { TOP_NODES_MAX } from "../base/limits.ts";

export const CHUNK_ROWS = 64;
export const NODE_CHILDREN = 256;
/** What a node has for each child; beside them it has less than for one. */
export const CHILD_SIZE_BYTES = 56;
/** The highest level of nodes; leaves are level 0. */
export const TOP_LEVEL = 4;
/** Work on the digest is counted in records: so many bytes are as much as one. */
export const BYTES_PER_RECORD = 4096;

const LEAF_DOMAIN = fromByteString("kmmr/state/leaf/2");
const NODE_DOMAIN = fromByteString("kmmr/state/node/2");
const MISC_DOMAIN = fromByteString("kmmr/state/misc/2");
const ROOT_DOMAIN = fromByteString("kmmr/state/root/2");

/** Digest of a chunk, or of a node above it. */
export interface Child {
  readonly number: number;
  /** Size of all chunks below. */
  readonly sizeBytes: number;
  /** How many rows they have. */
  readonly rowCount: number;
  readonly hash: Uint8Array;
}

/** What the root covers. */
export interface Manifest {
  /** Canonical bytes of `StateMisc`. */
  readonly misc: Uint8Array;
  readonly top: Top;
}

/** All nodes of one level, ascending; of level 0 all leaves. */
export interface Top {
  readonly level: number;
  readonly nodes: readonly Child[];
}

/** The state beside the rows. */
export interface StateMisc {
  readonly revision: number;
  readonly compactRevision: number;
  readonly timeMs: number;
  /** Agreed time of the first batch after the last time in which nothing could be ordered. */
  readonly resumedAtMs: number;
  /** How many rows that change in place there ever were. */
  readonly rowCount: number;
  /** What the replica layer keeps with the state; the store does not look into it. */
  readonly extra: Uint8Array;
}

/** Bytes of a chunk: each row behind its length. */
export function chunkBytes(rows: readonly Uint8Array[]): Uint8Array {
  let sizeBytes = 0;
  for (const row of rows) sizeBytes += 4 + row.length;
  const bytes = new Uint8Array(sizeBytes);
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (const row of rows) {
    view.setUint32(at, row.length);
    bytes.set(row, at + 4);
    at += 4 + row.length;
  }
  return bytes;
}

/** The rows in the bytes of a chunk, as views. Throws DecodeError. */
export function rowsOfChunk(bytes: Uint8Array): Uint8Array[] {
  const reader = new Reader(bytes);
  const rows: Uint8Array[] = [];
  while (reader.remaining > 0) rows.push(reader.bytes());
  return rows;
}

export function leafOf(hasher: Hasher, chunk: number, bytes: Uint8Array): Child {
  const hash = hasher.hash(LEAF_DOMAIN, new Writer(8).u53(chunk).finish(), bytes);
  return { number: chunk, sizeBytes: bytes.length, rowCount: countRows(bytes), hash };
}

/** Rows of this size on average are hashed where they lie; smaller ones are quicker copied together. */
const LARGE_ROW_SIZE_BYTES = 4096;

/** Up to so much they are copied into memory that is used again. */
const JOINED_SIZE_BYTES = CHUNK_ROWS * LARGE_ROW_SIZE_BYTES;
const joined = new Writer();

/** The leaf of the chunk that these rows make. */
export function leafOfRows(hasher: Hasher, chunk: number, rows: readonly Uint8Array[]): Child {
  const sizeBytes = rows.reduce((sum, row) => sum + 4 + row.length, 0);
  if (rows.length > CHUNK_ROWS || sizeBytes < rows.length * LARGE_ROW_SIZE_BYTES) {
    if (sizeBytes > JOINED_SIZE_BYTES) return leafOf(hasher, chunk, chunkBytes(rows));
    for (const row of rows) joined.bytes(row);
    return leafOf(hasher, chunk, joined.view());
  }
  const parts = rows.flatMap((row) => [new Writer(4).u32(row.length).finish(), row]);
  const hash = hasher.hash(LEAF_DOMAIN, new Writer(8).u53(chunk).finish(), ...parts);
  return { number: chunk, sizeBytes, rowCount: rows.length, hash };
}

/** Of bytes that are no chunk any number. */
function countRows(bytes: Uint8Array): number {
  let count = 0;
  for (let at = 0; at + 4 <= bytes.length; at += 4 + readU32(bytes, at)) count++;
  return count;
}

/** Canonical bytes of a node: its children, ascending. */
export function encodeNode(level: number, number: number, children: readonly Child[]): Uint8Array {
  return beginNode(level, number, children.length * CHILD_SIZE_BYTES)
    .list(children, writeChild)
    .finish();
}

/** What `encodeNode` has in front of so many children. */
export function nodeHead(level: number, number: number, count: number): Uint8Array {
  return beginNode(level, number, 0).u32(count).finish();
}

function beginNode(level: number, number: number, roomBytes: number): Writer {
  return new Writer(32 + roomBytes).raw(NODE_DOMAIN).u8(level).u53(number);
}

/**
 * Reads the children of a node, or of `count` nodes from that one on. Throws DecodeError when they are not of those or not in
 * order.
 */
export function decodeNode(level: number, number: number, bytes: Uint8Array, count = 1): Child[] {
  const reader = new Reader(bytes);
  expectDomain(reader, NODE_DOMAIN);
  if (reader.u8() !== level || reader.u53() !== number) throw new DecodeError("another node");
  const children = readChildren(reader, count * NODE_CHILDREN, number * NODE_CHILDREN);
  reader.end();
  const last = children.at(-1);
  if (last === undefined || last.number >= (number + count) * NODE_CHILDREN)
    throw new DecodeError("a node without children, or with foreign ones");
  return children;
}

/** The digest of a node whose canonical bytes these are. */
export function nodeOf(hasher: Hasher, number: number, children: readonly Child[], bytes: Uint8Array): Child {
  let sizeBytes = 0;
  let rowCount = 0;
  for (const child of children) {
    sizeBytes += child.sizeBytes;
    rowCount += child.rowCount;
  }
  return { number, sizeBytes, rowCount, hash: hasher.hash(bytes) };
}

export function encodeManifest(manifest: Manifest): Uint8Array {
  const writer = new Writer(64 + manifest.misc.length + manifest.top.nodes.length * CHILD_SIZE_BYTES);
  writer.raw(ROOT_DOMAIN).bytes(manifest.misc).u8(manifest.top.level);
  return writer.list(manifest.top.nodes, writeChild).finish();
}

/** Reads a manifest. Throws DecodeError. */
export function decodeManifest(bytes: Uint8Array): Manifest {
  const reader = new Reader(bytes);
  expectDomain(reader, ROOT_DOMAIN);
  const misc = reader.bytes().slice();
  const level = reader.u8();
  const nodes = readChildren(reader, TOP_NODES_MAX, 0);
  reader.end();
  if (level > TOP_LEVEL) throw new DecodeError("a level that there is not");
  return { misc, top: { level, nodes } };
}

/** The root: it covers the hash of `misc` and every node of a level. */
export function rootHash(hasher: Hasher, manifest: Manifest): Uint8Array {
  const misc = hasher.hash(concatBytes([MISC_DOMAIN, manifest.misc]));
  return hasher.hash(encodeManifest({ misc, top: manifest.top }));
}

export function encodeMisc(misc: StateMisc): Uint8Array {
  const writer = new Writer(64 + misc.extra.length);
  writer.u53(misc.revision).i64(BigInt(misc.compactRevision)).u53(misc.timeMs);
  writer.u53(misc.resumedAtMs).u53(misc.rowCount);
  return writer.bytes(misc.extra).finish();
}

/** Reads what `encodeMisc` wrote. Throws DecodeError. */
export function decodeMisc(bytes: Uint8Array): StateMisc {
  const reader = new Reader(bytes);
  const revision = reader.u53();
  const compactRevision = Number(reader.i64());
  const timeMs = reader.u53();
  const resumedAtMs = reader.u53();
  const rowCount = reader.u53();
  const extra = reader.bytes().slice();
  reader.end();
  if (revision < 1 || compactRevision < -1 || compactRevision > revision)
    throw new DecodeError("bad revisions");
  return { revision, compactRevision, timeMs, resumedAtMs, rowCount, extra };
}

/** The canonical bytes of a child. */
export function writeChild({ number, sizeBytes, rowCount, hash }: Child, writer: Writer): Writer {
  return writer.u53(number).u53(sizeBytes).u53(rowCount).raw(hash);
}

function readChildren(reader: Reader, countMax: number, first: number): Child[] {
  let next = first;
  return reader.list(countMax, (from) => {
    const child = {
      number: from.u53(),
      sizeBytes: from.u53(),
      rowCount: from.u53(),
      hash: from.raw(DIGEST_SIZE_BYTES).slice(),
    };
    if (child.number < next || child.sizeBytes === 0) throw new DecodeError("a part is out of place");
    next = child.number + 1;
    return child;
  });
}

function expectDomain(reader: Reader, domain: Uint8Array): void {
  const found = reader.raw(domain.length);
  for (let i = 0; i < domain.length; i++)
    if (found[i] !== domain[i]) throw new DecodeError("another kind of bytes");
}
