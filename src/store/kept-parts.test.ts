/** Parts of checkpoints are written ahead and removed later: none that is needed goes, and none that is not stays. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as fc from "fast-check";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "./engine.ts";
import { numberedMeta } from "./meta-keys.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { fetchAll, finishAll, op, storedPartsOf } from "./test-kit.ts";

const NOTHING = new Uint8Array(0);
const hasher = new NodeHasher();
const open = (engine = new MemoryEngine()) => new Store({ engine, hasher, groupSizeMaxBytes: 200 });
const bytesOf = (text: string) => new Uint8Array(Buffer.from(text, "base64"));

function keepNow(store: Store, cid: number): void {
  store.captureCheckpoint(cid, NOTHING, true);
  while (store.work(256));
  assert.ok(store.keepCheckpoint(cid, NOTHING));
  while (store.work(256));
}

/** A new store that has taken the kept checkpoint, with all its parts. */
function copyOf(store: Store): Store {
  const copy = open();
  const { cid, root } = store.checkpoint()!;
  const installer = new StateInstaller(copy, root);
  fetchAll(installer, store, 1000);
  finishAll(installer, cid, NOTHING);
  return copy;
}

const step = fc.record({
  // Few values, so that a chunk and the nodes above it come to be again what they were.
  settings: fc.integer({ min: 0, max: 1 }),
  isPut: fc.boolean(),
  isCaptured: fc.boolean(),
  work: fc.array(fc.constantFrom(2, 8, 200), { maxLength: 12 }),
  keptBack: fc.option(fc.integer({ min: 0, max: 5 }), { freq: 2 }),
});

test("the kept checkpoint has all its parts at any time, and in the end there are no others", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 25, size: "max" }), (steps) => {
      const engine = new MemoryEngine();
      const store = open(engine);
      let cid = 0;
      for (const { settings, isPut, isCaptured, work, keptBack } of steps) {
        store.beginBatch(1);
        store.putOnlyRow("settings", Uint8Array.of(settings));
        if (isPut) store.execute(op.put("k", "v"));
        store.endBatch();
        if (isCaptured) store.captureCheckpoint(++cid, NOTHING);
        for (const [at, budget] of work.entries()) {
          store.work(budget);
          if (keptBack !== null && at === work.length >> 1) store.keepCheckpoint(cid - keptBack, NOTHING);
        }
        if (store.checkpoint() === undefined) continue;
        const crashed = new MemoryEngine();
        for (const table of Object.values(Table)) {
          const entries = engine.range(table, NOTHING, Uint8Array.of(255), Number.POSITIVE_INFINITY);
          for (const { key, value } of entries) crashed.put(table, key, value);
        }
        const opened = open(crashed);
        assert.deepEqual(opened.checkpoint(), store.checkpoint());
        assert.deepEqual(storedPartsOf(opened), storedPartsOf(copyOf(opened)));
      }
      keepNow(store, ++cid);
      assert.deepEqual(storedPartsOf(store), storedPartsOf(copyOf(store)));
    }),
  );
});

test("a node that was edited, or is gone, makes the checkpoint none, and the next one is whole", () => {
  for (const isGone of [false, true]) {
    const engine = new MemoryEngine();
    const store = open(engine);
    store.beginBatch(1);
    store.execute(op.put("k", "v"));
    store.endBatch();
    keepNow(store, 1);
    const rows = engine.range(Table.meta, NOTHING, Uint8Array.of(255), Number.POSITIVE_INFINITY);
    const { key, value } = rows.find((row) => Buffer.from(row.key).includes("store/part/"))!;
    if (isGone) engine.delete(Table.meta, key);
    else engine.put(Table.meta, key, value.with(-1, value.at(-1)! ^ 1));
    const again = open(engine);
    assert.equal(again.checkpoint(), undefined);
    keepNow(again, 1);
    assert.deepEqual(open(engine).checkpoint(), store.checkpoint());
  }
});

test("the checkpoint that an earlier version has kept is served, and none of its rows stays", () => {
  const text = readFileSync(new URL("testdata/rules-13.json", import.meta.url), "utf8");
  const { root, rows } = JSON.parse(text) as { root: string; rows: [Table, string, string][] };
  for (const lacking of [undefined, "store/leaves/", "store/rows/"]) {
    const engine = new MemoryEngine();
    for (const [table, key, value] of rows) engine.put(table, bytesOf(key), bytesOf(value));
    if (lacking !== undefined) engine.delete(Table.meta, [...numberedMeta(engine, lacking)][0]!.row.key);
    open(engine);
    const store = open(engine);
    assert.deepEqual(
      store.checkpoint() && copyOf(store).checkpoint()!.root,
      lacking === undefined ? bytesOf(root) : undefined,
    );
    for (const name of ["store/leaves/", "store/rows/"])
      assert.deepEqual([...numberedMeta(engine, name)], []);
  }
});
