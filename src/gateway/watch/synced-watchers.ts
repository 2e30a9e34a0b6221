/**
 * The watchers that get events as they happen. Those of a revision that has not come are kept out of the index until it does: they get
 * no bytes, so nothing would ever set them aside, and tens of thousands would make each event late for all others of their client.
 */
import type { Interval } from "./interval-tree.ts";
import type { Keyed } from "./key-mark.ts";
import { type Watched, WatchIndex } from "./watch-index.ts";

/** Even a search that finds nothing can take long for such a key. */
const LONG_KEY_BYTES = 32 * 1024;

/** As a text: the hash of a number is the same in all processes, and clients choose these. */
const nameOf = (revision: number): string => `r${revision}`;

export class SyncedWatchers<W extends Watched & { readonly nextRevision: number }> {
  readonly #index = new WatchIndex<W>();
  /** By their first revision, which does not change while they are here. None is empty. */
  readonly #early = new Map<string, Set<W>>();
  #earlyCount = 0;

  get size(): number {
    return this.#index.size + this.#earlyCount;
  }

  /** @param toldRevision up to which events are being delivered, or were */
  add(watcher: W, toldRevision: number): void {
    if (watcher.nextRevision <= toldRevision + 1) {
      this.#index.add(watcher);
      return;
    }
    const name = nameOf(watcher.nextRevision);
    this.#early.getOrInsertComputed(name, () => new Set()).add(watcher);
    this.#earlyCount++;
  }

  remove(watcher: W): void {
    if (!this.#removeEarly(watcher)) this.#index.remove(watcher);
  }

  #removeEarly(watcher: W): boolean {
    const name = nameOf(watcher.nextRevision);
    const group = this.#early.get(name);
    if (group?.delete(watcher) !== true) return false;
    if (group.size === 0) this.#early.delete(name);
    this.#earlyCount--;
    return true;
  }

  /** Before these revisions are delivered, both included: takes those in that begin there. In parts. */
  *begin(from: number, to: number): Generator<void, void, void> {
    for (let revision = from; revision <= to && this.#earlyCount > 0; revision++) {
      for (const watcher of this.#early.get(nameOf(revision)) ?? []) {
        this.#removeEarly(watcher);
        this.#index.add(watcher);
        yield;
      }
    }
  }

  /** Those that watch the event's key, each once, though the index changes meanwhile. Yields undefined where the caller should look at the clock. */
  *of(event: Keyed): Generator<W | undefined, void, void> {
    const { key } = event;
    const marked = this.#index.marked(event);
    if (marked !== undefined) yield* [...marked];
    let after: Interval | undefined;
    do {
      const watchers: W[] = [];
      const collect = (group: ReadonlySet<W>): void => {
        for (const watcher of group) watchers.push(watcher);
      };
      after = this.#index.match(key, collect, after);
      if (after !== undefined || key.length >= LONG_KEY_BYTES) yield undefined;
      for (const watcher of watchers) yield watcher;
    } while (after !== undefined);
  }
}
