/** The keys of a lease. Those that V8 would hash by their length alone, and those of a large lease, are kept in order instead. */
import { HASHED_LENGTH_MAX } from "../base/bytes.ts";
import { orderedMap } from "./ordered-map.ts";

const NONE: ReadonlySet<string> = new Set();
/** V8 leaves a deleted entry in its chain until the table is full: in a large one, a key that comes and goes takes longer each time. */
const HASHED_MAX = 1024;

class OrderedKeys {
  /** With the number of the change that added each. */
  readonly map = orderedMap<number>();
  changes = 0;
}

export class LeaseKeys implements ReadonlySet<string> {
  /** Both undefined until there is one: there may be millions of leases, and the quota counts no set for them. */
  #hashed: Set<string> | undefined;
  #ordered: OrderedKeys | undefined;

  get size(): number {
    return (this.#hashed?.size ?? 0) + (this.#ordered?.map.size ?? 0);
  }

  has(key: string): boolean {
    return (isShort(key) && this.#hashed?.has(key) === true) || this.#ordered?.map.get(key) !== undefined;
  }

  /** False when it was there. */
  add(key: string): boolean {
    if (this.has(key)) return false;
    if (isShort(key) && (this.#hashed ??= new Set()).size < HASHED_MAX) this.#hashed.add(key);
    else (this.#ordered ??= new OrderedKeys()).map.set(key, ++this.#ordered.changes);
    return true;
  }

  /** False when it was not there. */
  delete(key: string): boolean {
    if (isShort(key) && this.#hashed?.delete(key) === true) return true;
    if (this.#ordered?.map.delete(key) !== true) return false;
    this.#ordered.changes++;
    if (this.#ordered.map.size === 0) this.#ordered = undefined;
    return true;
  }

  /** In no order that anything may depend on. Whatever changes meanwhile, those that stay are among the first `size`. */
  values(): SetIterator<string> {
    const hashed = this.#hashed ?? NONE;
    if (this.#ordered === undefined) return hashed.values();
    return walk(hashed, hashed.size, this.#ordered, this.#ordered.changes) as SetIterator<string>;
  }

  [Symbol.iterator](): SetIterator<string> {
    return this.values();
  }

  keys(): SetIterator<string> {
    return this.values();
  }

  entries(): SetIterator<[string, string]> {
    return Array.from(this, (key): [string, string] => [key, key]).values();
  }

  forEach(visit: (value: string, key: string, set: ReadonlySet<string>) => void): void {
    for (const key of this) visit(key, key, this);
  }
}

/** No copy: thousands of calls may be in the middle of them. */
function* walk(
  hashed: ReadonlySet<string>,
  hashedCount: number,
  ordered: OrderedKeys,
  lastChange: number,
): Generator<string, undefined> {
  let left = hashedCount;
  for (const key of hashed) {
    if (left-- === 0) break;
    yield key;
  }
  let cursor = ordered.map.cursor("");
  for (let key = cursor.key; key !== undefined; key = cursor.key) {
    const { changes } = ordered;
    if (cursor.value! <= lastChange) yield key;
    if (changes !== ordered.changes) cursor = ordered.map.cursor(key);
    if (cursor.key === key) cursor.next();
  }
}

function isShort(key: string): boolean {
  return key.length <= HASHED_LENGTH_MAX;
}
