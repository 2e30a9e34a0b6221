/** Users or roles by their names. There can be 350,000. */
import { mergeRuns } from "./merge-runs.ts";

interface Named {
  readonly name: string;
}

const SORTED_AT_ONCE = 2048;
/** What each takes while they are sorted: its place in four lists. */
export const SORTED_SIZE_BYTES = 32;

const byName = (a: Named, b: Named): number => (a.name < b.name ? -1 : 1);

export function sorted<T extends Named>(entries: ReadonlyMap<string, T>): T[] {
  return [...entries.values()].sort(byName);
}

/** The same for a master that has others to serve. */
export function* sortedInParts<T extends Named>(entries: readonly T[]): Generator<void, T[], void> {
  const runs: T[][] = [];
  for (let at = 0; at < entries.length; at += SORTED_AT_ONCE) {
    runs.push(entries.slice(at, at + SORTED_AT_ONCE).sort(byName));
    yield;
  }
  return yield* mergeRuns(runs, Number.POSITIVE_INFINITY, byName, SORTED_AT_ONCE);
}
