/** The check of a state finds what was changed behind the store's back, and nothing where nothing was. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { concatBytes } from "../base/bytes.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { type EngineEntry, Table } from "./engine.ts";
import { encodeOperation } from "./operation.ts";
import type { Damage } from "./state-check.ts";
import { Store } from "./store.ts";
import { operation } from "./test-arbitraries.test.ts";
import { op, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const NO_EXTRA = new Uint8Array(0);
const END = new Uint8Array(20).fill(255);
const RUNS = Number(process.env.KMMR_TEST_RUNS ?? 100);

function open(engine: MemoryEngine): Store {
  return new Store({ engine, hasher: weakHasher, recentSizeBytes: 200, groupSizeMaxBytes: 3000 });
}

function execute(store: Store, passMs: number, operations: readonly Operation[]): void {
  store.beginBatch(store.timeMs + passMs);
  store.setAuthor(7n);
  for (const each of operations) store.executeBytes(encodeOperation(each));
  store.endBatch();
}

/** Runs a pass to its end, and `between` after each of its steps. */
function check(store: Store, between: (step: number) => void = () => {}): Damage | undefined {
  const pass = store.check();
  for (let step = 0; ; step++) {
    const { done, value } = pass.next();
    if (done === true) return value;
    between(step);
    // What is to be cleared away holds a pass up.
    if (value === 0) store.work(10);
  }
}

function keepNow(store: Store, cid: number): void {
  while (store.work(1000));
  store.captureCheckpoint(cid, NO_EXTRA);
  while (store.work(1000));
  assert.ok(store.keepCheckpoint(cid, NO_EXTRA));
  while (store.work(1000));
}

const batch = fc.record({
  operations: fc.array(operation, { minLength: 1, maxLength: 5 }),
  passMs: fc.constantFrom(0, 1000, 4000),
  checkpoint: fc.boolean(),
  restart: fc.constantFrom(false, false, false, true),
});

test("nothing is found in a state that is right, also while it changes and after restarts", async () => {
  await fc.assert(
    fc.property(fc.array(batch, { minLength: 2, maxLength: 25 }), fc.nat({ max: 3 }), (batches, pause) => {
      const engine = new MemoryEngine();
      let store = open(engine);
      let next = 0;
      const step = () => {
        const each = batches[next++];
        if (each === undefined) return;
        execute(store, each.passMs, each.operations);
        if (each.checkpoint) store.captureCheckpoint(next, NO_EXTRA);
        store.work(20);
        if (each.checkpoint) store.keepCheckpoint(next - 1, NO_EXTRA);
      };
      step();
      keepNow(store, 1000);
      while (next < batches.length) {
        assert.equal(
          check(store, (count) => (count % (pause + 1) === 0 ? step() : undefined)),
          undefined,
        );
        if (batches[next]?.restart === true) store = open(engine);
        step();
      }
    }),
    { numRuns: RUNS },
  );
});

type Change = "alter" | "delete" | "insert";

/** Changes one row of the engine; false where there is none to be had. */
function tamper(engine: MemoryEngine, table: Table, change: Change, which: number): boolean {
  const all = engine.range(table, NO_EXTRA, END, 1e6);
  const row: EngineEntry | undefined = all[which % Math.max(all.length, 1)];
  if (row === undefined) return false;
  if (change === "delete") engine.delete(table, row.key);
  else if (change === "alter") {
    const value = row.value.slice();
    value[which % value.length]! ^= 1;
    engine.put(table, row.key, value);
  } else {
    // Behind an existing one, in the same chunk.
    const key = row.key.slice();
    key[key.length - 1]! ^= 0x20;
    if (engine.get(table, key) !== undefined) return false;
    engine.put(table, key, concatBytes([row.value]));
  }
  return true;
}

