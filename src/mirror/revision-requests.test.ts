import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { op } from "../store/test-kit.ts";
import { requestsOf } from "./revision-requests.ts";

test("one deletion of a range is not copied as one for each key that is put again", () => {
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  const puts = ["b", "c", "d"].map((key) => op.put(key, ""));
  store.beginBatch(1);
  store.execute(op.txn({ success: [op.put("a", ""), ...puts] }));
  store.execute(op.txn({ success: [op.delete("b", "\0"), op.delete("a"), ...puts] }));
  store.endBatch();
  const requests = requestsOf(store.events(store.revision, store.revision));
  assert.deepEqual(
    requests.slice(0, -puts.length),
    [
      { key: "b", range_end: "\0" },
      { key: "a", range_end: "" },
    ].map((request_delete_range) => ({ request_txn: { success: [{ request_delete_range }] } })),
  );
});
