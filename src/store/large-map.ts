/**
 * A map without the bound of V8's own, which throws at 2^24 entries: several maps, filled one after the other. With
 * fewer than four million entries there is one, and a look-up costs no more than in it. No value is undefined.
 */

/** Tests make it smaller, for all that are made meanwhile. */
export const LARGE_MAPS: { entriesPerMap: number } = { entriesPerMap: 1 << 22 };
/**
 * V8 leaves a deleted entry in its chain until the table is full: a key that a client has come and go would take longer each time.
 * So a key keeps its entry, without a value, until so many different ones have gone. Those fill the table before a chain is long.
 */
const GONE_MAX = 8192;

export class LargeMap<K, V> {
  readonly #entriesPerMap = LARGE_MAPS.entriesPerMap;
  #first = new Map<K, V | undefined>();
  #others: Map<K, V | undefined>[] = [];
  /** With the map that has their entry. Some may have come back. */
  readonly #gone = new Map<K, Map<K, V | undefined>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: K): V | undefined {
    const value = this.#first.get(key);
    if (value !== undefined || this.#others.length === 0) return value;
    for (const map of this.#others) {
      const found = map.get(key);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  set(key: K, value: V): void {
    if (this.has(key)) this.#withEntry(key)!.set(key, value);
    else this.add(key, value);
  }

  /** The same, and quicker, for a key that is not there. */
  add(key: K, value: V): void {
    this.#size++;
    (this.#gone.get(key) ?? this.#withRoom()).set(key, value);
  }

  #withEntry(key: K): Map<K, V | undefined> | undefined {
    return this.#first.has(key) ? this.#first : this.#others.find((each) => each.has(key));
  }

  #withRoom(): Map<K, V | undefined> {
    if (this.#first.size < this.#entriesPerMap) return this.#first;
    let map = this.#others.find((each) => each.size < this.#entriesPerMap);
    if (map === undefined) this.#others.push((map = new Map()));
    return map;
  }

  /** False when it was not there. */
  delete(key: K): boolean {
    const map = this.#withEntry(key);
    if (map?.get(key) === undefined) return false;
    map.set(key, undefined);
    this.#size--;
    if (this.#gone.set(key, map).size >= GONE_MAX) this.#sweep();
    return true;
  }

  /** For a key that will not come back: it leaves no entry that each walk would have to pass. */
  deleteForGood(key: K): void {
    if (this.has(key)) this.#size--;
    this.#withEntry(key)?.delete(key);
  }

  #sweep(): void {
    for (const [key, map] of this.#gone) {
      const value = map.get(key);
      // Also one that has come back, or it would not help to fill the table.
      map.delete(key);
      if (value !== undefined) map.set(key, value);
    }
    this.#gone.clear();
  }

  /** In no order that anything hashed may depend on. Meanwhile keys may be deleted for good, and not otherwise. */
  *[Symbol.iterator](): Generator<readonly [K, V], void> {
    for (const map of [this.#first, ...this.#others]) {
      for (const entry of map) if (entry[1] !== undefined) yield entry as [K, V];
    }
  }

  *keys(): Generator<K, void> {
    for (const [key] of this) yield key;
  }

  clear(): void {
    this.#first = new Map();
    this.#others = [];
    this.#gone.clear();
    this.#size = 0;
  }
}
