/**
 * Files of bbolt, the database of etcd, as its version 2 has them: written from the first byte to the last. A page names
 * others by their place in the file, and the first ones name the root: so it must be known how many pages there will be before
 * the first row is written. `LeafPlan` finds that out from the sizes of the rows alone.
 *
 * Pages: 0 and 1 are the same, with the place of the root; then the leaves of all large buckets; then what is above them.
 */
import { assert } from "../../base/assert.ts";
import {
  BUCKET_FLAG,
  ELEMENT_SIZE_BYTES,
  Flag,
  fnv1a,
  HEADER_SIZE_BYTES,
  MAGIC,
  type Row,
  VERSION,
} from "./bolt-format.ts";

export const PAGE_SIZE_BYTES = 4096;
/** A node ends before it gets larger: of few large ones less has to be remembered than of many small ones. */
const NODE_SIZE_BYTES = 16 * PAGE_SIZE_BYTES;
const FIRST_PAGE = 2;

/** A node and the first key in it. */
interface Node {
  readonly key: Buffer;
  page: number;
}

const pagesOf = (sizeBytes: number): number => Math.ceil(sizeBytes / PAGE_SIZE_BYTES);

/** Says where nodes end; the same sizes give the same nodes. */
class Packing {
  sizeBytes = 0;

  /** Adds a row, or a child; true when it begins a new node. */
  add(contentSizeBytes: number): boolean {
    const addedBytes = ELEMENT_SIZE_BYTES + contentSizeBytes;
    const isNew = this.sizeBytes === 0 || this.sizeBytes + addedBytes > NODE_SIZE_BYTES;
    this.sizeBytes = (isNew ? HEADER_SIZE_BYTES : this.sizeBytes) + addedBytes;
    return isNew;
  }
}

/** The leaves of one bucket. */
export class LeafPlan {
  readonly #packing = new Packing();
  readonly leaves: { readonly key: Buffer; pages: number }[] = [];

