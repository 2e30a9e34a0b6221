/** What came before a restart is not fetched again, also where another version of it was dropped. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { GatheredState } from "./gathered-state.ts";
import { encodeOperation } from "./operation.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { fetchAll, op, weakHasher } from "./test-kit.ts";

const KEYS = 6400;
const open = (engine = new MemoryEngine()) => new Store({ engine, hasher: weakHasher, quotaBytes: 1e9 });

/** Each round puts every so-manieth key, and compacts. */
function stateAfter(...steps: number[]): Store {
  const store = open();
  store.beginBatch(1);
  for (const step of steps) {
    for (let key = 0; key < KEYS; key += step) store.executeBytes(encodeOperation(op.put(`k${key}`, "v")));
    store.executeBytes(encodeOperation(op.compact(store.revision)));
  }
  store.endBatch();
  store.captureCheckpoint(1, new Uint8Array(0));
  while (store.work(1e5));
  store.keepCheckpoint(1, new Uint8Array(0));
  while (store.work(1e5));
  return store;
}

test("a chunk on the second shelf is found after a restart, where the one on the first was dropped", () => {
  const [older, newer] = [stateAfter(1), stateAfter(1, 64)];
  const engine = new MemoryEngine();
  const target = open(engine);
  const gathered = new GatheredState(target);
  const begin = (source: Store, supplier: number) =>
    new StateInstaller(target, source.checkpoint()!.root, gathered, supplier);
  fetchAll(begin(older, 0), older, 1e6);
  fetchAll(begin(newer, 1), newer, 1e6);
  const movedOn = begin(newer, 0);
  fetchAll(movedOn, newer, 1e6);
  for (let i = 0; i < 50; i++) movedOn.requests(4);
  assert.equal(fetchAll(new StateInstaller(open(engine), newer.checkpoint()!.root), newer, 1e6), 0);
});
