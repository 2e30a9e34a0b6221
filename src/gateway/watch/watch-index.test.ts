import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { type Interval, IntervalTree } from "./interval-tree.ts";
import { SyncedWatchers } from "./synced-watchers.ts";
import { type Watched, WatchIndex } from "./watch-index.ts";

const key = fc.string({ minLength: 1, maxLength: 3, unit: fc.constantFrom("a", "b", "c", "\xff") });
const watched: fc.Arbitrary<Watched> = fc.record({
  key,
  rangeEnd: fc.oneof(fc.constant(""), fc.constant("\0"), key),
});

function holds({ key: start, rangeEnd }: Watched, wanted: string): boolean {
  if (rangeEnd === "") return start === wanted;
  return start <= wanted && (rangeEnd === "\0" || wanted < rangeEnd);
}

test("the index finds exactly the watchers whose range holds the key, while they come and go", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(watched, fc.boolean()), { maxLength: 60 }), key, (changes, wanted) => {
      const index = new WatchIndex<Watched>();
      const present = new Set<Watched>();
      for (const [watcher, remove] of changes) {
        index.add(watcher);
        present.add(watcher);
        const victim = [...present][present.size >> 1];
        if (remove && victim !== undefined) {
          index.remove(victim);
          present.delete(victim);
        }
      }
      assert.equal(index.size, present.size);
      const found: Watched[] = [];
      index.match(wanted, (group) => found.push(...group));
      assert.equal(new Set(found).size, found.length);
      const expected = [...present].filter((watcher) => holds(watcher, wanted));
      assert.deepEqual(new Set(found), new Set(expected));
    }),
    { numRuns: 500 },
  );
});

test("a tree as deep as it has ranges is walked without recursion", () => {
  // Ever higher priorities: each range that is added has all others below it.
  let priority = 0;
  const tree = new IntervalTree<number>(() => priority++);
  const total = 100_000;
  const start = (i: number): string => String(i).padStart(6, "0");
  for (let i = 0; i < total; i++) tree.add(start(i), undefined, i);
  let found = 0;
  let after: Interval | undefined;
  do after = tree.stab("z", () => found++, after);
  while (after !== undefined);
  assert.equal(found, total);
  tree.remove(start(0), undefined);
  assert.equal(tree.get(start(0), undefined), undefined);
  tree.add("0", undefined, -1);
  assert.equal(tree.get("0", undefined), -1);
  assert.equal(tree.size, total);
});

test("a key is found among ten thousand disjoint prefixes", () => {
  const tree = new IntervalTree<number>();
  const prefix = (i: number): string => `/registry/${String(i).padStart(5, "0")}/`;
  for (let i = 0; i < 10_000; i++) tree.add(prefix(i), `${prefix(i).slice(0, -1)}0`, i);
  assert.equal(tree.size, 10_000);
  let found = 0;
  for (let i = 0; i < 10_000; i++) {
    tree.stab(`${prefix(i)}object`, (value) => {
      assert.equal(value, i);
      found++;
    });
  }
  assert.equal(found, 10_000);
});

test("a short range comes and goes without the long ends above it being compared with each other", () => {
  let priority = 0;
  const tree = new IntervalTree<number>(() => priority--);
  let looks = 0;
  const watchedEnd = (text: string): string => {
    const look = (): string => {
      looks++;
      return text;
    };
    return { toString: look } as string;
  };
  // Each hangs below those before it.
  const depth = 100;
  for (let i = 0; i < depth; i++) tree.add(`a${100 + i}`, watchedEnd(`z${100 + i}`), i);
  looks = 0;
  tree.add("b", "c", -1);
  tree.remove("b", "c");
  // One beside the short end for each, which costs no more than that is long.
  assert.equal(looks, depth);
});

test("the watchers of a long key are found in parts, each once, while others come and go", async () => {
  const longKey = "b".repeat(2 ** 20);
  const range = fc.record({
    key: fc.nat(999).map((i) => `a${i}`),
    rangeEnd: fc.constantFrom("b", "c", "d", "\0"),
    nextRevision: fc.constant(1),
  });
  const ranges = fc.array(range, { minLength: 200, maxLength: 300 });
  await fc.assert(
    fc.property(ranges, ranges, ranges, (staying, toGo, toCome) => {
      const [going, coming] = [[...toGo], [...toCome]];
      const synced = new SyncedWatchers<(typeof staying)[number]>();
      for (const watcher of [...staying, ...going]) synced.add(watcher, 0);
      const found = new Set<Watched>();
      const parts: Set<string>[] = [];
      for (const watcher of synced.of({ key: longKey })) {
        if (watcher === undefined) {
          parts.push(new Set());
          for (const gone of going.splice(0, 50)) synced.remove(gone);
          for (const added of coming.splice(0, 50)) synced.add(added, 0);
          continue;
        }
        assert.ok(holds(watcher, longKey) && !found.has(watcher));
        found.add(watcher);
        parts.at(-1)!.add(`${watcher.key} ${watcher.rangeEnd}`);
      }
      assert.ok(parts.every(({ size }) => size <= 64));
      // Each part finds its place anew, which costs as much as some dozen ranges.
      assert.ok(parts.length < 20, `${parts.length} parts`);
      for (const watcher of staying) assert.equal(found.has(watcher), holds(watcher, longKey));
    }),
  );
});
