/**
 * A map ordered by byte-string key: a sorted list of sorted blocks. Look-ups cost two binary searches; an
 * insertion moves at most one block and, when it splits one, the list of blocks. With a million keys the list
 * has some four thousand entries, so both stay small, and whole blocks are counted without visiting them.
 */

/** Keys in order with their values. A place is an index in it, or its size: the end. */
export interface Block<V> {
  readonly size: number;
  /** It takes no further key. */
  readonly isFull: boolean;
  keyAt(at: number): string;
  /** The value there, of the key that whoever knows it may give. */
  valueAt(at: number, key?: string): V;
  /** The place of a key, -1 where it is not there. */
  find(key: string): number;
  /** The first place, from `low` on, of a key that is not below this one. */
  lowerBound(key: string, low?: number): number;
  insert(at: number, key: string, value: V): void;
  replace(at: number, value: V): void;
  remove(at: number): void;
  /** Takes the second half away, of two keys at least, and gives it. */
  split(): Block<V>;
}

/** Neighbours with no more keys than this become one block: each takes a kilobyte and more, however few it has. */
const JOINED_SIZE_MAX = 128;
/** So many blocks in a row have their keys counted together: a deletion that is refused for its size pays nothing for the count. */
const GROUP_BLOCKS = 32;

/** See the head of the file. A key is in it once. */
export class OrderedMap<V, B extends Block<V> = Block<V>> {
  readonly #newBlock: () => B;
  #blocks: B[] = [];
  /** First key of each block, in one array so that the search touches nothing else. */
  #firsts: string[] = [];
  #size = 0;
  /** Keys in each group of blocks. */
  #groupSizes: number[] = [];
  /** What was looked up last and where it stands: who reads a value often writes it next. */
  #foundKey: string | undefined;
  #foundIn: B | undefined;
  #foundAt = 0;

  constructor(newBlock: () => B) {
    this.#newBlock = newBlock;
  }

  get size(): number {
    return this.#size;
  }

  /** In order; none is empty. */
  get blocks(): readonly B[] {
    return this.#blocks;
  }

  /** Takes a whole block, which is not empty; false, and not taken, where its keys are not behind all others. */
  append(block: B): boolean {
    const first = block.keyAt(0);
    const last = this.#blocks.at(-1);
    if (last !== undefined && last.keyAt(last.size - 1) >= first) return false;
    this.#insert(this.#blocks.length, block, first);
    return true;
  }

  /** Index of the block in which the key is or belongs; 0 when it is before all. */
  #blockOf(key: string): number {
    const firsts = this.#firsts;
    let low = 0;
    let high = firsts.length - 1;
    if (high >= 0 && firsts[high]! <= key) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (firsts[middle]! <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  get(key: string): V | undefined {
    return this.#find(key) ? this.#foundIn!.valueAt(this.#foundAt, key) : undefined;
  }

  #find(key: string): boolean {
    if (key === this.#foundKey) return true;
    const block = this.#blocks[this.#blockOf(key)];
    const at = block?.find(key) ?? -1;
    if (at < 0) return false;
    this.#foundKey = key;
    this.#foundIn = block;
    this.#foundAt = at;
    return true;
  }

  set(key: string, value: V): void {
    if (this.#find(key)) {
      this.#foundIn!.replace(this.#foundAt, value);
      return;
    }
    this.#foundKey = undefined;
    const index = this.#blockOf(key);
    const block = this.#blocks[index];
    if (block === undefined) {
      this.#add(0, key, value);
      return;
    }
    const at = block.lowerBound(key);
    if (!block.isFull) {
      block.insert(at, key, value);
      if (at === 0) this.#firsts[index] = key;
      this.#grow(index, 1);
    } else if (at === block.size) {
      // What is put behind a full block leaves it full, so keys that come in order are packed densely, also descending ones.
      const next = this.#blocks[index + 1];
      if (next === undefined || next.isFull) this.#add(index + 1, key, value);
      else {
        next.insert(0, key, value);
        this.#firsts[index + 1] = key;
        this.#grow(index + 1, 1);
      }
    } else if (at === 0) {
      this.#add(index, key, value);
    } else {
      const right = block.split() as B;
      this.#grow(index, -right.size);
      this.#insert(index + 1, right, right.keyAt(0));
      this.set(key, value);
    }
  }

  /** A new block with one key. */
  #add(index: number, key: string, value: V): void {
    const block = this.#newBlock();
    block.insert(0, key, value);
    this.#insert(index, block, key);
  }

