/** Which watchers want to know of a key: single keys by a map, ranges by a tree, equal ranges grouped. */
import { HASHED_LENGTH_MAX } from "../../base/bytes.ts";
import { type Interval, IntervalTree } from "./interval-tree.ts";
import { type Keyed, markOfEvent, UNMARKED_LENGTH_MAX } from "./key-mark.ts";

/** What is watched: a key alone (`rangeEnd` ""), from a key on ("\0"), or [key, rangeEnd). */
export interface Watched {
  readonly key: string;
  readonly rangeEnd: string;
  /** Of the one key in that range that is wanted (key-mark.ts). */
  readonly mark?: string | undefined;
}

export class WatchIndex<W extends Watched> {
  readonly #byKey = new Map<string, Set<W>>();
  readonly #byMark = new Map<string, Set<W>>();
  readonly #byRange = new IntervalTree<Set<W>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: W): void {
    const { key, mark: name = key } = watcher;
    const map = this.#mapOf(watcher);
    let group: Set<W> | undefined;
    if (map !== undefined) {
      group = map.get(name);
      if (group === undefined) map.set(name, (group = new Set()));
    } else {
      const end = endOf(watcher);
      group = this.#byRange.get(key, end);
      if (group === undefined) this.#byRange.add(key, end, (group = new Set()));
    }
    if (group.has(watcher)) return;
    group.add(watcher);
    this.#size++;
  }

  remove(watcher: W): void {
    const { key, mark: name = key } = watcher;
    const map = this.#mapOf(watcher);
    const group = map !== undefined ? map.get(name) : this.#byRange.get(key, endOf(watcher));
    if (group === undefined || !group.delete(watcher)) return;
    this.#size--;
    if (group.size > 0) return;
    if (map !== undefined) map.delete(name);
    else this.#byRange.remove(key, endOf(watcher));
  }

  /** Undefined unless it is about one key that is marked, or short enough for a map. */
  #mapOf({ key, rangeEnd, mark }: Watched): Map<string, Set<W>> | undefined {
    if (mark !== undefined) return this.#byMark;
    return rangeEnd === "" && key.length <= HASHED_LENGTH_MAX ? this.#byKey : undefined;
  }

  /** Those that know the event's key by its mark; `match` does not find them. */
  marked(event: Keyed): ReadonlySet<W> | undefined {
    if (this.#byMark.size === 0 || event.key.length <= UNMARKED_LENGTH_MAX) return undefined;
    return this.#byMark.get(markOfEvent(event));
  }

  /** Calls `visit` with every group of watchers that watch the key; in parts, as `IntervalTree.stab`. */
  match(key: string, visit: (watchers: ReadonlySet<W>) => void, after?: Interval): Interval | undefined {
    // Also an empty map has V8 put the key into its table of strings, where it stays until the whole heap is collected.
    const mayBeSingle = after === undefined && this.#byKey.size > 0 && key.length <= HASHED_LENGTH_MAX;
    const single = mayBeSingle ? this.#byKey.get(key) : undefined;
    if (single !== undefined) visit(single);
    return this.#byRange.stab(key, visit, after);
  }
}

/** The first key behind what is watched; undefined where there is none. */
export function endOf({ key, rangeEnd }: Watched): string | undefined {
  if (rangeEnd === "") return `${key}\0`;
  return rangeEnd === "\0" ? undefined : rangeEnd;
}
