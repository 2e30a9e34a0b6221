import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { LeaseBook } from "./lease-book.ts";
import { Store } from "./store.ts";
import { askedOfMaps, op, weakHasher } from "./test-kit.ts";

function grant(store: Store, id: bigint): bigint {
  const result = store.execute(op.grant(id, 60));
  assert.ok(result.type === "leaseGrant");
  return result.id;
}

test("ids that were taken ahead are passed at once, to the same ids as one by one", () => {
  for (const isRestarted of [false, true]) {
    const options = { engine: new MemoryEngine(), hasher: weakHasher };
    let store = new Store(options);
    store.beginBatch(1000);
    const count = 10_000n;
    // Each grant uses up a number for its row.
    const first = grant(store, 0n) + count + 2n;
    for (let i = 0n; i < count; i++) grant(store, first + ((i * 7n) % count));
    store.execute(op.revoke(first + 5000n));
    store.endBatch();
    if (isRestarted) store = new Store(options);
    store.beginBatch(1000);
    const chosen: bigint[] = [];
    const asked = askedOfMaps(() => {
      for (let i = 0; i < 3; i++) chosen.push(grant(store, 0n) - first);
    });
    assert.deepEqual(chosen, [5000n, count, count + 2n]);
    assert.ok(asked.length < 1000, `${asked.length} look-ups`);
  }
});

test("no free id is passed, whatever came and went", () => {
  const prng = new Prng(1);
  const book = new LeaseBook();
  for (const base of [-600n, 2n ** 63n - 1200n]) {
    const ids = Array.from({ length: 1200 }, (_, i) => base + BigInt(i));
    for (let round = 0; round < 24; round++) {
      if (round % 5 === 4) book.clear();
      for (const id of ids) {
        const lease = book.get(id);
        const isWanted = !prng.chance(2 ** -(round % 12));
        if (lease !== undefined && !isWanted) book.remove(lease);
        if (lease === undefined && isWanted)
          book.add({ id, row: 1, owner: 1, ttlSeconds: 60, expiresAtMs: 1, extended: false });
      }
      let taken = 0;
      for (const id of ids.toReversed()) {
        assert.ok(book.takenBehind(id) <= taken, `${id} in round ${round}`);
        taken = book.get(id) === undefined ? 0 : taken + 1;
      }
    }
  }
});
