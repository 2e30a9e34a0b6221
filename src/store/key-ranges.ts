/** Ranges of keys put together: which keys are in any of them. */

export interface KeyRange {
  readonly key: string;
  /** As in types.ts. */
  readonly rangeEnd: string;
}

/** The first key behind the range; undefined where it has no end. */
function endOf({ key, rangeEnd }: KeyRange): string | undefined {
  if (rangeEnd === "\0") return undefined;
  // One key, also where the range has none: what is asked about it is asked about that key.
  return rangeEnd > key ? rangeEnd : `${key}\0`;
}

export class KeyRanges {
  /** Where they begin and end: in order, none touching the next. */
  readonly #starts: string[] = [];
  readonly #ends: (string | undefined)[] = [];

  constructor(ranges: readonly KeyRange[]) {
    for (const range of [...ranges].sort((a, b) => (a.key < b.key ? -1 : a.key === b.key ? 0 : 1))) {
      const last = this.#ends.length - 1;
      const end = endOf(range);
      const before = this.#ends[last];
      if (last >= 0 && (before === undefined || range.key <= before)) {
        if (before !== undefined && (end === undefined || end > before)) this.#ends[last] = end;
        continue;
      }
      this.#starts.push(range.key);
      this.#ends.push(end);
    }
  }

  /** Whether every key of the range is in one of these. */
  includes(range: KeyRange): boolean {
    let low = 0;
    let high = this.#starts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#starts[middle]! <= range.key) low = middle + 1;
      else high = middle;
    }
    if (low === 0) return false;
    const end = this.#ends[low - 1];
    if (end === undefined) return true;
    // Not by `endOf`, which copies a key: those of a lease may be megabytes that the request has not paid for.
    return range.rangeEnd !== "\0" && range.key < end && range.rangeEnd <= end;
  }
}

/** Whether a role may be granted it. */
export function isRange({ key, rangeEnd }: KeyRange): boolean {
  return key !== "" && (rangeEnd === "" || rangeEnd === "\0" || key < rangeEnd);
}

/** Older etcds let a role have a range that ends before it begins, and grant nothing by it. Here it would grant its first key. */
export function grantsAnything(range: KeyRange): boolean {
  return range.key === "" || isRange(range);
}
