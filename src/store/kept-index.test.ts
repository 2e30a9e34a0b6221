import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { type EngineEntry, Table } from "./engine.ts";
import { metaKey, numberedMetaKey } from "./meta-keys.ts";
import { Store } from "./store.ts";
import { leaseOf, op, rangeOf, weakHasher } from "./test-kit.ts";

/** An engine that counts the records that are read. */
class CountingEngine extends MemoryEngine {
  recordsRead = 0;

  override range(
    table: Table,
    from: Uint8Array,
    to: Uint8Array,
    limit: number,
    sizeMaxBytes?: number,
  ): EngineEntry[] {
    const entries = super.range(table, from, to, limit, sizeMaxBytes);
    if (table === Table.record) this.recordsRead += entries.length;
    return entries;
  }
}

function execute(store: Store, timeMs: number, ...operations: Parameters<Store["execute"]>[0][]): void {
  store.beginBatch(timeMs);
  for (const operation of operations) store.execute(operation);
  store.endBatch();
}

/** A store with some history, closed in order. */
function closed(): { readonly engine: CountingEngine; readonly before: Store } {
  const engine = new CountingEngine();
  const before = new Store({ engine, hasher: weakHasher });
  execute(before, 1, op.grant(7n, 60), op.put("leased", "x", { lease: 7n }));
  for (let i = 0; i < 3_000; i++) execute(before, 2 + i, op.put(`key ${i % 500}`, `${i}`.repeat(50)));
  execute(before, 5_000, op.delete("key 1"), op.compact(1_000));
  for (const _ of before.keepIndex());
  return { engine, before };
}

function open(engine: CountingEngine): { readonly store: Store; readonly recordsRead: number } {
  engine.recordsRead = 0;
  const store = new Store({ engine, hasher: weakHasher });
  return { store, recordsRead: engine.recordsRead };
}

/** All that is asked of an index. */
function seen(store: Store): unknown {
  const all = (revision: number) => store.range(rangeOf("a", "\0", { revision }));
  return [
    all(0),
    all(1_500),
    store.quotaUsedBytes,
    leaseOf(store, 7n),
    store.events(1_200, store.revision).map(({ kv, prevKv }) => [kv, prevKv]),
  ];
}

test("a store that was closed in order opens without reading its records, once", () => {
  const { engine, before } = closed();
  const again = open(engine);
  assert.equal(again.recordsRead, 0);
  assert.deepEqual(seen(again.store), seen(before));
  for (const store of [again.store, before]) execute(store, 6_000, op.put("key 2", "new"), op.compact(1_200));
  assert.equal(again.store.quotaUsedBytes, before.quotaUsedBytes);
  const crashed = open(engine);
  assert.ok(crashed.recordsRead > 3_000);
  assert.deepEqual(seen(crashed.store), seen(again.store));
});

test("an index that is damaged, or of another state, is not taken", () => {
  const row = numberedMetaKey("store/index/", 0);
  const damages: ((engine: CountingEngine) => void)[] = [
    (engine) => engine.delete(Table.meta, row),
    (engine) => engine.put(Table.meta, row, engine.get(Table.meta, row)!.slice(0, -1)),
    (engine) => engine.put(Table.meta, metaKey("store/index"), new Uint8Array(3)),
    // The revision of the first entry, behind its key and that of its creation, is one to come.
    (engine) => engine.put(Table.meta, row, engine.get(Table.meta, row)!.with(4 + "key 0".length + 8 + 4, 1)),
    // An older version of this program does not know of it, and leaves it there.
    (engine) => {
      const head = engine.get(Table.meta, metaKey("store/index"))!;
      const rows = engine.get(Table.meta, row)!;
      execute(open(engine).store, 7_000, op.put("key 3", "of the older version"));
      engine.put(Table.meta, metaKey("store/index"), head);
      engine.put(Table.meta, row, rows);
    },
  ];
  for (const damage of damages) {
    const { engine } = closed();
    damage(engine);
    const { store, recordsRead } = open(engine);
    assert.ok(recordsRead > 3_000);
    const expected = open(engine).store;
    assert.deepEqual(seen(store), seen(expected));
    assert.equal(store.isDamaged, false);
  }
});

test("while another state is on its way nothing is kept: the index may be of neither", () => {
  const { engine } = closed();
  const { store } = open(engine);
  store.installTarget();
  for (const _ of store.keepIndex());
  assert.ok(open(engine).recordsRead > 3_000);
});

test("while a compaction is half done nothing is kept: the records that it leaves would never go", () => {
  const { engine } = closed();
  const { store } = open(engine);
  store.captureCheckpoint(1, new Uint8Array(0));
  while (store.work(10));
  for (const _ of store.keepIndex());
  assert.ok(open(engine).recordsRead > 3_000);
});