  /** Rows come in the order of their keys. */
  add(keySizeBytes: number, valueSizeBytes: number, key: () => Buffer): void {
    if (this.#packing.add(keySizeBytes + valueSizeBytes)) this.leaves.push({ key: key(), pages: 0 });
    this.leaves.at(-1)!.pages = pagesOf(this.#packing.sizeBytes);
  }
}

/** Writes the leaves that were planned, when it is given the same rows. */
export class LeafWriter {
  readonly #packing = new Packing();
  #page: number;
  #rows: Row[] = [];

  /** `page`: where the first one stands. */
  constructor(page: number) {
    this.#page = page;
  }

  /** Gives the leaf before, once a row begins another one. */
  add(row: Row): Buffer | undefined {
    const isNew = this.#packing.add(row.key.length + row.value.length);
    const done = isNew && this.#rows.length > 0 ? this.end() : undefined;
    this.#rows.push(row);
    return done;
  }

  /** The last leaf; an empty one if there was no row. */
  end(): Buffer {
    const node = leafPage(this.#page, this.#rows);
    this.#page += node.length / PAGE_SIZE_BYTES;
    this.#rows = [];
    return node;
  }
}

/** A node with its header, filled up to whole pages. */
function page(id: number, flag: number, count: number, sizeBytes: number): Buffer {
  const bytes = Buffer.alloc(pagesOf(sizeBytes) * PAGE_SIZE_BYTES);
  bytes.writeBigUInt64LE(BigInt(id));
  bytes.writeUInt16LE(flag, 8);
  bytes.writeUInt16LE(count, 10);
  bytes.writeUInt32LE(bytes.length / PAGE_SIZE_BYTES - 1, 12);
  return bytes;
}

function leafPage(id: number, rows: readonly Row[], flag = 0): Buffer {
  let at = HEADER_SIZE_BYTES + rows.length * ELEMENT_SIZE_BYTES;
  const sizeBytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, at);
  const bytes = page(id, Flag.leaf, rows.length, sizeBytes);
  for (const [i, { key, value }] of rows.entries()) {
    const element = HEADER_SIZE_BYTES + i * ELEMENT_SIZE_BYTES;
    bytes.writeUInt32LE(flag, element);
    // Places count from the element.
    bytes.writeUInt32LE(at - element, element + 4);
    bytes.writeUInt32LE(key.length, element + 8);
    bytes.writeUInt32LE(value.length, element + 12);
    at += key.copy(bytes, at);
    at += value.copy(bytes, at);
  }
  return bytes;
}

function branchPage(id: number, children: readonly Node[]): Buffer {
  let at = HEADER_SIZE_BYTES + children.length * ELEMENT_SIZE_BYTES;
  const sizeBytes = children.reduce((sum, { key }) => sum + key.length, at);
  const bytes = page(id, Flag.branch, children.length, sizeBytes);
  for (const [i, { key, page: child }] of children.entries()) {
    const element = HEADER_SIZE_BYTES + i * ELEMENT_SIZE_BYTES;
    bytes.writeUInt32LE(at - element, element);
    bytes.writeUInt32LE(key.length, element + 4);
    bytes.writeBigUInt64LE(BigInt(child), element + 8);
    at += key.copy(bytes, at);
  }
  return bytes;
}

/** A bucket that is small enough to stand in its row whole. */
function smallBucket(rows: readonly Row[]): Buffer {
  const leaf = leafPage(0, rows);
  const sizeBytes = rows.reduce(
    (sum, { key, value }) => sum + ELEMENT_SIZE_BYTES + key.length + value.length,
    HEADER_SIZE_BYTES,
  );
  assert(sizeBytes <= PAGE_SIZE_BYTES / 4, "a bucket in a row is small");
  return Buffer.concat([Buffer.alloc(16), leaf.subarray(0, sizeBytes)]);
}

/** A bucket by its name: small with its rows, or large with its planned leaves. */
export type Bucket =
  | { readonly name: string; readonly rows: readonly Row[] }
  | { readonly name: string; readonly plan: LeafPlan };

export interface BoltLayout {
  /** What stands before the leaves. */
  readonly head: Buffer;
  /** What stands behind them. */
  readonly tail: readonly Buffer[];
  /** The first page of the leaves of each large bucket, in the order in which they stand. */
  readonly firstPages: readonly number[];
  readonly sizeBytes: number;
}

/** Everything but the leaves of the large buckets. */
export function layOut(buckets: readonly Bucket[]): BoltLayout {
  let next = FIRST_PAGE;
  const firstPages: number[] = [];
  const levels = buckets.map((bucket): Node[] => {
    if ("rows" in bucket) return [];
    firstPages.push(next);
    return bucket.plan.leaves.map(({ key, pages }) => {
      next += pages;
      return { key, page: next - pages };
    });
  });
  const tail: Buffer[] = [];
  const append = (bytes: Buffer): number => {
    tail.push(bytes);
    next += bytes.length / PAGE_SIZE_BYTES;
    return next - bytes.length / PAGE_SIZE_BYTES;
  };
  const rows = buckets.map((bucket, i): Row => {
    const key = Buffer.from(bucket.name);
    if ("rows" in bucket) return { key, value: smallBucket(bucket.rows) };
    let nodes = levels[i]!;
    while (nodes.length > 1) nodes = groupsOf(nodes).map((group) => branchOver(group, append, next));
    const value = Buffer.alloc(16);
    value.writeBigUInt64LE(BigInt(nodes[0]?.page ?? append(leafPage(next, []))));
    return { key, value };
  });
  rows.sort((a, b) => Buffer.compare(a.key, b.key));
  const root = append(leafPage(next, rows, BUCKET_FLAG));
  const freeList = append(page(next, Flag.freeList, 0, HEADER_SIZE_BYTES));
  const head = Buffer.concat([0, 1].map((id) => metaPage(id, root, freeList, next)));
  return { head, tail, firstPages, sizeBytes: next * PAGE_SIZE_BYTES };
}

function groupsOf(nodes: readonly Node[]): Node[][] {
  const packing = new Packing();
  const groups: Node[][] = [];
  for (const node of nodes) {
    if (packing.add(node.key.length)) groups.push([node]);
    else groups.at(-1)!.push(node);
  }
  // bbolt panics when it rebalances the only child of a branch.
  if (groups.length > 1 && groups.at(-1)!.length === 1) groups.at(-1)!.unshift(groups.at(-2)!.pop()!);
  return groups;
}

function branchOver(children: readonly Node[], append: (bytes: Buffer) => number, id: number): Node {
  return { key: children[0]!.key, page: append(branchPage(id, children)) };
}

function metaPage(id: number, root: number, freeList: number, pageCount: number): Buffer {
  const bytes = page(id, Flag.meta, 0, PAGE_SIZE_BYTES);
  const meta = bytes.subarray(HEADER_SIZE_BYTES);
  meta.writeUInt32LE(MAGIC);
  meta.writeUInt32LE(VERSION, 4);
  meta.writeUInt32LE(PAGE_SIZE_BYTES, 8);
  meta.writeBigUInt64LE(BigInt(root), 16);
  meta.writeBigUInt64LE(BigInt(freeList), 32);
  meta.writeBigUInt64LE(BigInt(pageCount), 40);
  // The transaction that wrote it.
  meta.writeBigUInt64LE(BigInt(id), 48);
  meta.writeBigUInt64LE(fnv1a(meta.subarray(0, 56)), 56);
  return bytes;
}
