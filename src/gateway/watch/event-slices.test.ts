import assert from "node:assert/strict";
import { test } from "node:test";
import { atOnce } from "../../base/steps.ts";
import { NodeHasher } from "../../node/crypto.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { Store } from "../../store/store.ts";
import { op } from "../../store/test-kit.ts";
import { EventSlices } from "./event-slices.ts";

const LONG = "x".repeat(300_000);

for (const [what, large] of Object.entries({ values: op.put("k", LONG), keys: op.put(LONG, "v") })) {
  for (const [where, recentSizeBytes] of Object.entries({ memory: 1 << 30, engine: 0 })) {
    test(`slices from the ${where} have all events, and stay small where large ${what} follow small ones`, (context) => {
      const engine = new MemoryEngine();
      const store = new Store({ engine, hasher: new NodeHasher(), recentSizeBytes });
      store.beginBatch(1);
      for (let i = 0; i < 600; i++) store.execute(op.put("k", "v"));
      for (let i = 0; i < 60; i++) store.execute(large);
      store.endBatch();

      const { mock } = context.mock.method(engine, "range");
      const slices = new EventSlices(store);
      const revisions: number[] = [];
      const counts: number[] = [];
      for (let from = 2; from <= store.revision;) {
        mock.resetCalls();
        const { events, to } = slices.read(from, store.revision)!;
        const read = mock.calls.flatMap(({ result }) => result!);
        assert.ok(read.filter(({ value }) => value.length > LONG.length).length <= 30);
        revisions.push(...events.map(({ modRevision }) => modRevision));
        counts.push(events.length);
        from = to + 1;
      }
      assert.deepEqual(counts, [256, 256, 88 + 14, 14, 14, 14, 4]);
      assert.ok(revisions.every((revision, i) => revision === 2 + i));
    });
  }
}

/** Revisions 2 to 601 are small, and 60 large ones follow. */
function smallThenLarge(): { store: Store; slices: EventSlices } {
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  store.beginBatch(1);
  for (let i = 0; i < 660; i++) store.execute(op.put("k", i < 600 ? "v" : LONG));
  store.endBatch();
  return { store, slices: new EventSlices(store) };
}

test("a long slice has the events of several, and the bytes of one", () => {
  const { store, slices } = smallThenLarge();
  const sizeOf = (parts: number) => {
    const { events, to } = atOnce(slices.readLong(2, store.revision, parts))!.slice;
    assert.ok(events.every(({ modRevision }, i) => modRevision === 2 + i));
    assert.equal(to, events.length + 1);
    return events.length;
  };
  assert.deepEqual([1, 2, 16].map(sizeOf), [256, 512, 600 + 14]);
});

test("a long slice claims nothing of what is compacted while it is read", () => {
  const { store, slices } = smallThenLarge();
  const parts = slices.readLong(2, store.revision, 16);
  parts.next();
  store.beginBatch(2);
  store.execute(op.compact(500));
  store.endBatch();
  assert.equal(atOnce(parts)?.slice.to, 257);
  assert.equal(atOnce(slices.readLong(258, store.revision, 16)), undefined);
});
