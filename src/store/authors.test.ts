import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { fetchAll, finishAll, op, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

function run(store: Store, timeMs: number, ...bundles: readonly (readonly [bigint, Operation])[]): void {
  store.beginBatch(timeMs);
  for (const [member, operation] of bundles) {
    store.setAuthor(member);
    store.execute(operation);
  }
  store.endBatch();
}

const MASTERS = new Map([70n, -5n].map((id) => [id, { name: String(id), party: String(id) }]));

function changesOf(store: Store): string[] {
  const { permits } = store;
  permits.parties = { ...permits.parties, masters: MASTERS };
  return store.events(1, store.revision).map((record) => {
    const [author, owner] = [record.author, record.owner].map((number) => permits.masterOf(number)?.name);
    return `${record.type} ${record.key} by ${author} at ${record.timeMs}, owner ${owner}`;
  });
}

test("every change says who made it and when, and who created the key, over restarts and transfers", () => {
  const engine = new MemoryEngine();
  const open = () => new Store({ engine, hasher: weakHasher, recentSizeBytes: 0 });
  const store = open();
  run(store, 1000, [70n, op.put("a", "1")], [-5n, op.put("a", "2")], [-5n, op.grant(1n, 2)]);
  run(store, 2000, [-5n, op.delete("a")], [-5n, op.put("a", "3")], [70n, op.put("b", "", { lease: 1n })]);
  run(store, 3500);
  const expected = [
    "put a by 70 at 1000, owner 70",
    "put a by -5 at 1000, owner 70",
    "delete a by -5 at 2000, owner 70",
    "put a by -5 at 2000, owner -5",
    "put b by 70 at 2000, owner 70",
    "delete b by undefined at 3500, owner 70",
  ];
  assert.deepEqual(changesOf(store), expected);
  const again = open();
  assert.deepEqual(changesOf(again), expected);
  run(again, 3500, [70n, op.put("c", "")]);
  assert.equal(changesOf(again).at(-1), "put c by 70 at 3500, owner 70");

  again.captureCheckpoint(1, new Uint8Array(0));
  while (again.work(1000));
  again.keepCheckpoint(1, new Uint8Array(0));
  const other = new Store({ engine: new MemoryEngine(), hasher: weakHasher });
  run(other, 1, [9n, op.put("x", "")]);
  const installer = new StateInstaller(other, again.checkpoint()!.root);
  fetchAll(installer, again);
  finishAll(installer, 1, new Uint8Array(0));
  assert.deepEqual(changesOf(other), changesOf(again));
});
