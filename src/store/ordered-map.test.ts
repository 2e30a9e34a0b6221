import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../base/prng.ts";
import { KeyBlock } from "./key-block.ts";
import type { KeyEntry } from "./key-index.ts";
import { OrderedMap, orderedMap } from "./ordered-map.ts";

function nameOf(i: number): string {
  return String.fromCharCode(i >> 8, i & 255);
}

/** Keys of many lengths, some with much in common: the order is that of `i` no more. */
function longNameOf(i: number): string {
  const group = i % 7;
  const text = `/registry/${"xyz".repeat(group * group)}/${String.fromCharCode(i >> 8, i & 255)}`;
  // Some end alike, so that their hashes are the same.
  if (i % 5 === 0) return `${text}${"e".repeat(64)}`;
  return i % 3 === 0 ? `${text}\0` : i % 1000 === 1 ? text.repeat(400) : text;
}

function entryOf(key: string, i: number): KeyEntry {
  return {
    key,
    createRevision: i,
    modRevision: i + 2 ** 45,
    sub: i % 128,
    version: 2 ** 33 + i,
    lease: i % 5 === 0 ? BigInt(i) - 2n ** 63n : 0n,
    owner: i % 4,
    author: i % 3,
    tombstone: false,
    sizeBytes: i * 3,
    history: i % 4 === 0 ? [i, i + 1] : undefined,
  };
}

/** Holds a map against a sorted array, through splits and emptied blocks. */
function compare<V>(
  makeMap: () => OrderedMap<V>,
  makeValue: (key: string, i: number) => V,
  name: (i: number) => string,
): void {
  for (const [seed, span] of [
    [1, 300],
    [2, 5000],
    [3, 60000],
  ] as const) {
    const prng = new Prng(seed);
    const map = makeMap();
    const model = new Map<string, V>();
    const check = () => {
      const keys = [...model.keys()].sort();
      assert.equal(map.size, model.size);
      const from = name(prng.below(span));
      const to = prng.chance(0.3) ? undefined : name(prng.below(span));
      const inside = keys.filter((key) => key >= from && (to === undefined || key < to));
      const scanned: V[] = [];
      map.scan(from, to, (value) => {
        scanned.push(value);
        return scanned.length < 3000;
      });
      assert.deepEqual(
        scanned,
        inside.slice(0, 3000).map((key) => model.get(key)),
      );
      assert.equal(map.countBetween(from, to), inside.length);
      const walked: (string | undefined)[] = [];
      for (const at = map.cursor(from); at.value !== undefined; at.next()) walked.push(at.key);
      assert.deepEqual(
        walked,
        keys.filter((key) => key >= from),
      );
    };
    for (let round = 0; round < 30; round++) {
      // Rounds that add, rounds that remove nearly all, and rounds in ascending order.
      const removing = prng.below(3) === 0;
      const start = prng.below(span);
      for (let i = 0; i < 700; i++) {
        const key = name((prng.chance(0.5) ? start + i : prng.below(span)) % span);
        if (removing && prng.chance(0.95)) {
          assert.equal(map.delete(key), model.delete(key));
        } else {
          const value = makeValue(key, i);
          map.set(key, value);
          model.set(key, value);
        }
        assert.deepEqual(map.get(key), model.get(key));
        const other = name(prng.below(span));
        assert.deepEqual(map.get(other), model.get(other));
      }
      check();
    }
    map.clear();
    model.clear();
    check();
  }
}

test("an ordered map agrees with a sorted array", () => {
  compare(orderedMap<number>, (_, i) => i, nameOf);
});

test("packed keys keep all that is known of them, whatever their lengths", () => {
  const packed = () => new OrderedMap<KeyEntry>(() => new KeyBlock(false));
  compare(packed, entryOf, nameOf);
  compare(packed, entryOf, longNameOf);
});

test("keys that come in order are packed densely, ascending and descending, at the end and between others", () => {
  const keyOf = (i: number) => String(i).padStart(9, "0");
  for (const order of [1, -1]) {
    const map = new OrderedMap<KeyEntry>(() => new KeyBlock(false));
    for (let i = 0; i < 300; i++) map.set(keyOf(i), entryOf(keyOf(i), i));
    map.set("1", entryOf("1", 1));
    for (let i = 0; i < 25_600; i++) {
      const key = keyOf(100_000 + order * i);
      map.set(key, entryOf(key, i));
    }
    assert.ok(map.blocks.length < 220, `${map.blocks.length} blocks for ${map.size} keys`);
  }
});

test("a few keys that are left of many do not hold the memory of all", () => {
  const block = new KeyBlock(false);
  const keyOf = (i: number) => nameOf(i).padEnd(100);
  for (let i = 0; !block.isFull; i++) block.insert(i, keyOf(i), entryOf(keyOf(i), i));
  const fullBytes = block.heldBytes;
  while (block.size > 10) block.remove(block.size >> 1);
  assert.ok(block.heldBytes * 8 < fullBytes, `${block.heldBytes} of ${fullBytes} bytes`);
});

test("keys that are left of many blocks do not keep a block each", () => {
  const numbers = Array.from({ length: 40 * 256 }, (_, i) => i);
  for (const order of [numbers, numbers.toReversed()]) {
    const map = new OrderedMap<KeyEntry>(() => new KeyBlock(false));
    for (const i of numbers) map.set(nameOf(i), entryOf(nameOf(i), i));
    for (const i of order) if (i % 256 !== 100) map.delete(nameOf(i));
    assert.equal(map.blocks.length, 1);
    for (const i of numbers) {
      assert.deepEqual(map.get(nameOf(i)), i % 256 === 100 ? entryOf(nameOf(i), i) : undefined);
    }
  }
});

test("keys are counted without a look at most blocks, also while those come and go", () => {
  let looks = 0;
  class SmallBlock extends KeyBlock {
    override get size(): number {
      looks++;
      return super.size;
    }
    override get isFull(): boolean {
      return super.size >= 2;
    }
  }
  const small = () => new OrderedMap<KeyEntry>(() => new SmallBlock(false));
  const map = small();
  for (let i = 1; i <= 4000; i++) map.set(nameOf(i), entryOf(nameOf(i), i));
  looks = 0;
  map.set(nameOf(0), entryOf(nameOf(0), 0));
  assert.equal(map.countBetween("", undefined), 4001);
  map.delete(nameOf(0));
  assert.equal(map.countBetween(nameOf(10), nameOf(3990)), 3980);
  assert.ok(looks < 300, `${looks} looks at ${map.blocks.length} blocks`);
  compare(small, entryOf, nameOf);
});