  #insert(index: number, block: B, first: string): void {
    this.#blocks.splice(index, 0, block);
    this.#firsts.splice(index, 0, first);
    if (this.#blocks.length > this.#groupSizes.length * GROUP_BLOCKS) this.#groupSizes.push(0);
    this.#regroup(index, 1);
  }

  /** The block there has so many keys more. */
  #grow(index: number, count: number): void {
    this.#size += count;
    this.#groupSizes[Math.floor(index / GROUP_BLOCKS)]! += count;
  }

  /** The block there has come (1), or is about to go (-1): the first block of each later group changes its group. */
  #regroup(index: number, sign: 1 | -1): void {
    const blocks = this.#blocks;
    this.#grow(index, sign * blocks[index]!.size);
    for (let group = Math.floor(index / GROUP_BLOCKS) + 1; group * GROUP_BLOCKS < blocks.length; group++) {
      const moved = sign * blocks[group * GROUP_BLOCKS]!.size;
      this.#groupSizes[group - 1]! -= moved;
      this.#groupSizes[group]! += moved;
    }
  }

  /** Removes the key; false when it was not there. */
  delete(key: string): boolean {
    this.#foundKey = undefined;
    const index = this.#blockOf(key);
    const block = this.#blocks[index];
    if (block === undefined) return false;
    const at = block.find(key);
    if (at < 0) return false;
    block.remove(at);
    this.#grow(index, -1);
    if (block.size === 0) this.#drop(index);
    else {
      if (at === 0) this.#firsts[index] = block.keyAt(0);
      this.#joinNext(index);
      if (index > 0) this.#joinNext(index - 1);
    }
    return true;
  }

  /** Gives a block the keys of the next one, if both have few. */
  #joinNext(index: number): void {
    const block = this.#blocks[index]!;
    const next = this.#blocks[index + 1];
    if (next === undefined || block.size + next.size > JOINED_SIZE_MAX) return;
    for (let at = 0; at < next.size; at++) {
      const key = next.keyAt(at);
      block.insert(block.size, key, next.valueAt(at, key));
    }
    this.#grow(index, next.size);
    this.#drop(index + 1);
  }

  #drop(index: number): void {
    this.#regroup(index, -1);
    this.#blocks.splice(index, 1);
    this.#firsts.splice(index, 1);
  }

  clear(): void {
    this.#blocks = [];
    this.#firsts = [];
    this.#size = 0;
    this.#groupSizes = [];
    this.#foundKey = undefined;
    this.#foundIn = undefined;
  }

  /**
   * Visits the values with from <= key < to (`undefined`: no end) in order until `visit` returns false. The
   * map must not be changed meanwhile.
   */
  scan(from: string, to: string | undefined, visit: (value: V) => boolean): void {
    this.cursor(from).visitUntil(to, visit);
  }

  /** Walks over the values from a key on. The map must not be changed meanwhile. */
  cursor(from: string): Cursor<V, B> {
    const index = this.#blockOf(from);
    return new Cursor(this.#blocks, index, this.#blocks[index]?.lowerBound(from) ?? 0);
  }

  /** How many keys there are with from <= key < to. */
  countBetween(from: string, to: string | undefined): number {
    if (to !== undefined && from >= to) return 0;
    const blocks = this.#blocks;
    const first = this.#blockOf(from);
    if (blocks[first] === undefined) return 0;
    const last = to === undefined ? blocks.length - 1 : this.#blockOf(to);
    let total = to === undefined ? blocks[last]!.size : blocks[last]!.lowerBound(to);
    for (let index = first; index < last;) {
      const isWhole = index % GROUP_BLOCKS === 0 && index + GROUP_BLOCKS <= last;
      total += isWhole ? this.#groupSizes[index / GROUP_BLOCKS]! : blocks[index]!.size;
      index += isWhole ? GROUP_BLOCKS : 1;
    }
    return total - blocks[first]!.lowerBound(from);
  }
}

