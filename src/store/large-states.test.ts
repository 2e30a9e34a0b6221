/** V8's maps and sets throw at 2^24 entries. A quota of 3.1 GiB has room for so many keys with a leaf each, one of 7 GiB for so many leases. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { GatheredState } from "./gathered-state.ts";
import { LARGE_MAPS } from "./large-map.ts";
import { StateInstaller } from "./state-transfer.ts";
import { CHUNK_ROWS, NODE_CHILDREN } from "./state-tree.ts";
import { StateWriter } from "./state-writer.ts";
import { fetchAll, finishAll, op, weakHasher } from "./test-kit.ts";
import { checkpointOf, execute, open, PROOF } from "./test-states.test.ts";

const ENTRIES_PER_MAP = 64;
/** More than one node has children, so that nodes are fetched. */
const COUNT = 260;

/** Makes large maps small, and every other map or set throw soon after. */
function withSmallMaps<T>(context: TestContext, run: () => T): T {
  context.mock.property(LARGE_MAPS, "entriesPerMap", ENTRIES_PER_MAP);
  const [{ set }, { add }] = [Map.prototype, Set.prototype];
  const bounded = <C extends { size: number }>(collection: C): C => {
    if (collection.size > 2 * ENTRIES_PER_MAP) throw new RangeError("maximum size exceeded");
    return collection;
  };
  Map.prototype.set = function (key, value) {
    set.call(this, key, value);
    // The chunks that were served have a bound in bytes.
    return value instanceof Uint8Array ? this : bounded(this);
  };
  Set.prototype.add = function (value) {
    return bounded(add.call(this, value));
  };
  try {
    return run();
  } finally {
    Map.prototype.set = set;
    Set.prototype.add = add;
    context.mock.reset();
  }
}

/** Keys so many revisions apart, on one lease each if there are any. */
function restored(distance: number, leaseCount: number): MemoryEngine {
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher: weakHasher, compactRevision: (COUNT + 1) * distance });
  for (let i = 1; i <= COUNT; i++) {
    const [revision, lease] = [(i + 1) * distance, leaseCount > 0 ? BigInt(i) : 0n];
    const value = new Uint8Array(0);
    writer.add({
      type: "put",
      key: `k${i}`,
      revision,
      sub: 0,
      createRevision: revision,
      version: 1,
      lease,
      value,
    });
  }
  for (let i = 1; i <= leaseCount; i++)
    writer.addLease({ id: BigInt(i), ttlSeconds: 60, remainingSeconds: 60 });
  writer.end();
  return engine;
}

/** The roots of a state that is hashed, taken, started again, and emptied. */
function rootsOf(engine: MemoryEngine): Uint8Array[] {
  const source = open(engine);
  const { root } = checkpointOf(source, 1);
  const taker = open(new MemoryEngine());
  const gathered = new GatheredState(taker);
  // The second one finds all nodes here, and goes through them at once.
  const installers = [0, 1].map((supplier) => new StateInstaller(taker, root, gathered, supplier));
  for (const installer of installers) fetchAll(installer, source);
  finishAll(installers[1]!, 1, PROOF);
  const taken = checkpointOf(taker, 2).root;
  // Behind such a start no dropped revisions are noted, whose map has a bound of its own (compaction.ts).
  Array.from(source.keepIndex());
  const again = open(engine);
  execute(again, 1, [op.delete("k", "l"), op.put("z", ""), op.compact(again.revision + 2)]);
  assert.equal(again.keyCount, 1);
  return [root, taken, checkpointOf(again, 2).root];
}

test("no map or set has an entry for each leaf or node of the tree of hashes", (context) => {
  const run = () => rootsOf(restored(CHUNK_ROWS * NODE_CHILDREN, 0));
  assert.deepEqual(withSmallMaps(context, run), run());
});

test("no map or set has an entry for each lease, or each chunk of leases", (context) => {
  const run = () => rootsOf(restored(1, COUNT * CHUNK_ROWS));
  assert.deepEqual(withSmallMaps(context, run), run());
});
