/**
 * A map without the bound of V8's own, which throws at 2^24 entries: several maps, filled one after the other. With
 * fewer than four million entries there is one, and a look-up costs no more than in it.
 */
const ENTRIES_PER_MAP = 1 << 22;
/**
 * V8 leaves a deleted entry in its chain until the table is full: a key that a client has come and go would take longer each time.
 * So a key keeps its entry, without a value, until so many different ones have gone. Those fill the table before a chain is long.
 */
const GONE_MAX = 8192;

export class LargeMap<K, V> {
  readonly #entriesPerMap: number;
  #first = new Map<K, V | undefined>();
  #others: Map<K, V | undefined>[] = [];
  /** With the map that has their entry. Some may have come back. */
  readonly #gone = new Map<K, Map<K, V | undefined>>();
  #size = 0;

  constructor(entriesPerMap: number = ENTRIES_PER_MAP) {
    this.#entriesPerMap = entriesPerMap;
  }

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

  /** Adds a key that is not there; the value is not undefined. */
  add(key: K, value: V): void {
    this.#size++;
    (this.#gone.get(key) ?? this.#withRoom()).set(key, value);
  }

  #withRoom(): Map<K, V | undefined> {
    if (this.#first.size < this.#entriesPerMap) return this.#first;
    let map = this.#others.find((each) => each.size < this.#entriesPerMap);
    if (map === undefined) this.#others.push((map = new Map()));
    return map;
  }

  /** False when it was not there. */
  delete(key: K): boolean {
    const map = this.#first.has(key) ? this.#first : this.#others.find((each) => each.has(key));
    if (map?.get(key) === undefined) return false;
    map.set(key, undefined);
    this.#size--;
    if (this.#gone.set(key, map).size >= GONE_MAX) this.#sweep();
    return true;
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

  clear(): void {
    this.#first = new Map();
    this.#others = [];
    this.#gone.clear();
    this.#size = 0;
  }
}
