/** A compaction that comes when a snapshot or a hash is begun, and has not read any history yet. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../../node/crypto.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { Store } from "../../store/store.ts";
import { op } from "../../store/test-kit.ts";
import { type Operation, StoreError, StoreErrorCode } from "../../store/types.ts";
import { historyHash } from "./history-hash.ts";
import { FILE_VERSION, SnapshotFile } from "./snapshot-file.ts";

function newStore() {
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  const execute = (...operations: Operation[]) => {
    store.beginBatch(1);
    for (const operation of operations) assert.notEqual(store.execute(operation).type, "error");
    store.endBatch();
  };
  return { store, execute };
}

/** What the rest of the work gives; undefined where it says that a compaction has come between. */
function unlessOvertaken<Result>(work: Generator<void, Result, void>): Result | undefined {
  try {
    for (;;) {
      const { done, value } = work.next();
      if (done === true) return value;
    }
  } catch (error) {
    if (error instanceof StoreError && error.code === StoreErrorCode.compacted) return undefined;
    throw error;
  }
}

test("a snapshot loses no key by a compaction while its leases are sorted", () => {
  const { store, execute } = newStore();
  execute(op.grant(1n, 60), op.put("key", "precious"), op.put("other", "1"));
  execute(op.compact(store.revision));
  const file = new SnapshotFile(store, FILE_VERSION);
  const planning = file.plan();
  planning.next();
  execute(op.put("key", "later"));
  execute(op.compact(store.revision));
  store.captureCheckpoint(1, new Uint8Array(0));
  while (store.work(1000));
  if (unlessOvertaken(planning) === undefined || file.isGone) return;
  const bytes = Buffer.concat([...file.pieces()].filter((piece) => piece !== undefined));
  assert.ok(bytes.includes("precious"), "the key is not in it");
});

test("the hash of the history is not changed by a compaction while the keys are counted", () => {
  const { store, execute } = newStore();
  execute(op.put("key", "1"), op.put("key", "2"));
  const { revision } = store;
  execute(op.put("key", "3"));
  const before = unlessOvertaken(historyHash(store, revision));
  const hashing = historyHash(store, revision);
  hashing.next();
  execute(op.compact(revision));
  assert.deepEqual(unlessOvertaken(hashing) ?? before, before);
});
