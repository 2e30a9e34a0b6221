/** Reads chunks of the kept checkpoint for other members, and counts what that costs. */
import { equalBytes, toByteString } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { ALL_COUNT_MAX, type ChunkReader } from "./chunk-reader.ts";
import type { Engine } from "./engine.ts";
import type { GarbageRemoval } from "./garbage-removal.ts";
import { keptRows } from "./kept-parts.ts";
import { keyOfRecord } from "./record-chunks.ts";
import { isRowChunk } from "./rows.ts";
import { CHUNK_ROWS, type Child, chunkBytes, leafOf } from "./state-tree.ts";

/** What was read stays in memory up to this size, for parts of several chunks are asked for in turn. */
const SIZE_MAX_BYTES = 16 * 1024 * 1024;
/** To read, check and hash so many bytes takes as long as to read a small record. */
const BYTES_PER_RECORD = 1024;

export class ServedChunks {
  readonly #engine: Engine;
  readonly #hasher: Hasher;
  readonly #reader: ChunkReader;
  readonly #removal: GarbageRemoval;
  readonly #chunks = new Map<number, Uint8Array>();
  #sizeBytes = 0;
  #work = 0;

  constructor(engine: Engine, hasher: Hasher, reader: ChunkReader, removal: GarbageRemoval) {
    this.#engine = engine;
    this.#hasher = hasher;
    this.#reader = reader;
    this.#removal = removal;
  }

  /** What was read so far, in records; bytes count, too. Whoever asks for it should pay for it. */
  get work(): number {
    return this.#work;
  }

  /** Another checkpoint is kept. */
  clear(): void {
    this.#chunks.clear();
    this.#sizeBytes = 0;
  }

  /** Bytes of the chunk with this leaf in the checkpoint of a revision; undefined when they can not be had (yet). */
  get(leaf: Child, revision: number): Uint8Array | undefined {
    const known = this.#chunks.get(leaf.number);
    if (known !== undefined) return known;
    const bytes = this.#read(leaf, revision);
    // Does not fit while garbage is searched for after a crash; the one who asks does so again.
    if (bytes === undefined || !equalBytes(leafOf(this.#hasher, leaf.number, bytes).hash, leaf.hash))
      return undefined;
    if (this.#sizeBytes + bytes.length > SIZE_MAX_BYTES) this.clear();
    this.#chunks.set(leaf.number, bytes);
    this.#sizeBytes += bytes.length;
    return bytes;
  }

  #read(leaf: Child, revision: number): Uint8Array | undefined {
    const { number: chunk, sizeBytes } = leaf;
    this.#work += CHUNK_ROWS + sizeBytes / BYTES_PER_RECORD;
    if (isRowChunk(chunk)) return keptRows(this.#engine, leaf);
    const records = this.#reader.all(chunk, this.#reader.steps(chunk, revision));
    this.#work += records?.length ?? ALL_COUNT_MAX;
    if (records === undefined) {
      // Too much garbage lies between its records, and a snapshot that nobody reads would keep that there.
      if (this.#removal.isHeld) this.#removal.breakHolds();
      return undefined;
    }
    const garbage = this.#removal.keysOf(chunk);
    if (garbage.size === 0) return chunkBytes(records);
    return chunkBytes(records.filter((record) => !garbage.has(toByteString(keyOfRecord(record)))));
  }
}