test("any row that was altered, deleted or inserted is found, whether or not memory still has it", async () => {
  let found = 0;
  await fc.assert(
    fc.property(
      fc.array(batch, { minLength: 2, maxLength: 25 }),
      fc.constantFrom(Table.record, Table.record, Table.row),
      fc.constantFrom<Change>("alter", "delete", "insert"),
      fc.nat(),
      (batches, table, change, which) => {
        const engine = new MemoryEngine();
        const store = open(engine);
        execute(store, 1000, [op.grant(5n, 100), op.put("leased", "1", { lease: 5n })]);
        for (const each of batches) execute(store, each.passMs, each.operations);
        keepNow(store, 1);
        assert.equal(check(store), undefined);
        if (!tamper(engine, table, change, which)) return;
        assert.notEqual(check(store), undefined);
        found++;
      },
    ),
    { numRuns: RUNS },
  );
  assert.ok(found > RUNS / 2);
});

test("a pass ends although another checkpoint comes after each of its steps", () => {
  const store = open(new MemoryEngine());
  for (let i = 0; i < 70; i++) execute(store, 1, [op.put(`k${i}`, "")]);
  keepNow(store, 1);
  const found = check(store, (step) => {
    assert.ok(step < 2_000, "it begins the same chunk again and again");
    keepNow(store, step + 2);
  });
  assert.equal(found, undefined);
});

test("a pass ends although a client changes the chunk that it reads before each checkpoint", () => {
  const store = open(new MemoryEngine());
  execute(store, 1, [op.txn({ success: Array.from({ length: 128 }, (_, i) => op.put(`k${i}`, "")) })]);
  keepNow(store, 1);
  const found = check(store, (step) => {
    assert.ok(step < 64, "it begins the same chunk again and again");
    execute(store, 1, [op.put(`k${step}`, ""), op.compact(store.revision + 1)]);
    keepNow(store, step + 2);
  });
  assert.equal(found, undefined);
});

test("snapshots that overlap keep no more than a quota of garbage on the disk", () => {
  const engine = new MemoryEngine();
  const store = open(engine);
  store.quotaBytes = 10_000;
  let snapshot = store.fixHistory();
  let broken = 0;
  for (let cid = 1; cid <= 200; cid++) {
    execute(store, 1, [op.put("k", "v".repeat(1000)), op.compact(store.revision)]);
    if (snapshot.isGone) broken++;
    const next = store.fixHistory();
    snapshot.release();
    snapshot = next;
    keepNow(store, cid);
  }
  const rows = engine.range(Table.record, NO_EXTRA, END, 1e6);
  const sizeBytes = rows.reduce((sum, row) => sum + row.value.length, 0);
  assert.ok(sizeBytes < 2 * store.quotaBytes, `${sizeBytes} bytes, of which ${store.quotaUsedBytes} count`);
  assert.ok(broken > 0 && broken < 50);
});

test("a pass does not chase a writer of ever new keys, whether the index was kept or built from the records", () => {
  for (const isKept of [false, true]) {
    const engine = new MemoryEngine();
    let written = 0;
    const writeMore = (store: Store) =>
      execute(
        store,
        1,
        Array.from({ length: 100 }, () => op.put(`k${1e6 + written++}`, "")),
      );
    const before = new Store({ engine, hasher: weakHasher });
    writeMore(before);
    keepNow(before, 1);
    if (isKept) for (const _ of before.keepIndex());
    const store = new Store({ engine, hasher: weakHasher });
    const damage = check(store, (step) => {
      assert.ok(step < 1_500, "it does not end");
      writeMore(store);
    });
    assert.equal(damage, undefined);
  }
});

test("what a compaction has taken away since a pass began is not gone through in one step", () => {
  const store = open(new MemoryEngine());
  const puts = Array.from({ length: 17 }, (_, i) => op.put(`k${i}`, ""));
  for (let i = 0; i < 400; i++) execute(store, 1, [op.txn({ success: puts })]);
  keepNow(store, 1);
  let steps = 0;
  const damage = check(store, (step) => {
    steps = step;
    if (step > 0) return;
    execute(store, 1, [op.compact(store.revision)]);
    keepNow(store, 2);
  });
  assert.equal(damage, undefined);
  // Four revisions of groups that are split make a node of the tree.
  assert.ok(steps >= 400 / 4, `${steps} steps`);
});
