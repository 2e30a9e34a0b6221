import assert from "node:assert/strict";
import test from "node:test";
import { Prng } from "../base/prng.ts";
import { LeaseKeys } from "./lease-keys.ts";

test("a key that comes and goes on a large lease leaves no dead entries in a large table", (context) => {
  const keys = new LeaseKeys();
  for (let i = 0; i < 20_000; i++) keys.add(`k${i}`);
  const { mock } = context.mock.method(Set.prototype, "delete");
  for (const key of ["k0", "k19999"]) {
    assert.ok(keys.delete(key));
    keys.add(key);
  }
  mock.restore();
  for (const call of mock.calls) assert.ok((call.this as Set<string>).size <= 1024);
});

test("a walk through keys that change meets all that stay, within as many steps as there were keys", () => {
  const prng = new Prng(1);
  const keys = new LeaseKeys();
  const plain = new Set<string>();
  for (let round = 0; round < 24; round++) {
    const missed = new Set(plain);
    const walk = keys.values();
    for (let left = Math.max(keys.size, 1); left > 0; left--) {
      const met = walk.next().value ?? "k";
      missed.delete(met);
      for (let i = 0; i < 2; i++) {
        const key = prng.below(8) === 0 ? met : `k${prng.below(4_000)}`;
        assert.equal(keys.has(key), plain.has(key));
        if (prng.below(3) === 0) {
          assert.equal(keys.delete(key), plain.delete(key));
          missed.delete(key);
        } else for (const each of [keys, plain]) each.add(key);
      }
    }
    assert.equal(missed.size, 0);
    assert.deepEqual([...keys].sort(), [...plain].sort());
  }
  assert.ok(keys.size === plain.size && keys.size > 2_000);
});
