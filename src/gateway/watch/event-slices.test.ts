import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../../node/crypto.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { Store } from "../../store/store.ts";
import { op } from "../../store/test-kit.ts";
import { EventSlices } from "./event-slices.ts";

test("slices grow for small events, and neither for large values nor for long keys", () => {
  const secondCount = (key: string, value: string) => {
    const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
    store.beginBatch(1);
    for (let i = 0; i < 32; i++) store.execute(op.put(key, value));
    store.endBatch();
    const slices = new EventSlices(store);
    slices.read(2, store.revision);
    return slices.read(2, store.revision)?.events.length;
  };
  const long = "x".repeat(150_000);
  assert.deepEqual([secondCount("k", "v"), secondCount("k", long), secondCount(long, "v")], [32, 16, 16]);
});
