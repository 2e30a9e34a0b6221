import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Writer } from "../base/codec.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { type EngineEntry, Table } from "./engine.ts";
import { takeIndex } from "./kept-index.ts";
import { KeyIndex } from "./key-index.ts";
import { metaKey, numberedMeta, numberedMetaKey } from "./meta-keys.ts";
import { SizeBook } from "./size-book.ts";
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
  const changeRow = (change: (bytes: Buffer) => void) => (engine: CountingEngine) => {
    const bytes = Buffer.from(engine.get(Table.meta, row)!);
    change(bytes);
    engine.put(Table.meta, row, bytes);
  };
  const damages: ((engine: CountingEngine) => void)[] = [
    (engine) => engine.delete(Table.meta, row),
    (engine) => engine.put(Table.meta, row, engine.get(Table.meta, row)!.slice(0, -1)),
    (engine) => engine.put(Table.meta, metaKey("store/index"), new Uint8Array(3)),
    // The revision of the first entry, behind the head of its block and that of its creation, is one to come, or none at all.
    ...[5_000, -1, 2.5, Number.NaN].map((revision) =>
      changeRow((bytes) => bytes.writeDoubleLE(revision, 1 + 4 + 8)),
    ),
    // No look-up would show this one, but ranges would be wrong.
    changeRow((bytes) => bytes.write("key 101key 100", bytes.indexOf("key 100key 101"))),
    changeRow((bytes) => bytes.write("key 100key 100", bytes.indexOf("key 100key 101"))),
    (engine) => {
      const blocks = engine.get(Table.meta, row)!;
      engine.put(Table.meta, row, Buffer.concat([blocks, blocks]));
    },
    // Of a program that lays blocks out otherwise.
    (engine) =>
      engine.put(
        Table.meta,
        metaKey("store/index"),
        engine.get(Table.meta, metaKey("store/index"))!.with(4, 0),
      ),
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

test("a store goes on with its kept index as one that was never closed", async () => {
  // Around the lengths at which keys are hashed in part, and no longer packed.
  const key = fc
    .tuple(
      fc.constantFrom(1, 62, 126),
      fc.string({ unit: fc.constantFrom("\0", "a", "k", "\xff"), maxLength: 6 }),
    )
    .map(([length, end]) => "k".repeat(length) + end);
  const changes = fc.array(fc.tuple(key, fc.nat(3)), { maxLength: 1_500, size: "max" });
  const goesOn = fc.property(fc.array(changes, { minLength: 2, maxLength: 3 }), (lives) => {
    const engine = new CountingEngine();
    const stores = [open(new CountingEngine()).store, open(engine).store];
    for (const life of lives) {
      const revisionBefore = stores[0]!.revision;
      const operations = life.map(([name, kind]) => (kind === 0 ? op.delete(name) : op.put(name, "v")));
      for (const store of stores) execute(store, 1, ...operations);
      Array.from(stores[1]!.keepIndex());
      const again = open(engine);
      assert.equal(again.recordsRead, 0);
      stores[1] = again.store;
      for (const revision of [0, revisionBefore]) {
        const [never, closed] = stores.map((store) => store.range(rangeOf("a", "\0", { revision })));
        assert.deepEqual(closed, never);
      }
    }
  });
  await fc.assert(goesOn, { numRuns: 15 });
});

test("long keys are kept in rows of about a megabyte, of which none may be missing and none is left", () => {
  for (const missing of [undefined, 1]) {
    const engine = new CountingEngine();
    const { store } = open(engine);
    for (let i = 0; i < 50; i++) execute(store, 1, op.put(`k${i}`.padEnd(100_000), "v"));
    Array.from(store.keepIndex());
    const sizesBytes = () => Array.from(numberedMeta(engine, "store/index/"), ({ row }) => row.value.length);
    assert.ok(Math.max(...sizesBytes()) < 1.5 * 2 ** 20);
    engine.put(Table.meta, numberedMetaKey("store/index/", 99), new Uint8Array(0));
    if (missing !== undefined) engine.delete(Table.meta, numberedMetaKey("store/index/", missing));
    const again = open(engine);
    assert.equal(again.recordsRead, missing === undefined ? 0 : 50);
    assert.deepEqual(again.store.range(rangeOf("a", "\0")), store.range(rangeOf("a", "\0")));
    assert.deepEqual(sizesBytes(), []);
  }
});

test("a crash while the index is taken leaves none of which a part is missing", () => {
  const engine = new MemoryEngine({ crashable: true });
  const store = new Store({ engine, hasher: weakHasher });
  for (let i = 0; i < 50; i++) execute(store, 1, op.put(`k${i}`.padEnd(100_000), "v"));
  Array.from(store.keepIndex());
  const space = { index: new KeyIndex(), sizes: new SizeBook(), revision: store.revision };
  takeIndex(engine, space, Uint8Array.of()).next();
  engine.flush();
  const crashed = engine.crash();
  assert.equal(crashed.get(Table.meta, numberedMetaKey("store/index/", 0)), undefined);
  assert.equal(crashed.get(Table.meta, metaKey("store/index")), undefined);
  const again = new Store({ engine: crashed, hasher: weakHasher });
  assert.deepEqual(again.range(rangeOf("a", "\0")), store.range(rangeOf("a", "\0")));
  assert.deepEqual([...numberedMeta(crashed, "store/index/")], []);
});

test("an older version that was made up in the kept index has no record of another key compacted", () => {
  const listed = (history: number[]) =>
    Buffer.from(new Writer().list(history, (n, w) => w.u53(n)).finish()).toString("latin1");
  // The true one; one with a record that is there; and with one to come.
  const roots = [
    [3, 0],
    [2, 1, 3, 0],
    [3, 0, 5, 0],
  ].map((history) => {
    const engine = new CountingEngine();
    const before = open(engine).store;
    execute(before, 1, op.put("early", "v"), op.put("a", "1"), op.put("a", "2"));
    Array.from(before.keepIndex());
    const row = numberedMetaKey("store/index/", 0);
    const text = Buffer.from(engine.get(Table.meta, row)!).toString("latin1");
    assert.ok(text.includes(listed([3, 0])));
    engine.put(Table.meta, row, Buffer.from(text.replace(listed([3, 0]), listed(history)), "latin1"));
    const { store } = open(engine);
    execute(store, 2, op.put("late", "v"), op.compact(5));
    store.captureCheckpoint(1, new Uint8Array(0));
    while (store.work(256));
    return store.computedCheckpoint(1)!.root;
  });
  for (const root of roots) assert.deepEqual(root, roots[0]);
});
