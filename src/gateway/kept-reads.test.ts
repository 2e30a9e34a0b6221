/** What reads, watches and snapshots keep of the store while they wait is counted, or is not kept. */
import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import { atOnce } from "../base/steps.ts";
import { ConnectionMemory } from "../grpc/memory.ts";
import { Keyspace } from "../store/keyspace.ts";
import { KV, until, WATCH } from "./testing/fixture.ts";
import { field, plain, varint, zipped } from "./testing/frame-caller.ts";
import { startScene, TIMEOUT_MS, usedBytes } from "./testing/memory-scene.ts";

const MB = 1_000_000;
const ALL = [field(1, "k"), field(2, "l")] as const;

/** A scene in which a stream stops at its first message, however short. */
async function crowdedScene(context: TestContext) {
  context.mock.getter(ConnectionMemory.prototype, "isLarge", () => true);
  const scene = await startScene(context);
  return { scene, caller: scene.caller(1) };
}

test("a RangeStream keeps no keys while its last message waits", async (context) => {
  const { scene, caller } = await crowdedScene(context);
  for (let i = 0; i < 100; i++) scene.put(`k${i}`, 0);
  const read: WeakRef<object>[] = [];
  const { keyValueAt } = Keyspace.prototype;
  // Not a mock, which keeps all that it returns.
  Keyspace.prototype.keyValueAt = function (...asked) {
    const kv = keyValueAt.apply(this, asked);
    read.push(new WeakRef(kv!));
    return kv;
  };
  context.after(() => Object.assign(Keyspace.prototype, { keyValueAt }));
  caller.call(`${KV}/RangeStream`, plain(...ALL));
  await until(() => caller.receivedBytes === 1, TIMEOUT_MS);
  usedBytes();
  assert.deepEqual([read.length, read.filter((each) => each.deref()).length], [100, 0]);
});

test("a RangeStream that waits counts the long key at which it goes on", async (context) => {
  const { scene, caller } = await crowdedScene(context);
  scene.put("k0", 0);
  const atRevision = Buffer.of(0x20, scene.backend.store.revision);
  scene.put(`k1${"a".repeat(1.4 * MB)}`, 0);
  caller.call(`${KV}/RangeStream`, plain(...ALL, atRevision));
  await until(() => caller.receivedBytes === 1, TIMEOUT_MS);
  assert.ok((await scene.countedBytes()) > 1.4 * MB);
});

test("a Range keeps no keys of the part that it has encoded", async (context) => {
  const scene = await startScene(context);
  for (let i = 0; i < 600; i++) scene.put(`k${i}`, 0);
  const { store } = scene.backend;
  const rangeInParts = store.rangeInParts.bind(store);
  const kept: number[] = [];
  store.rangeInParts = function* (...request) {
    const parts = rangeInParts(...request);
    for (let next = parts.next(); ; next = parts.next()) {
      if (next.done) return next.value;
      yield next.value;
      kept.push(next.value.kvs.length);
    }
  };
  const caller = scene.caller();
  caller.call(`${KV}/Range`, plain(...ALL));
  await until(() => caller.ended === 1, TIMEOUT_MS);
  assert.deepEqual(kept, [0, 0]);
});

test("a watcher counts the copies of its key that the index has, also of a twin that is gone", async (context) => {
  const scene = await startScene(context);
  const caller = scene.caller();
  const streamId = caller.call(WATCH, plain(field(3, "")), false);
  for (let i = 1; i <= 12; i++) {
    const key = field(1, `${i}${"a".repeat(MB)}`);
    for (const id of [i, 100 + i])
      caller.data(streamId, zipped(field(1, Buffer.concat([key, Buffer.of(0x38), varint(id)]))));
    await scene.watchers(i + 1);
    caller.data(streamId, plain(field(2, Buffer.of(0x08, i))));
    await scene.watchers(i);
  }
  assert.ok(usedBytes() - scene.beforeBytes - (await scene.countedBytes()) < 8 * MB);
});

test("a stream in JSON that waits keeps its next text in little more than its bytes", async (context) => {
  const scene = await startScene(context);
  const { backend } = scene;
  for (let i = 0; i < 6_500; i++) scene.put(`k${String.fromCharCode(i >> 8, i & 255)}`, 0);
  backend.execute({ type: "deleteRange", deleteRange: { key: "k", rangeEnd: "l", prevKv: false } });
  const create_request = { key: "aw==", range_end: "bA==", start_revision: backend.store.revision };
  const caller = scene.caller(1_000);
  const beforeBytes = usedBytes();
  for (let i = 0; i < 40; i++)
    caller.call("/v3/watch", Buffer.from(JSON.stringify({ create_request })), false);
  await until(() => caller.receivedBytes === 40_000, TIMEOUT_MS);
  await scene.settles();
  const uncountedBytes = usedBytes() - beforeBytes - (await scene.countedBytes());
  assert.ok(uncountedBytes < 14 * MB, `${uncountedBytes} bytes`);
});

test("a snapshot that waits keeps no lease that has ended", async (context) => {
  const { scene, caller } = await crowdedScene(context);
  const { store } = scene.backend;
  const lease = new WeakRef(atOnce(store.leasesById())[0]!);
  caller.call("/etcdserverpb.Maintenance/Snapshot", plain());
  await until(() => caller.receivedBytes === 1, TIMEOUT_MS);
  scene.backend.execute({ type: "leaseRevoke", id: 7n });
  usedBytes();
  assert.equal(lease.deref(), undefined);
});

test("a lock that is given up keeps nothing of the key before it while it leaves", async (context) => {
  const scene = await startScene(context);
  scene.put(`e/${"a".repeat(MB)}`, 1);
  const beforeBytes = usedBytes();
  const caller = scene.caller();
  const withLease = plain(field(1, "e"), Buffer.of(0x10, 7));
  const streamIds = Array.from({ length: 24 }, () => caller.call("/v3lockpb.Lock/Lock", withLease));
  await scene.watchers(24);
  scene.backend.held = true;
  for (const streamId of streamIds) caller.reset(streamId);
  await until(() => scene.backend.waiting > 0, TIMEOUT_MS);
  // Watchers are removed in turns.
  await until(() => usedBytes() - beforeBytes < 8 * MB);
});
