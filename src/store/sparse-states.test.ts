/** Keys that were last written far apart each have a leaf in the tree of hashes, or even a node. The quota counts neither. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeSync } from "node:fs";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { StateInstaller } from "./state-transfer.ts";
import { CHUNK_ROWS, NODE_CHILDREN } from "./state-tree.ts";
import { StateWriter } from "./state-writer.ts";
import { Store } from "./store.ts";
import { fetchAll, finishAll, op } from "./test-kit.ts";
import { checkpointOf, execute, NO_EXTRA, PROOF } from "./test-states.test.ts";

const hasher = new NodeHasher();
/** Just above a power of two, where maps have most room to spare. */
const COUNT = 8300;

const open = (engine: MemoryEngine) => new Store({ engine, hasher, recentSizeBytes: 0 });
const keyOf = (i: number): string => i.toString(36).padStart(3, "0");

/** What a compaction leaves where another key was written in between. */
function sparseEngine(distance: number): MemoryEngine {
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision: COUNT * distance });
  const same = { type: "put", sub: 0, version: 1, lease: 0n, value: new Uint8Array(0) } as const;
  for (let i = 1; i <= COUNT; i++) {
    writer.add({ ...same, key: keyOf(i), revision: i * distance, createRevision: i * distance });
  }
  writer.end();
  return engine;
}

function used(): NodeJS.MemoryUsage {
  // The second one waits until the buffers that the first one found are freed.
  gc!();
  gc!();
  return process.memoryUsage();
}

/** Bytes a key, in the heap and beside it, that go with a store and what `use` gives. The engine stays: a master's is on its disk. */
function held(engine: MemoryEngine, use: (store: Store) => unknown) {
  const kept: unknown[] = [];
  (() => {
    const store = open(engine);
    kept.push(store, use(store));
  })();
  const before = used();
  kept.length = 0;
  const after = used();
  engine.commit();
  const heap = Math.round((before.heapUsed - after.heapUsed) / COUNT);
  return { heap, beside: Math.round((before.arrayBuffers - after.arrayBuffers) / COUNT) };
}

/** Stops where a checkpoint holds most: all is hashed, and the first node is written. */
function nearlyCheckpoint(store: Store, engine: MemoryEngine): void {
  store.captureCheckpoint(2, NO_EXTRA);
  const { total } = engine.sizeBytes();
  while (engine.sizeBytes().total < total + 60) assert.ok(store.work(2));
}

function measure(distance: number) {
  const engine = sparseEngine(distance);
  const hashing = held(engine, (store) => nearlyCheckpoint(store, engine));
  const serving = held(engine, (store) => checkpointOf(store, 1));
  const source = open(engine);
  const { root } = source.checkpoint()!;
  const taking = held(new MemoryEngine(), (store) => {
    const installer = new StateInstaller(store, root);
    fetchAll(installer, source);
    finishAll(installer, 1, PROOF);
    assert.deepEqual(store.checkpoint()?.root, root);
    return installer;
  });
  const compacting = held(engine, (store) => {
    execute(store, 1, [op.delete(keyOf(1), keyOf(COUNT)), op.put("k", ""), op.compact(store.revision + 2)]);
    assert.equal(store.keyCount, 2);
    nearlyCheckpoint(store, engine);
  });
  return { quota: source.quotaUsedBytes / COUNT, times: { hashing, serving, taking, compacting } };
}

/**
 * In a process where V8 does nothing by the clock or on other threads. What it optimizes there holds on to a store, the longer the
 * busier the machine is; and code that it drops for its age would count as the store's.
 */
function measureApart(distance: number): ReturnType<typeof measure> {
  const flags = ["--expose-gc", "--predictable", "--no-flush-bytecode"];
  const command = [...flags, import.meta.filename, "measure", String(distance)];
  return JSON.parse(execFileSync(process.execPath, command, { encoding: "utf8" }));
}

if (process.argv[2] === "measure") {
  writeSync(1, JSON.stringify(measure(Number(process.argv[3]))));
  process.exit();
}

test("keys with a chunk each take no more of the heap than the quota counts", (context) => {
  const { quota, times } = measureApart(CHUNK_ROWS);
  context.diagnostic(JSON.stringify({ quota, ...times }));
  for (const [time, { heap, beside }] of Object.entries(times)) {
    // The map of dropped revisions, which stops growing at 10 MB (compaction.ts).
    const boundedBytes = time === "compacting" ? 64 : 0;
    assert.ok(heap > 0 && heap - boundedBytes <= quota && beside <= 260, time);
  }
});

test("keys with a node each take no more than docs/known-holes.md says", (context) => {
  const { times } = measureApart(CHUNK_ROWS * NODE_CHILDREN);
  context.diagnostic(JSON.stringify(times));
  for (const [time, { heap }] of Object.entries(times))
    assert.ok(heap <= (time === "serving" ? 250 : 700), time);
});
