/**
 * A node of the tree of hashes with the digests of its children, in one run of bytes. As an object each would take six times as much
 * of the heap; a client can give each key a leaf of its own, which the quota does not count.
 */

import { concatBytes, readU53 } from "../base/bytes.ts";
import { Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { LargeMap } from "./large-map.ts";
import { bytesOf, type LeanBytes, lean } from "./lean-bytes.ts";
import { CHILD_SIZE_BYTES, type Child, nodeHead, writeChild } from "./state-tree.ts";

/** In the canonical bytes of a child, behind its number. */
const [SIZE_AT, ROWS_AT, HASH_AT] = [8, 16, 24];

const scratch = new Writer(CHILD_SIZE_BYTES);

function packChild(child: Child): Uint8Array {
  return writeChild(child, scratch).finish();
}

/** What `packChild` gave; it shares no memory with that. */
function unpackChild(bytes: Uint8Array, at = 0): Child {
  return {
    number: readU53(bytes, at),
    sizeBytes: readU53(bytes, at + SIZE_AT),
    rowCount: readU53(bytes, at + ROWS_AT),
    hash: bytes.slice(at + HASH_AT, at + CHILD_SIZE_BYTES),
  };
}

/** Where the child with this number is among the bytes of a packed node, or would be. */
function placeOf(bytes: Uint8Array, number: number): number {
  let [low, high] = [1, bytes.length / CHILD_SIZE_BYTES];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (readU53(bytes, middle * CHILD_SIZE_BYTES) < number) low = middle + 1;
    else high = middle;
  }
  return low * CHILD_SIZE_BYTES;
}

function isAt(bytes: Uint8Array, at: number, number: number): boolean {
  return at < bytes.length && readU53(bytes, at) === number;
}

/** Leaves by their numbers, undefined for one that goes. One checkpoint may change all that there are. */
export class ChangedLeaves {
  readonly #packed = new LargeMap<number, LeanBytes | null>();

  set(chunk: number, leaf: Child | undefined): void {
    this.#packed.set(chunk, leaf === undefined ? null : lean(packChild(leaf)));
  }

  get(chunk: number): Child | undefined {
    const packed = this.#packed.get(chunk);
    return packed ? unpackChild(bytesOf(packed)) : undefined;
  }

  has(chunk: number): boolean {
    return this.#packed.has(chunk);
  }

  keys(): Iterable<number> {
    return this.#packed.keys();
  }
}

/** It never changes. Hashes and children are made anew each time they are asked for. */
export class PackedNode implements Child {
  readonly number: number;
  /** Its own digest, then those of its children, ascending. */
  readonly packed: LeanBytes;

  private constructor(bytes: Uint8Array) {
    this.number = readU53(bytes, 0);
    this.packed = lean(bytes);
  }

  /** Of a node's canonical bytes, in which `decodeNode` has found so many children. */
  static of(node: Child, encoded: Uint8Array, count: number): PackedNode {
    return new PackedNode(concatBytes([packChild(node), encoded.subarray(-count * CHILD_SIZE_BYTES)]));
  }

  /** A node of the first level with other leaves at these numbers, which ascend; undefined where none is left. */
  static changed(
    hasher: Hasher,
    number: number,
    before: PackedNode | undefined,
    chunks: readonly number[],
    leafAt: (chunk: number) => Child | undefined,
  ): PackedNode | undefined {
    const old = before === undefined ? new Uint8Array(CHILD_SIZE_BYTES) : bytesOf(before.packed);
    const runs: Uint8Array[] = [];
    let from = 0;
    for (const chunk of chunks) {
      const [at, leaf] = [placeOf(old, chunk), leafAt(chunk)];
      if (at > from) runs.push(old.subarray(from, at));
      if (leaf !== undefined) runs.push(packChild(leaf));
      from = isAt(old, at, chunk) ? at + CHILD_SIZE_BYTES : at;
    }
    const bytes = concatBytes([...runs, old.subarray(from)]);
    const count = bytes.length / CHILD_SIZE_BYTES - 1;
    if (count === 0) return undefined;
    let [sizeBytes, rowCount] = [0, 0];
    for (let at = CHILD_SIZE_BYTES; at < bytes.length; at += CHILD_SIZE_BYTES) {
      sizeBytes += readU53(bytes, at + SIZE_AT);
      rowCount += readU53(bytes, at + ROWS_AT);
    }
    const hash = hasher.hash(nodeHead(1, number, count), bytes.subarray(CHILD_SIZE_BYTES));
    bytes.set(packChild({ number, sizeBytes, rowCount, hash }));
    return new PackedNode(bytes);
  }

  get sizeBytes(): number {
    return readU53(bytesOf(this.packed), SIZE_AT);
  }

  get rowCount(): number {
    return readU53(bytesOf(this.packed), ROWS_AT);
  }

  get hash(): Uint8Array {
    return bytesOf(this.packed.slice(HASH_AT, CHILD_SIZE_BYTES));
  }

  get childCount(): number {
    return this.packed.length / CHILD_SIZE_BYTES - 1;
  }

  get children(): Child[] {
    const bytes = bytesOf(this.packed);
    const children: Child[] = [];
    for (let at = CHILD_SIZE_BYTES; at < bytes.length; at += CHILD_SIZE_BYTES)
      children.push(unpackChild(bytes, at));
    return children;
  }

  child(number: number): Child | undefined {
    const bytes = bytesOf(this.packed);
    const at = placeOf(bytes, number);
    return isAt(bytes, at, number) ? unpackChild(bytes, at) : undefined;
  }

  /** As `encodeNode`. */
  encode(level: number): Uint8Array {
    return concatBytes([
      nodeHead(level, this.number, this.childCount),
      bytesOf(this.packed).subarray(CHILD_SIZE_BYTES),
    ]);
  }
}