/** The first place in [from, end) of a block that is of interest, or `end`. */
export type NextWanted<B> = (block: B, from: number, end: number) => number;

/** A place in an ordered map, in front of a value or behind all. */
export class Cursor<V, B extends Block<V> = Block<V>> {
  readonly #blocks: readonly B[];
  #index: number;
  #at: number;

  constructor(blocks: readonly B[], index: number, at: number) {
    this.#blocks = blocks;
    this.#index = index;
    this.#at = at;
    this.#skipEnd();
  }

  /** The key behind the cursor; undefined at the end. */
  get key(): string | undefined {
    return this.#blocks[this.#index]?.keyAt(this.#at);
  }

  /** Its value. */
  get value(): V | undefined {
    return this.#blocks[this.#index]?.valueAt(this.#at);
  }

  next(): void {
    this.#at++;
    this.#skipEnd();
  }

  #skipEnd(): void {
    if (this.#at < (this.#blocks[this.#index]?.size ?? 0)) return;
    this.#index++;
    this.#at = 0;
  }

  /**
   * Visits all values up to a key (`undefined`: to the end) and stands behind them; false once `visit` says so. Where `nextWanted`
   * is given, only the values at its places are made and visited.
   */
  visitUntil(to: string | undefined, visit: (value: V) => boolean, nextWanted?: NextWanted<B>): boolean {
    for (; this.#index < this.#blocks.length; this.#index++, this.#at = 0) {
      const block = this.#blocks[this.#index]!;
      const end = to === undefined ? block.size : block.lowerBound(to, this.#at);
      for (; this.#at < end; this.#at++) {
        if (nextWanted !== undefined) this.#at = nextWanted(block, this.#at, end);
        if (this.#at === end) break;
        if (!visit(block.valueAt(this.#at))) return false;
      }
      if (end < block.size) return true;
    }
    return true;
  }
}

/** Blocks split at this size: large enough for a short list, small enough that moving one is cheap. */
const BLOCK_SIZE_MAX = 512;

/** Keys and values as they are. */
class PlainBlock<V> implements Block<V> {
  readonly #keys: string[];
  readonly #values: V[];

  constructor(keys: string[] = [], values: V[] = []) {
    this.#keys = keys;
    this.#values = values;
  }

  get size(): number {
    return this.#keys.length;
  }

  get isFull(): boolean {
    return this.#keys.length >= BLOCK_SIZE_MAX;
  }

  keyAt(at: number): string {
    return this.#keys[at]!;
  }

  valueAt(at: number): V {
    return this.#values[at]!;
  }

  lowerBound(key: string, from = 0): number {
    const keys = this.#keys;
    let low = from;
    let high = keys.length;
    if (high > low && keys[high - 1]! < key) return high;
    if (high > low && keys[low]! >= key) return low;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  find(key: string): number {
    const at = this.lowerBound(key);
    return this.#keys[at] === key ? at : -1;
  }

  insert(at: number, key: string, value: V): void {
    if (at === this.#keys.length) {
      this.#keys.push(key);
      this.#values.push(value);
    } else {
      this.#keys.splice(at, 0, key);
      this.#values.splice(at, 0, value);
    }
  }

  replace(at: number, value: V): void {
    this.#values[at] = value;
  }

  remove(at: number): void {
    this.#keys.splice(at, 1);
    this.#values.splice(at, 1);
  }

  split(): PlainBlock<V> {
    const half = this.#keys.length >>> 1;
    return new PlainBlock(this.#keys.splice(half), this.#values.splice(half));
  }
}

/** An ordered map that holds any values. */
export function orderedMap<V>(): OrderedMap<V> {
  return new OrderedMap(() => new PlainBlock<V>());
}
