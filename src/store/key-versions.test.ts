import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "./store.ts";
import { op, rangeOf, weakHasher } from "./test-kit.ts";

const KEYS = ["a", "b"];
const step = fc.record({
  key: fc.constantFrom(...KEYS),
  what: fc.constantFrom("put", "put", "put", "delete", "compact"),
});

/** What reads at every revision that can be read find, the newest first. */
function foundByReads(store: Store, key: string): string[] {
  const found: string[] = [];
  let before: string | undefined;
  for (let revision = Math.max(store.compactRevision, 1); revision <= store.revision; revision++) {
    const [kv] = store.range(rangeOf(key, "", { revision })).kvs;
    const now = kv && `put ${kv.modRevision}`;
    if (now !== undefined && now !== before) found.push(now);
    if (now === undefined && before !== undefined) found.push(`delete ${revision}`);
    before = now;
  }
  return found.reverse();
}

test("the versions of a key are those that reads at all revisions find", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const store = new Store({ engine: new MemoryEngine(), hasher: weakHasher, recentSizeBytes: 0 });
      for (const { key, what } of steps) {
        store.beginBatch(1);
        const { revision } = store;
        if (what === "compact") store.execute(op.compact(Math.ceil((revision + store.compactRevision) / 2)));
        else store.execute(what === "put" ? op.put(key, "value") : op.delete(key));
        store.endBatch();
      }
      for (const key of KEYS) {
        const versions = [...store.versions(key)].map(({ type, modRevision }) => `${type} ${modRevision}`);
        assert.deepEqual(versions, foundByReads(store, key));
      }
    }),
  );
});
