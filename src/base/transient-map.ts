/**
 * A Map for entries that come and go all the time, as requests do.
 *
 * V8 makes a Map a new table every few changes, in the generation of the one before, and leaves the entries in that one. So once
 * a Map has grown old, all that passes through it outlives the young generation: it is copied twice, and stays until the whole heap is
 * collected. A copy of the Map begins young again.
 */

/** So many entries, and four for each that stays, are set between two copies. */
const SETS_MIN = 256;

/** As a Map, but a loop over it that calls `set` may go on with the entries as they were then. */
export class TransientMap<K, V> {
  #map = new Map<K, V>();
  #setsLeft = SETS_MIN;

  get size(): number {
    return this.#map.size;
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  set(key: K, value: V): void {
    if (this.#setsLeft-- === 0) {
      this.#map = new Map(this.#map);
      this.#setsLeft = SETS_MIN + 4 * this.#map.size;
    }
    this.#map.set(key, value);
  }

  delete(key: K): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    if (this.#map.size > 0) this.#map = new Map();
  }

  keys(): MapIterator<K> {
    return this.#map.keys();
  }

  values(): MapIterator<V> {
    return this.#map.values();
  }

  [Symbol.iterator](): MapIterator<[K, V]> {
    return this.#map.entries();
  }
}
