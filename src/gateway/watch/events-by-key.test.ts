import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { EventsByKey } from "./events-by-key.ts";
import type { Watched } from "./watch-index.ts";

const anyKey = fc.string({ unit: fc.constantFrom("\0", "a", "b", "\xff"), minLength: 1, maxLength: 3 });
const anyWatched = fc.record({ key: anyKey, rangeEnd: fc.oneof(fc.constantFrom("", "\0"), anyKey) });

function isWatched({ key: start, rangeEnd }: Watched, key: string): boolean {
  return rangeEnd === "" ? key === start : key >= start && (rangeEnd === "\0" || key < rangeEnd);
}

test("each watcher finds all its events, in their order, however many have asked before it", async () => {
  const watchers = fc.array(anyWatched, { minLength: 20, maxLength: 40 });
  await fc.assert(
    fc.property(fc.array(anyKey, { maxLength: 60, size: "max" }), watchers, (keys, all) => {
      const events = keys.map((key, number) => ({ key, number }));
      const byKey = new EventsByKey(events);
      for (const watched of all) {
        const own = (among: readonly (typeof events)[number][]) =>
          among.filter(({ key }) => isWatched(watched, key));
        assert.deepEqual(own(byKey.near(watched)), own(events));
      }
    }),
  );
});

test("a slice of very many keys, or of long ones, is not sorted", () => {
  for (const [count, length, isSorted] of [
    [4_096, 100, true],
    [10_000, 10, false],
    [200, 10_000, false],
  ] as const) {
    const byKey = new EventsByKey(
      Array.from({ length: count }, (_, i) => ({ key: `${i}`.padStart(length) })),
    );
    const found = Array.from({ length: 20 }, () => byKey.near({ key: "x", rangeEnd: "" }).length);
    assert.deepEqual([found[0], found.at(-1)], [count, isSorted ? 0 : count]);
  }
});
