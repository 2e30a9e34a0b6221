/** A false alarm would hit all masters at once: whatever is done to a sound state, no watch and no snapshot takes it for damaged. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { markBeginning } from "./beginning.ts";
import type { FixedHistory } from "./history.ts";
import { StateInstaller } from "./state-transfer.ts";
import { StateWriter } from "./state-writer.ts";
import { Store } from "./store.ts";
import { fetchAll, weakHasher as hasher, op } from "./test-kit.ts";
import { checkpointOf, execute, NO_EXTRA, PROOF } from "./test-states.test.ts";
import { type Operation, StoreError } from "./types.ts";

const RUNS = Number(process.env.KMMR_TEST_RUNS ?? 16);
const STEPS = 120;
const KEYS = 12;

/** What a restore takes, also of a forged snapshot: gaps in revisions and within them, and deletions of keys that are not there. */
function restored(prng: Prng): MemoryEngine {
  const engine = new MemoryEngine({ crashable: true });
  const bumpRevision = prng.chance(0.25) ? prng.below(3) ** 20 : undefined;
  const writer = new StateWriter({ engine, hasher, compactRevision: prng.below(30) - 1, bumpRevision });
  const value = Uint8Array.of(1);
  for (let revision = 2 + prng.below(3); revision < 40; revision += 1 + prng.below(2)) {
    if (prng.chance(0.1)) writer.add({ type: "none", revision });
    for (let sub = prng.below(2); sub < 5 && prng.chance(0.7); sub += 1 + prng.below(2)) {
      const at = { revision, sub, key: `k${prng.below(KEYS / 2)}` };
      if (prng.chance(0.4)) writer.add({ type: "delete", ...at });
      else writer.add({ type: "put", ...at, createRevision: 1, version: 1, lease: 0n, value });
    }
  }
  writer.end();
  for (const _ of markBeginning(new Store({ engine, hasher })));
  return engine;
}

class Master {
  readonly #prng: Prng;
  readonly #sizes: { readonly recentSizeBytes: number; readonly groupSizeMaxBytes: number };
  #engine: MemoryEngine;
  store: Store;
  #cid = 0;
  #snapshots: { readonly history: FixedHistory; readonly parts: Iterator<unknown> }[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#sizes = { recentSizeBytes: prng.below(3) * 500, groupSizeMaxBytes: 4096 << (8 * prng.below(2)) };
    this.#engine = prng.chance(0.5) ? restored(prng) : new MemoryEngine({ crashable: true });
    this.store = this.#open(this.#engine);
  }

  #open(engine: MemoryEngine): Store {
    return new Store({ engine, hasher, ...this.#sizes });
  }

  #operation(store: Store): Operation {
    const prng = this.#prng;
    const key = `k${prng.below(KEYS)}`;
    const choices = [
      op.put(key, "v".repeat(prng.chance(0.03) ? 20_000 : 1)),
      op.put(key, "v", { lease: 1n }),
      op.delete(key),
      op.delete(key, "l"),
      op.grant(1n, 2),
      op.txn({ success: [op.put(key, "v"), op.delete("k", "\0")] }),
      op.txn({ success: [op.delete("k", "\0"), op.put(key, "v"), op.delete("k", "\0")] }),
      op.txn({ success: Array.from({ length: 100 }, (_, i) => op.put(`m${i}`, "v")) }),
      op.compact(store.revision - prng.below(12)),
    ];
    return choices[prng.below(choices.length)]!;
  }

  #write(store: Store): void {
    const operations = Array.from({ length: 1 + this.#prng.below(6) }, () => this.#operation(store));
    execute(store, store.timeMs + this.#prng.below(2) * 1000, operations);
  }

  #restart(): void {
    if (this.#prng.chance(0.5)) for (const _ of this.store.keepIndex());
    this.#engine.flush();
    this.#engine = this.#engine.crash();
    this.store = this.#open(this.#engine);
    this.#snapshots = [];
  }

  /** Of another master that is further on. Snapshots are read meanwhile. */
  #takeState(): void {
    const other = this.#open(new MemoryEngine());
    while (this.store.work(1000));
    const { root } = checkpointOf(this.store, ++this.#cid);
    const copy = new StateInstaller(other, root);
    fetchAll(copy, this.store, 1 << 20);
    for (const _ of copy.finish(this.#cid, PROOF));
    for (let i = 0; i < 3; i++) this.#write(other);
    const installer = new StateInstaller(this.store, checkpointOf(other, ++this.#cid).root);
    fetchAll(installer, other, 1 << 20);
    this.#beginSnapshot();
    for (const _ of installer.finish(this.#cid, PROOF)) if (this.#prng.chance(0.5)) this.#readSnapshots();
  }

  #beginSnapshot(): void {
    const history = this.store.fixHistory();
    this.#snapshots.push({ history, parts: history.first() });
  }

  #readSnapshots(): void {
    this.#snapshots = this.#snapshots.filter(({ history, parts }) => {
      try {
        if (this.#prng.chance(0.5) || parts.next().done !== true) return true;
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
      }
      history.release();
      return false;
    });
  }

  #watch(): void {
    const { store } = this;
    const first = Math.max(store.compactRevision, 0);
    const from = first + this.#prng.below(store.revision - first + 1);
    const bounds = { countMax: 1 + this.#prng.below(3) ** 8, sizeMaxBytes: 100_000 };
    for (const each of [first, first + 1, from]) store.events(each, each + this.#prng.below(40), bounds);
  }

  step(): void {
    const { store } = this;
    const choice = this.#prng.below(40);
    if (choice < 15) this.#write(store);
    else if (choice < 19) store.captureCheckpoint(++this.#cid, NO_EXTRA);
    else if (choice < 28) store.work(1 << this.#prng.below(12));
    else if (choice < 32) for (const back of [1, 0]) store.keepCheckpoint(this.#cid - back, PROOF);
    else if (choice < 34) this.#restart();
    else if (choice < 35) this.#takeState();
    else this.#beginSnapshot();
    this.#readSnapshots();
    this.#watch();
  }
}

test("a sound state is never taken for damaged", () => {
  for (let seed = 1; seed <= RUNS; seed++) {
    const master = new Master(new Prng(seed));
    for (let step = 0; step < STEPS; step++) {
      master.step();
      assert.ok(!master.store.isDamaged, `seed ${seed}, step ${step}`);
    }
  }
});
