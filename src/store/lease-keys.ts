/** The keys of a lease. Those that V8 would hash by their length alone are kept in order instead. */
import { HASHED_LENGTH_MAX } from "../base/bytes.ts";
import { type OrderedMap, orderedMap } from "./ordered-map.ts";
import type { KeySet } from "./types.ts";

const NONE: ReadonlySet<string> = new Set();

export class LeaseKeys implements KeySet {
  /** Each undefined while it would be empty: there may be millions of leases, and the quota counts no set for them. */
  #short: Set<string> | undefined;
  #long: OrderedMap<string> | undefined;

  get size(): number {
    return (this.#short?.size ?? 0) + (this.#long?.size ?? 0);
  }

  has(key: string): boolean {
    return isShort(key) ? this.#short?.has(key) === true : this.#long?.get(key) !== undefined;
  }

  add(key: string): void {
    if (isShort(key)) (this.#short ??= new Set()).add(key);
    else (this.#long ??= orderedMap()).set(key, key);
  }

  /** False when it was not there. */
  delete(key: string): boolean {
    const wasThere = (isShort(key) ? this.#short : this.#long)?.delete(key) === true;
    if (this.#short?.size === 0) this.#short = undefined;
    if (this.#long?.size === 0) this.#long = undefined;
    return wasThere;
  }

  /** In no order that anything may depend on. */
  values(): SetIterator<string> {
    const short = this.#short ?? NONE;
    if (this.#long === undefined) return short.values();
    const long: string[] = [];
    this.#long.scan("", undefined, (key) => {
      long.push(key);
      return true;
    });
    // No copy of the short ones, which are thousands: as many calls may be in the middle of them.
    return (function* () {
      yield* short;
      yield* long;
    })() as SetIterator<string>;
  }

  [Symbol.iterator](): SetIterator<string> {
    return this.values();
  }
}

function isShort(key: string): boolean {
  return key.length <= HASHED_LENGTH_MAX;
}
