/**
 * Reads files of bbolt, etcd's database, a page at a time, whatever their size. Nothing in them is believed: of any bytes
 * come rows in the order of their keys, or a BoltFileError, and no page is read more than once for a bucket.
 */
import { HASHED_LENGTH_MAX } from "../../base/bytes.ts";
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

/** What to read from. */
export interface BoltSource {
  readonly sizeBytes: number;
  /** A part of the file, shorter where that ends. It is kept as long as rows in it are. */
  read(offsetBytes: number, sizeBytes: number): Buffer;
}

/** The file is damaged, or of another kind. */
export class BoltFileError extends Error {
  override name = "BoltFileError";
}

/** Behind its header; the last eight bytes are the checksum of the others. */
const META_SIZE_BYTES = 64;
/** Those of the systems that write such files: the second description of the file is in the second page. */
const PAGE_SIZES_BYTES = [4096, 8192, 16_384, 65_536];

export class BoltReader {
  readonly #source: BoltSource;
  readonly #pageSizeBytes: number;
  /** Root page of each bucket, or its rows where it is so small that it stands in the root. */
  readonly #buckets = new Map<string, number | Buffer>();

  /** Throws BoltFileError when this is no such file. */
  constructor(source: BoltSource) {
    this.#source = source;
    const metaAt = (at: number) => metaOf(source.read(at, HEADER_SIZE_BYTES + META_SIZE_BYTES));
    const first = metaAt(0);
    // Nowhere else than in the second page: what clients have put can look like one.
    const sizes = first === undefined ? PAGE_SIZES_BYTES : [first.pageSizeBytes];
    const second = sizes.map(metaAt).find((meta, i) => meta?.pageSizeBytes === sizes[i]);
    // The older one is there for a crash between two writes.
    const newest = (second?.txid ?? 0) > (first?.txid ?? 0) ? second : first;
    if (newest === undefined)
      throw new BoltFileError("it is no snapshot of etcd, or its beginning is damaged");
    this.#pageSizeBytes = newest.pageSizeBytes;
    for (const { key, value, isBucket } of this.#rowsFrom(newest.root)) {
      if (!isBucket || value.length < HEADER_SIZE_BYTES || key.length > HASHED_LENGTH_MAX)
        throw new BoltFileError("the list of buckets is damaged");
      this.#buckets.set(key.toString("latin1"), numberAt(value, 0) || value.subarray(HEADER_SIZE_BYTES));
    }
  }

  get buckets(): string[] {
    return [...this.#buckets.keys()];
  }

  /** The rows of a bucket in their order; none if there is no such bucket. Throws BoltFileError. */
  *rows(bucket: string): Generator<Row, void, void> {
    const root = this.#buckets.get(bucket);
    if (root === undefined) return;
    let before: Buffer | undefined;
    const rows = typeof root === "number" ? this.#rowsFrom(root) : rowsOfLeaf(root);
    for (const { key, value, isBucket } of rows) {
      const isInOrder = before === undefined || Buffer.compare(before, key) < 0;
      if (!isInOrder || isBucket) throw new BoltFileError(`the bucket ${bucket} is damaged`);
      before = key;
      yield { key, value };
    }
  }

  *#rowsFrom(root: number): Generator<LeafRow, void, void> {
    /** Pages to read, the next one last. */
    const pages = [root];
    // In a tree each page has one place; damage could lead around in circles.
    let pagesLeft = Math.ceil(this.#source.sizeBytes / this.#pageSizeBytes);
    for (let id = pages.pop(); id !== undefined; id = pages.pop()) {
      const page = this.#page(id);
      pagesLeft -= page.length / this.#pageSizeBytes;
      if (pagesLeft < 0 || pages.length > pagesLeft)
        throw new BoltFileError("its pages name each other in circles");
      const flag = page.readUInt16LE(8);
      if (flag === Flag.leaf) yield* rowsOfLeaf(page);
      else if (flag === Flag.branch) {
        for (let i = page.readUInt16LE(10) - 1; i >= 0; i--) {
          pages.push(numberAt(part(page, HEADER_SIZE_BYTES + i * ELEMENT_SIZE_BYTES, ELEMENT_SIZE_BYTES), 8));
        }
      } else throw new BoltFileError(`page ${id} is damaged`);
    }
  }

  /** A page with those that continue it. */
  #page(id: number): Buffer {
    const size = this.#pageSizeBytes;
    const { sizeBytes } = this.#source;
    if ((id + 1) * size > sizeBytes) throw new BoltFileError(`page ${id} is missing: the file is cut off`);
    const first = this.#source.read(id * size, size);
    if (first.length < size || numberAt(first, 0) !== id) throw new BoltFileError(`page ${id} is damaged`);
    const more = first.readUInt32LE(12);
    if (more === 0) return first;
    const restBytes = more * size;
    if ((id + 1) * size + restBytes > sizeBytes) throw new BoltFileError(`page ${id} is cut off`);
    const rest = this.#source.read((id + 1) * size, restBytes);
    if (rest.length < restBytes) throw new BoltFileError(`page ${id} is cut off`);
    return Buffer.concat([first, rest]);
  }
}

interface LeafRow extends Row {
  readonly isBucket: boolean;
}

function* rowsOfLeaf(page: Buffer): Generator<LeafRow, void, void> {
  const count = part(page, 0, HEADER_SIZE_BYTES).readUInt16LE(10);
  // Rows that share their bytes would make gigabytes of a small file.
  let leftBytes = page.length;
  for (let i = 0; i < count; i++) {
    const at = HEADER_SIZE_BYTES + i * ELEMENT_SIZE_BYTES;
    const element = part(page, at, ELEMENT_SIZE_BYTES);
    const keyAt = at + element.readUInt32LE(4);
    const keySizeBytes = element.readUInt32LE(8);
    const key = part(page, keyAt, keySizeBytes);
    const value = part(page, keyAt + keySizeBytes, element.readUInt32LE(12));
    leftBytes -= key.length + value.length;
    if (leftBytes < 0) throw new BoltFileError("the rows of a page overlap");
    yield { key, value, isBucket: element.readUInt32LE(0) === BUCKET_FLAG };
  }
}

/** Some bytes of a page, all of which must be there. */
function part(page: Buffer, at: number, sizeBytes: number): Buffer {
  if (at + sizeBytes > page.length) throw new BoltFileError("a row reaches beyond its page");
  return page.subarray(at, at + sizeBytes);
}

interface Meta {
  readonly pageSizeBytes: number;
  readonly root: number;
  readonly txid: number;
}

/** What a page says of the file, if it is one that does and is whole. */
function metaOf(page: Buffer): Meta | undefined {
  const meta = page.subarray(HEADER_SIZE_BYTES);
  if (meta.length < META_SIZE_BYTES) return undefined;
  if (meta.readUInt32LE(0) !== MAGIC || meta.readUInt32LE(4) !== VERSION) return undefined;
  if (meta.readBigUInt64LE(META_SIZE_BYTES - 8) !== fnv1a(meta.subarray(0, META_SIZE_BYTES - 8)))
    return undefined;
  const pageSizeBytes = meta.readUInt32LE(8);
  if (!PAGE_SIZES_BYTES.includes(pageSizeBytes)) return undefined;
  return { pageSizeBytes, root: numberAt(meta, 16), txid: numberAt(meta, 48) };
}

/** Beyond 2^53 the nearest one, which is the number of no page. */
function numberAt(bytes: Buffer, at: number): number {
  return Number(bytes.readBigUInt64LE(at));
}
