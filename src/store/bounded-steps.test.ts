/** Keys and values may be as long as a request: a step that is bounded by their number alone is not bounded. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { HASHED_LENGTH_MAX } from "../base/bytes.ts";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { ChunkReader } from "./chunk-reader.ts";
import { type Engine, type EngineEntry, Table } from "./engine.ts";
import { KeyBlock } from "./key-block.ts";
import { KeyIndex } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { LeaseBook } from "./lease-book.ts";
import { RecentRecords } from "./recent-records.ts";
import { installStaged, sortStaged, stageChunk, switchOver } from "./staging.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { askedOfMaps, fetchAll, leaseOf, op, rangeOf } from "./test-kit.ts";
import { type Operation, type RangeRequest, SortOrder, SortTarget } from "./types.ts";

const MIB = 1024 * 1024;
/** Twice what most steps are meant to read, and a record more. */
const STEP_MAX_BYTES = 10 * MIB;
const LARGE = new Uint8Array(MIB);
const NOTHING = new Uint8Array(0);
const BY_VALUE = { sortTarget: SortTarget.value, sortOrder: SortOrder.ascend };

class CountingEngine extends MemoryEngine {
  readBytes = 0;

  override range(...of: Parameters<Engine["range"]>): EngineEntry[] {
    const entries = super.range(...of);
    for (const { value } of entries) this.readBytes += value.length;
    return entries;
  }

  override get(...of: Parameters<Engine["get"]>): Uint8Array | undefined {
    const value = super.get(...of);
    this.readBytes += value?.length ?? 0;
    return value;
  }

  /** Runs all steps; gives the most that one of them has read. */
  mostReadBytes(steps: Iterator<unknown>): number {
    let mostBytes = 0;
    for (let isDone = false; !isDone;) {
      this.readBytes = 0;
      isDone = steps.next().done === true;
      mostBytes = Math.max(mostBytes, this.readBytes);
    }
    return mostBytes;
  }
}

function open(engine = new MemoryEngine(), recentSizeBytes = 0): Store {
  return new Store({ engine, hasher: new NodeHasher(), recentSizeBytes });
}

function run(store: Store, operation: Operation): string {
  store.beginBatch(1);
  const result = store.execute(operation);
  store.endBatch();
  return result.type === "error" ? result.error : result.type;
}

function keep(store: Store, cid: number): void {
  store.captureCheckpoint(cid, NOTHING);
  while (store.work(256));
  assert.ok(store.keepCheckpoint(cid, NOTHING));
  while (store.work(256));
}

/** Keys that differ at their ends alone, in order. */
function keysOf(count: number, length: number): string[] {
  return Array.from({ length: count }, (_, i) => String(i).padStart(6, "0").padStart(length, "k"));
}

/** Every second key is deleted; the range counts them as of a revision that is not the newest. */
function halfDeleted(keys: readonly string[]): { store: Store; count: RangeRequest } {
  const store = open();
  for (const key of keys) run(store, op.put(key, ""));
  for (const [i, key] of keys.entries()) if (i % 2 === 1) run(store, op.delete(key));
  run(store, op.put("a", ""));
  return { store, count: rangeOf("k", "l", { revision: store.revision - 1, countOnly: true }) };
}

function repeated(range: RangeRequest, count: number): Operation {
  return op.txn({ success: Array(count).fill({ type: "range", range }) });
}

function assertShort(readBytes: number): void {
  assert.ok(readBytes <= STEP_MAX_BYTES, `${readBytes} bytes in one step`);
}

test("long keys that a transaction only counts, as of an old revision, are paid for", () => {
  const { store, count } = halfDeleted(keysOf(8, MIB / 8));
  assert.equal(run(store, repeated(count, 7)), "txn");
  assert.equal(run(store, repeated(count, 9)), "answerTooLarge");
});

test("long keys that it reads as of an old revision, and that were deleted since, weigh as much", () => {
  const keys = keysOf(8, MIB / 8);
  const { store, count } = halfDeleted(keys);
  const read = { ...count, countOnly: false, keysOnly: true, revision: keys.length + 1 };
  assert.equal(run(store, repeated(read, 14)), "txn");
  assert.equal(run(store, repeated(read, 15)), "answerTooLarge");
});

