import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../base/prng.ts";
import { LARGE_MAPS, LargeMap } from "./large-map.ts";

test("a large map agrees with a plain one over many parts", (context) => {
  context.mock.property(LARGE_MAPS, "entriesPerMap", 10);
  const prng = new Prng(4);
  const large = new LargeMap<string, number>();
  const plain = new Map<string, number>();
  for (let i = 1; i < 20_000; i++) {
    const key = String(prng.below(i < 10_000 ? 200 : 30));
    assert.equal(large.get(key), plain.get(key));
    assert.equal(large.has(key), plain.has(key));
    if (prng.chance(0.3)) {
      large.set(key, i);
      plain.set(key, i);
    } else if (plain.has(key)) {
      for (let twice = 0; twice < 2; twice++) large[prng.chance(0.8) ? "delete" : "deleteForGood"](key);
      plain.delete(key);
    } else {
      large.add(key, i);
      plain.set(key, i);
    }
    assert.equal(large.size, plain.size);
    if (i % 100 === 0) assert.deepEqual([...large].sort(), [...plain].sort());
  }
  large.clear();
  assert.equal(large.size, 0);
  for (const key of plain.keys()) assert.equal(large.get(key), undefined);
});

test("a key that comes and goes leaves few dead entries in V8's table", (context) => {
  context.mock.property(LARGE_MAPS, "entriesPerMap", 3000);
  const large = new LargeMap<number, number>();
  const count = 10_000;
  const { mock } = context.mock.method(Map.prototype, "delete");
  for (let i = 0; i < count; i++) {
    for (const key of [-1, i]) {
      large.add(key, 0);
      large.delete(key);
    }
    if (i % 2 === 0) large.add(i, i);
  }
  mock.restore();
  assert.equal(mock.calls.filter((call) => call.arguments[0] === -1).length, 1);
  assert.ok(mock.callCount() > count / 2, "the room of those that have gone is given back");
  assert.equal(large.size, count / 2);
  for (let i = -1; i < count; i++) assert.equal(large.get(i), i % 2 === 0 ? i : undefined);
});
