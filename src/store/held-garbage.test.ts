/** A start puts all that lies on the disk into the index, garbage too. The heap has room for the quota and a quarter more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "./engine.ts";
import { LAST_RECORD_KEY } from "./keyspace.ts";
import { decodeRecord, recordKey } from "./record.ts";
import { Store } from "./store.ts";
import { op } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const QUOTA_BYTES = 1 << 20;
const NOTHING = new Uint8Array(0);

function execute(store: Store, operation: Operation): boolean {
  store.beginBatch(store.timeMs + 1_000);
  const { type } = store.execute(operation);
  store.endBatch();
  return type !== "error";
}

function fill(store: Store, prefix: string): void {
  for (let i = 0; execute(store, op.put(`${prefix}${i}`.padEnd(20_000, "k"), "")); i++);
}

/** Of all keys that the engine has records of, each once. */
function keysSizeBytes(engine: MemoryEngine): number {
  const rows = engine.range(Table.record, recordKey(0, 0), LAST_RECORD_KEY, Number.POSITIVE_INFINITY);
  const keys = new Set(rows.map(({ value }) => decodeRecord(value, { previousOf: () => undefined }).key));
  return [...keys].reduce((sum, key) => sum + key.length, 0);
}

for (const isRestarted of [false, true]) {
  test(`a snapshot keeps no more keys on the disk than a start has room for${isRestarted ? ", after a start" : ""}`, () => {
    const engine = new MemoryEngine();
    const open = () => new Store({ engine, hasher: new NodeHasher(), quotaBytes: QUOTA_BYTES });
    let store = open();
    execute(store, op.put("z", ""));
    fill(store, "a");
    for (const operation of [op.delete("a", "b"), op.delete("z")]) assert.ok(execute(store, operation));
    store.fixHistory();
    assert.ok(execute(store, op.compact(store.revision)));
    store.captureCheckpoint(1, NOTHING);
    while (store.work(1000));
    assert.ok(store.keepCheckpoint(1, NOTHING));
    if (isRestarted) {
      store = open();
      store.fixHistory();
    }
    while (store.work(1000));
    fill(store, "b");
    while (store.work(1000));
    const sizeBytes = keysSizeBytes(engine);
    assert.ok(sizeBytes < 1.25 * QUOTA_BYTES, `${(sizeBytes / QUOTA_BYTES).toFixed(2)} times the quota`);
  });
}