test("ordinary keys that it only counts cost no bytes", () => {
  const { store, count } = halfDeleted(keysOf(1024, 200));
  assert.equal(run(store, repeated(count, 32)), "txn");
  assert.equal(store.readSizeBytes, 0);
});

test("a range passes few long keys in one part, and all ordinary ones", () => {
  // The last one is what it returns.
  const partsOf = ({ store, count }: ReturnType<typeof halfDeleted>) =>
    [...store.rangeInParts(count)].length + 1;
  assert.ok(partsOf(halfDeleted(keysOf(16, MIB / 2))) >= 8);
  assert.equal(partsOf(halfDeleted(keysOf(1024, 200))), 1);
});

test("a compaction forgets few long keys in one step", (context) => {
  const { store } = halfDeleted(keysOf(16, MIB / 4));
  run(store, op.compact(store.revision));
  store.captureCheckpoint(1, NOTHING);
  const { mock } = context.mock.method(KeyIndex.prototype, "remove");
  store.work(256);
  assert.equal(mock.callCount(), 1);
  while (store.work(256));
  assert.equal(mock.callCount(), 8);
});

test("large values are merged, and handed on, few at a time", () => {
  const store = open();
  const keys = keysOf(16, 8);
  for (const key of keys) run(store, op.put(key, LARGE));
  const parts = store.rangeInParts(rangeOf("k", "l", BY_VALUE));
  const found: string[][] = [];
  for (let isDone = false; !isDone;) {
    const { done, value } = parts.next();
    found.push(value.kvs.map(({ key }) => key));
    isDone = done === true;
  }
  assert.deepEqual(found.flat(), keys);
  assert.equal(Math.max(...found.map((part) => part.length)), 1);
  // A pause for each that is read, and for each in each of four rounds.
  assert.ok(found.filter((part) => part.length === 0).length >= 5 * keys.length);
});

test("a transaction pays for what sorting by value compares", () => {
  const sortedWithDifferenceAt = (at: number): string => {
    const store = open();
    for (const [i, key] of keysOf(256, 8).entries()) {
      const value = new Uint8Array(MIB / 16);
      value[at] = i * 37;
      run(store, op.put(key, value));
    }
    return run(store, repeated(rangeOf("k", "l", { ...BY_VALUE, limit: 1 }), 1));
  };
  assert.equal(sortedWithDifferenceAt(0), "txn");
  assert.equal(sortedWithDifferenceAt(MIB / 16 - 1), "answerTooLarge");
});

test("large records are loaded few at a time", () => {
  const engine = new CountingEngine();
  const store = open(engine);
  for (const key of keysOf(24, 8)) run(store, op.put(key, LARGE));
  assertShort(engine.mostReadBytes(store.installTarget().reload()));
  assert.equal(store.keyCount, 24);
});

test("leases are told of their keys in steps", (context) => {
  const store = open();
  const keys = keysOf(16, MIB);
  for (const [i, key] of keys.entries()) {
    run(store, op.grant(BigInt(i + 1), 60));
    run(store, op.put(key, "", { lease: BigInt(i + 1) }));
  }
  const { mock } = context.mock.method(LeaseBook.prototype, "attach");
  const steps = store.installTarget().reload();
  for (let isDone = false; !isDone; mock.resetCalls()) {
    isDone = steps.next().done === true;
    assertShort(mock.callCount() * MIB);
  }
  for (const [i, key] of keys.entries()) assert.ok(leaseOf(store, BigInt(i + 1))!.keys[0] === key);
});

test("keys of a lease that V8 hashes by their length are in no set", () => {
  const store = open();
  const [gone, ...kept] = keysOf(4, HASHED_LENGTH_MAX + 1) as [string, ...string[]];
  const asked = askedOfMaps(() => {
    run(store, op.grant(1n, 60));
    for (const key of ["z", ...kept, gone, ...kept]) run(store, op.put(key, "", { lease: 1n }));
    run(store, op.delete(gone));
    assert.deepEqual(leaseOf(store, 1n)!.keys, [...kept, "z"]);
    run(store, op.revoke(1n));
  });
  assert.equal(store.keyCount, 0);
  assert.ok(!asked.some((each) => typeof each === "string" && each.length > HASHED_LENGTH_MAX));
});

/** A store with large records, each the first of its part. */
function withLargeParts(engine: MemoryEngine): Store {
  const store = open(engine);
  for (let i = 0; i < 24; i++) run(store, op.put("k", LARGE));
  return store;
}

