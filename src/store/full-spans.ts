/**
 * Which spans of 8, 64, 512, … ids are all taken; each begins at a multiple of its size. Who looks for a free id passes them at
 * once: a leader knows where the store will look, and can take a million there. Follows from the ids alone, and is no part of the state.
 */
import { LargeMap } from "./large-map.ts";

const BITS = 3n;
const PARTS = 1n << BITS;

export class FullSpans {
  readonly #isTaken: (id: bigint) => boolean;
  /** The numbers of full spans, those of 8 first. Ids that lie apart, as ordinary ones do, take no room here. */
  readonly #levels: LargeMap<string, true>[] = [];

  constructor(isTaken: (id: bigint) => boolean) {
    this.#isTaken = isTaken;
  }

  add(id: bigint): void {
    for (let level = 0, part = id; this.#areOthersFull(level, part); level++) {
      part >>= BITS;
      (this.#levels[level] ??= new LargeMap()).add(nameOf(part), true);
    }
  }

  /** Of the span that has this part. At level 0 parts are ids. */
  #areOthersFull(level: number, part: bigint): boolean {
    for (let flip = 1n; flip < PARTS; flip++) {
      const other = part ^ flip;
      if (!(level === 0 ? this.#isTaken(other) : this.#levels[level - 1]!.get(nameOf(other)))) return false;
    }
    return true;
  }

  remove(id: bigint): void {
    let span = id;
    for (const full of this.#levels) {
      span >>= BITS;
      if (!full.delete(nameOf(span))) return;
    }
  }

  /** How many ids follow this one in the largest full span that has it; 0 where there is none. */
  countBehind(id: bigint): number {
    let bits = 0n;
    for (const full of this.#levels) {
      if (!full.get(nameOf(id >> (bits + BITS)))) break;
      bits += BITS;
    }
    return Number(~id & ((1n << bits) - 1n));
  }

  clear(): void {
    this.#levels.length = 0;
  }
}

/** Text, for the same reason as in lease-book.ts. */
function nameOf(span: bigint): string {
  return `S${span.toString(32)}`;
}
