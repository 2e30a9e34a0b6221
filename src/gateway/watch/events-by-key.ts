/**
 * Finds the events of a slice for the watchers that read up with it. Thousands may share one, and each want few of them: for those the
 * events are put in the order of their keys, once.
 */
import type { Keyed } from "./key-mark.ts";
import { endOf, type Watched } from "./watch-index.ts";

/** To sort takes as long as for so many to look through all. */
const UNSORTED_ASKS = 8;
/** It is done in one step, of about ten milliseconds at most: a revision can have any number of keys, and long ones that begin alike. */
const SORTED_MAX = { count: 8_192, keyBytes: 1024 * 1024 } as const;

export class EventsByKey<E extends Keyed> {
  readonly #events: readonly E[];
  #askCount = 0;
  /** Places in `#events`. */
  #byKey: number[] | undefined;
  /** What it took to sort them; 0 before. */
  sortMs = 0;

  constructor(events: readonly E[]) {
    this.#events = events;
  }

  /** All events of the keys that are watched, and maybe others; in the order in which they happened. */
  near(watched: Watched): readonly E[] {
    const events = this.#events;
    if (this.#askCount++ === UNSORTED_ASKS) {
      const beganMs = performance.now();
      this.#byKey = placesByKey(events);
      this.sortMs = performance.now() - beganMs;
    }
    const byKey = this.#byKey;
    if (byKey === undefined) return events;
    const end = endOf(watched);
    const from = this.#firstFrom(byKey, watched.key);
    const to = end === undefined ? byKey.length : this.#firstFrom(byKey, end);
    if (2 * (to - from) > events.length) return events;
    return byKey
      .slice(from, to)
      .sort((a, b) => a - b)
      .map((place) => events[place]!);
  }

  #firstFrom(byKey: readonly number[], key: string): number {
    let [low, high] = [0, byKey.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#events[byKey[middle]!]!.key < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Undefined where that would take too long. */
function placesByKey(events: readonly Keyed[]): number[] | undefined {
  if (events.length > SORTED_MAX.count) return undefined;
  const keys = events.map(({ key }) => key);
  if (keys.reduce((sum, { length }) => sum + length, 0) > SORTED_MAX.keyBytes) return undefined;
  return keys
    .map((_, place) => place)
    .sort((a, b) => (keys[a]! < keys[b]! ? -1 : Number(keys[a] !== keys[b])));
}