/** The same, each the first of its group. */
function withLargeGroups(engine: MemoryEngine, recentSizeBytes = 0): Store {
  const store = open(engine, recentSizeBytes);
  while (store.revision < 24 * 64) run(store, op.put("k", store.revision % 64 === 63 ? LARGE : ""));
  return store;
}

test("a state that is installed finds and removes large records few at a time", () => {
  for (const filled of [withLargeParts, withLargeGroups]) {
    const engine = new CountingEngine();
    const store = filled(engine);
    const peer = open();
    while (peer.revision < store.revision + 100) run(peer, op.put("k", ""));
    run(peer, op.compact(peer.revision));
    keep(peer, 1);
    const installer = new StateInstaller(store, peer.checkpoint()!.root);
    fetchAll(installer, peer, MIB);
    assertShort(engine.mostReadBytes(installer.finish(1, NOTHING)));
    keep(store, 2);
    keep(peer, 2);
    assert.deepEqual(store.checkpoint()!.root, peer.checkpoint()!.root);
  }
});

test("the check of a state says of each step at least what it has read", () => {
  for (const filled of [withLargeParts, withLargeGroups]) {
    const engine = new CountingEngine();
    const store = filled(engine);
    keep(store, 1);
    engine.readBytes = 0;
    for (const costBytes of store.check()) {
      assert.notEqual(costBytes, 0, "it waits for nothing");
      assert.ok(costBytes >= engine.readBytes, `${costBytes} for ${engine.readBytes} bytes`);
      engine.readBytes = 0;
    }
  }
});

test("a checkpoint finds the new parts of a group few at a time", () => {
  const engine = new CountingEngine();
  const store = open(engine);
  for (let i = 0; i < 2; i++) run(store, op.put("k", LARGE));
  keep(store, 1);
  for (let i = 0; i < 24; i++) run(store, op.put("k", LARGE));
  store.captureCheckpoint(2, NOTHING);
  assertShort(engine.mostReadBytes(workOf(store)));
});

test("large records of a chunk that are in memory are handed out few at a time", () => {
  const recent = new RecentRecords(64 * MIB);
  for (let revision = 2; revision < 26; revision++) recent.append(revision, [LARGE]);
  const reader = new ChunkReader({ recent, revision: 25 } as Keyspace, new MemoryEngine());
  const steps = [...reader.steps(0, 25)];
  for (const step of steps) assertShort(step.length * MIB);
  assert.equal(steps.flat().length, 24);
});

test("a checkpoint finds few new groups at a time, also where it has their hashes", () => {
  const engine = new CountingEngine();
  const store = withLargeGroups(engine, 2 * MIB);
  store.captureCheckpoint(1, NOTHING);
  assertShort(engine.mostReadBytes(workOf(store)));
});

function* workOf(store: Store): Generator<void, void> {
  while (store.work(256)) yield;
}

/** Makes each step say how many hashes it took, and how many bytes it put. */
function metered(context: TestContext) {
  const [engine, hasher] = [new MemoryEngine(), new NodeHasher()];
  const [hashes, puts] = [context.mock.method(hasher, "hash").mock, context.mock.method(engine, "put").mock];
  const take = () => {
    const putBytes = puts.calls.reduce((sum, { arguments: [, , value] }) => sum + value.length, 0);
    const cost = { hashes: hashes.callCount(), putBytes };
    for (const mock of [hashes, puts]) mock.resetCalls();
    return cost;
  };
  return { store: new Store({ engine, hasher, groupSizeMaxBytes: 100 }), engine, take };
}

test("a compaction that changes many parts has few nodes hashed and written at a step, and none when it is kept", (context) => {
  const { store, engine, take } = metered(context);
  for (let i = 0; i < 4000; i++) {
    run(store, op.txn({ success: [op.put("again", ""), op.put(`once${i}`, "")] }));
    run(store, op.grant(BigInt(i + 1), 60));
  }
  for (const cid of [1, 2]) {
    store.captureCheckpoint(cid, NOTHING);
    take();
    while (store.computedCheckpoint(cid) === undefined) {
      store.work(256);
      const { hashes, putBytes } = take();
      assert.ok(hashes < 300 && putBytes < 65_536, `${hashes} hashes, ${putBytes} bytes`);
    }
    assert.ok(store.keepCheckpoint(cid, NOTHING));
    const { putBytes } = take();
    assert.ok(putBytes < 1024, `${putBytes} bytes`);
    assert.deepEqual(open(engine).checkpoint()?.root, store.checkpoint()!.root);
    run(store, op.compact(store.revision));
    for (let id = 1; id < 4000; id += 64) run(store, op.revoke(BigInt(id)));
  }
});

