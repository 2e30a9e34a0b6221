import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "./engine.ts";
import { GatheredState } from "./gathered-state.ts";
import { StateInstaller } from "./state-transfer.ts";
import { answer, finishAll, give, op } from "./test-kit.ts";
import {
  assertSameState,
  assertServed,
  checkpointOf,
  execute,
  grow,
  grownStore,
  open,
  PROOF,
} from "./test-states.test.ts";

test("states are fetched side by side: whichever is complete first is put in place whole, and nothing of the others stays", () => {
  // Each has been compacted further, so that they have many chunks in other versions.
  const states = [0, 1, 2].map((later) => {
    const store = grownStore(20, 500);
    for (let i = 0; i < later; i++) {
      execute(store, store.timeMs, [op.compact(store.revision - 100)]);
      grow(store, i, 150);
    }
    checkpointOf(store, 1);
    return store;
  });
  for (let seed = 0; seed < 30; seed++) {
    const prng = new Prng(seed);
    const engine = new MemoryEngine();
    const target = open(engine);
    grow(target, 20, prng.below(600));
    const staged = () =>
      engine
        .keys(Table.meta, new Uint8Array(1), Uint8Array.of(255), 1e6)
        .map((key) => toByteString(key))
        .filter((key) => key.includes("store/stage/"));
    let gathered = new GatheredState(target);
    const begin = (supplier: number) => {
      const source = prng.pick(states);
      return { source, installer: new StateInstaller(target, source.checkpoint()!.root, gathered, supplier) };
    };
    let suppliers = [0, 1].map(begin);
    while (!suppliers.some(({ installer }) => installer.isComplete)) {
      if (prng.chance(0.02)) {
        gathered = new GatheredState(target);
        suppliers = [0, 1].map(begin);
      }
      const next = prng.below(2);
      if (prng.chance(0.15)) suppliers[next] = begin(next);
      const { source, installer } = suppliers[next]!;
      for (const request of installer.requests(3))
        if (prng.chance(0.8)) give(installer, request, answer(source, request, 5000)!.slice());
      assert.ok(!staged().some((key) => key.includes("stage/2/")), "no more shelves than suppliers");
    }
    const { source, installer } = suppliers.find((each) => each.installer.isComplete)!;
    finishAll(installer, 1, PROOF);
    assertSameState(source, target);
    assertServed(target);
    assert.deepEqual(staged(), [], `seed ${seed}`);
  }
});
