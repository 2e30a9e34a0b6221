/** Which watchers want to know of a key: single keys by a map, ranges by a tree, equal ranges grouped. */
import { HASHED_LENGTH_MAX } from "../../base/bytes.ts";
import { type Interval, IntervalTree } from "./interval-tree.ts";

/** What is watched: a key alone (`rangeEnd` ""), from a key on ("\0"), or [key, rangeEnd). */
export interface Watched {
  readonly key: string;
  readonly rangeEnd: string;
}

export class WatchIndex<W extends Watched> {
  readonly #byKey = new Map<string, Set<W>>();
  readonly #byRange = new IntervalTree<Set<W>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: W): void {
    const { key } = watcher;
    let group: Set<W> | undefined;
    if (isHashed(watcher)) {
      group = this.#byKey.get(key);
      if (group === undefined) this.#byKey.set(key, (group = new Set()));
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
    const { key } = watcher;
    const isByKey = isHashed(watcher);
    const group = isByKey ? this.#byKey.get(key) : this.#byRange.get(key, endOf(watcher));
    if (group === undefined || !group.delete(watcher)) return;
    this.#size--;
    if (group.size > 0) return;
    if (isByKey) this.#byKey.delete(key);
    else this.#byRange.remove(key, endOf(watcher));
  }

  /** Calls `visit` with every group of watchers that watch the key; in parts, as `IntervalTree.stab`. */
  match(key: string, visit: (watchers: ReadonlySet<W>) => void, after?: Interval): Interval | undefined {
    const single = after === undefined && key.length <= HASHED_LENGTH_MAX ? this.#byKey.get(key) : undefined;
    if (single !== undefined) visit(single);
    return this.#byRange.stab(key, visit, after);
  }
}

/** Whether it is about one key that is short enough for a map. */
function isHashed({ key, rangeEnd }: Watched): boolean {
  return rangeEnd === "" && key.length <= HASHED_LENGTH_MAX;
}

function endOf({ key, rangeEnd }: Watched): string | undefined {
  if (rangeEnd === "") return `${key}\0`;
  return rangeEnd === "\0" ? undefined : rangeEnd;
}
