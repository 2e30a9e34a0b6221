/** Which versions of each chunk are here during a transfer (gathered-state.ts). Outside the heap: each key may have a chunk of its own. */
import { readU32, writeU32 } from "../base/bytes.ts";
import { DIGEST_SIZE_BYTES } from "../base/crypto.ts";
import { LargeMap } from "./large-map.ts";

/** The versions of one chunk that are here. */
export interface Versions {
  /** Undefined where the local state has no such chunk. */
  readonly localHash: Uint8Array | undefined;
  /** By shelf (staging.ts), with a bit for each supplier whose state has it. So there are no more shelves than suppliers. */
  readonly staged: { readonly hash: Uint8Array; neededBy: number }[];
}

/** The slots of so many consecutive chunks are one chain. */
const CHUNKS_PER_CHAIN = 16;
/** A slot has one version. It begins with the number of the slot before it in its chain, 0 for none. */
const [CHUNK_AT, KIND_AT, NEEDED_AT, HASH_AT] = [4, 5, 6, 10];
const SLOT_SIZE_BYTES = HASH_AT + DIGEST_SIZE_BYTES;
const SLOTS_PER_BLOCK = 1024;
/** A slot of neither kind only says that its chunk was looked for. */
const [LOCAL, STAGED] = [1, 2];

const placeOf = (slot: number): number => (slot % SLOTS_PER_BLOCK) * SLOT_SIZE_BYTES;

export class ChunkVersions {
  readonly #blocks: Uint8Array[] = [];
  /** The last slot of each chain. */
  readonly #chains = new LargeMap<number, number>();
  #slotCount = 0;

  /** A copy of what was set. */
  get(chunk: number): Versions | undefined {
    const slots = this.#slotsOf(chunk);
    if (slots.length === 0) return undefined;
    let localHash: Uint8Array | undefined;
    const staged: Versions["staged"] = [];
    for (const slot of slots) {
      const [block, at] = [this.#blockOf(slot), placeOf(slot)];
      if (block[at + KIND_AT] === 0) continue;
      const hash = block.slice(at + HASH_AT, at + SLOT_SIZE_BYTES);
      if (block[at + KIND_AT] === LOCAL) localHash = hash;
      else staged.push({ hash, neededBy: readU32(block, at + NEEDED_AT) });
    }
    return { localHash, staged };
  }

  /** No fewer versions than before. */
  set(chunk: number, { localHash, staged }: Versions): void {
    const slots = this.#slotsOf(chunk);
    if (slots.length === 0) slots.push(this.#add(chunk));
    const put = (kind: number, hash: Uint8Array, neededBy: number) => {
      const slot = slots.shift() ?? this.#add(chunk);
      const [block, at] = [this.#blockOf(slot), placeOf(slot)];
      block[at + KIND_AT] = kind;
      writeU32(block, at + NEEDED_AT, neededBy);
      block.set(hash, at + HASH_AT);
    };
    if (localHash !== undefined) put(LOCAL, localHash, 0);
    for (const { hash, neededBy } of staged) put(STAGED, hash, neededBy);
  }

  /** Oldest first. */
  #slotsOf(chunk: number): number[] {
    const slots: number[] = [];
    const inChain = chunk % CHUNKS_PER_CHAIN;
    for (let slot = this.#chains.get(Math.floor(chunk / CHUNKS_PER_CHAIN)) ?? 0; slot !== 0;) {
      const block = this.#blockOf(slot);
      if (block[placeOf(slot) + CHUNK_AT] === inChain) slots.push(slot);
      slot = readU32(block, placeOf(slot));
    }
    return slots.reverse();
  }

  #add(chunk: number): number {
    const [slot, chain] = [++this.#slotCount, Math.floor(chunk / CHUNKS_PER_CHAIN)];
    if (slot >= this.#blocks.length * SLOTS_PER_BLOCK)
      this.#blocks.push(new Uint8Array(SLOTS_PER_BLOCK * SLOT_SIZE_BYTES));
    const block = this.#blockOf(slot);
    writeU32(block, placeOf(slot), this.#chains.get(chain) ?? 0);
    block[placeOf(slot) + CHUNK_AT] = chunk % CHUNKS_PER_CHAIN;
    this.#chains.set(chain, slot);
    return slot;
  }

  #blockOf(slot: number): Uint8Array {
    return this.#blocks[Math.floor(slot / SLOTS_PER_BLOCK)]!;
  }
}
