/** The second half of a sort in parts: no list, however long, is put in order in one go. */

/**
 * Merges sorted runs into one list of at most `limit` items; of equals those of the earlier run come first. Stops behind
 * every `countAtOnce` items for whatever else there is to do; one that takes long to compare counts as `weightOf` it.
 */
export function* mergeRuns<T>(
  runs: readonly T[][],
  limit: number,
  compare: (a: T, b: T) => number,
  countAtOnce: number,
  weightOf: (item: T) => number = () => 1,
): Generator<void, T[], void> {
  // Counted across merges: each may be shorter than a step.
  let count = 0;
  const endsStep = (item: T): boolean => {
    count += weightOf(item);
    if (count < countAtOnce) return false;
    count = 0;
    return true;
  };
  let left = runs;
  while (left.length > 1) {
    const merged: T[][] = [];
    for (let i = 0; i < left.length; i += 2) {
      merged.push(yield* merge(left[i]!, left[i + 1] ?? [], limit, compare, endsStep));
    }
    left = merged;
  }
  return left[0] ?? [];
}

function* merge<T>(
  first: readonly T[],
  second: readonly T[],
  limit: number,
  compare: (a: T, b: T) => number,
  endsStep: (item: T) => boolean,
): Generator<void, T[], void> {
  const total = Math.min(first.length + second.length, limit);
  const merged: T[] = [];
  for (let i = 0, k = 0; merged.length < total;) {
    const takeSecond = i === first.length || (k < second.length && compare(first[i]!, second[k]!) > 0);
    const item = takeSecond ? second[k++]! : first[i++]!;
    merged.push(item);
    if (endsStep(item)) yield;
  }
  return merged;
}
