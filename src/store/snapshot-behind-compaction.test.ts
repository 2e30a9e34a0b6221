/** What was compacted before a snapshot began is nothing that it needs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "./store.ts";
import { op } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const QUOTA_BYTES = 1 << 20;
const NOTHING = new Uint8Array(0);

function execute(store: Store, operation: Operation): void {
  store.beginBatch(store.timeMs + 1_000);
  assert.notEqual(store.execute(operation).type, "error");
  store.endBatch();
}

for (const when of ["before", "after"]) {
  test(`a snapshot can be taken behind a compaction of a third of the quota, ${when} the next checkpoint`, () => {
    const store = new Store({
      engine: new MemoryEngine(),
      hasher: new NodeHasher(),
      quotaBytes: QUOTA_BYTES,
    });
    while (store.quotaUsedBytes < QUOTA_BYTES / 3) execute(store, op.put("key", "x".repeat(50)));
    execute(store, op.compact(store.revision));
    const early = when === "before" ? store.fixHistory() : undefined;
    store.captureCheckpoint(1, NOTHING);
    while (store.work(1000));
    assert.ok(store.keepCheckpoint(1, NOTHING));
    assert.ok(!(early ?? store.fixHistory()).isGone);
  });
}