test("a master that takes a state of many parts hashes, writes and reads few nodes at a step", (context) => {
  const peer = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher(), groupSizeMaxBytes: 100 });
  for (let i = 0; i < 20_000; i++) run(peer, op.put("k", ""));
  keep(peer, 1);
  const { store, take } = metered(context);
  const installer = new StateInstaller(store, peer.checkpoint()!.root);
  fetchAll(installer, peer, MIB);
  const steps = installer.finish(1, NOTHING);
  take();
  for (let isDone = false; !isDone;) {
    isDone = steps.next().done === true;
    const { hashes, putBytes } = take();
    assert.ok(hashes < 3500 && putBytes < 0.75 * MIB, `${hashes} hashes, ${putBytes} bytes`);
  }
  assert.deepEqual(store.checkpoint()?.root, peer.checkpoint()!.root);
});

test("staged chunks are gone through some at a time, also where they are empty", () => {
  const engine = new MemoryEngine();
  for (let i = 0; i < 10_000; i++) stageChunk(engine, i, NOTHING);
  assert.ok([...sortStaged(engine, () => 0)].length >= 1);
  switchOver(engine);
  assert.ok([...installStaged(engine)].length >= 5);
});

test("what a compaction removes is not read for that", () => {
  // Groups that are one chunk, and groups in parts.
  for (const sizeBytes of [5_000, 40_000]) {
    const engine = new CountingEngine();
    const store = open(engine);
    for (let i = 0; i < 500; i++)
      run(store, op.put(i % 25 === 0 ? `stays${i}` : "goes", "v".repeat(sizeBytes)));
    keep(store, 1);
    run(store, op.compact(store.revision));
    engine.readBytes = 0;
    keep(store, 2);
    assert.ok(engine.readBytes < 50 * sizeBytes, `${engine.readBytes / sizeBytes} of 500 records`);
    assert.equal(engine.keys(Table.record, NOTHING, Uint8Array.of(255), 1000).length, 21);
  }
});

test("what outlives a compaction is read one large value at a step", () => {
  const engine = new CountingEngine();
  const store = open(engine);
  for (let i = 0; i < 30; i++) run(store, op.put(`key${i % 29}`, LARGE));
  run(store, op.compact(store.revision));
  store.captureCheckpoint(1, NOTHING);
  const mostBytes = engine.mostReadBytes({ next: () => ({ done: !store.work(1), value: undefined }) });
  assert.ok(mostBytes > MIB && mostBytes < 2 * MIB, `${mostBytes} bytes`);
});

test("neither a checkpoint nor the check reads large values to find their parts", () => {
  const engine = new CountingEngine();
  const store = open(engine, 2 * MIB);
  for (let i = 0; i < 2; i++) run(store, op.put("k", LARGE));
  keep(store, 1);
  for (const key of keysOf(24, 8)) run(store, op.put(key, LARGE));
  run(store, op.compact(store.revision));
  engine.readBytes = 0;
  keep(store, 2);
  assert.ok(engine.readBytes < 2 * MIB, `${engine.readBytes} bytes`);
  for (const _ of store.check());
  assert.ok(engine.readBytes < 32 * MIB, `${engine.readBytes} bytes`);
});

test("a compaction passes keys without older versions by the block", (context) => {
  const store = open();
  const keys = keysOf(5_000, 8);
  for (const key of [...keys, keys[2_500]!]) run(store, op.put(key, ""));
  run(store, op.compact(store.revision));
  const { mock } = context.mock.method(KeyBlock.prototype, "nextWithHistory");
  keep(store, 1);
  assert.ok(mock.callCount() > 0 && mock.callCount() < 50, `${mock.callCount()} calls`);
});

test("a digest is late while the next checkpoint waits for it", () => {
  const store = open();
  store.captureCheckpoint(1, NOTHING);
  assert.equal(store.isDigestLate, false);
  store.captureCheckpoint(2, NOTHING);
  assert.equal(store.isDigestLate, true);
  while (store.work(256));
  assert.equal(store.isDigestLate, false);
});
