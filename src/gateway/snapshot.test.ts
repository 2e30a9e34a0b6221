import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import test from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import type { Store } from "../store/store.ts";
import { SnapshotStream } from "./services/snapshot-stream.ts";
import { BoltReader } from "./snapshot/bolt-reader.ts";
import { encodeRow } from "./snapshot/revision-rows.ts";
import type { EtcdClient, Message } from "./testing/client.ts";
import { startGateway, until } from "./testing/fixture.ts";
import { put, putAll, remove } from "./testing/watching.ts";

/** The file that a client puts together; `between` is done while it comes. */
async function take(client: EtcdClient, between: () => void = () => {}): Promise<Buffer> {
  const stream = client.serverStream("/etcdserverpb.Maintenance/Snapshot", {}).stream;
  const blobs: Buffer[] = [];
  let remainingBytes = -1;
  for await (const { blob, remaining_bytes } of stream as AsyncIterable<Message>) {
    blobs.push(Buffer.from(blob, "latin1"));
    remainingBytes = Number(remaining_bytes);
    between();
  }
  const digest = blobs.pop()!;
  const file = Buffer.concat(blobs);
  assert.equal(remainingBytes, 0);
  assert.deepEqual(createHash("sha256").update(file).digest(), digest);
  return file;
}

/** Removes from the engine what compactions have left over. */
function clearAway(store: Store, checkpoint: number): void {
  const nothing = new Uint8Array(0);
  store.captureCheckpoint(checkpoint, nothing);
  while (store.work(10_000));
  store.keepCheckpoint(checkpoint, nothing);
  while (store.work(10_000));
}

test("a snapshot holds the history of its moment, whatever is written and compacted while it is read", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { streamBufferSizeBytesMax: 64 * 1024 },
  });
  const { store } = backend;
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  backend.execute({ type: "leaseGrant", id: 7n, ttlSeconds: 60 });
  backend.execute(
    { type: "auth", change: { type: "addRole", name: "r" } },
    {
      type: "auth",
      change: { type: "grantPermission", name: "r", permission: { type: 2, key: "a", rangeEnd: "b" } },
    },
    {
      type: "auth",
      change: { type: "addUser", name: "u", hasPassword: true, passwordHash: Buffer.from("hash") },
    },
    { type: "auth", change: { type: "grantRole", name: "u", role: "r" } },
  );
  for (let round = 0; round < 20; round++) {
    putAll(backend, keys, Buffer.alloc(1_000, round));
    remove(backend, `k${round}`);
  }
  backend.execute({ type: "compact", revision: 30 });
  // What is newest at the compaction, and all that came later.
  const expected: string[] = [];
  const add = (record: Parameters<typeof encodeRow>[0]) => expected.push(encodeRow(record).toString("hex"));
  for (const key of keys) {
    const versions = store.versions(key);
    for (const record of versions) add(record);
  }
  expected.sort();
  let round = 0;
  const file = await take(client, () => {
    put(backend, `k${round++}`, "later");
    remove(backend, "k50");
    backend.execute({ type: "compact", revision: store.revision });
    clearAway(store, round);
  });
  const reader = new BoltReader({ sizeBytes: file.length, read: (at, size) => file.subarray(at, at + size) });
  const found = [...reader.rows("key")].map(({ key, value }) => Buffer.concat([key, value]).toString("hex"));
  assert.ok(round > 10, "it came in many parts");
  assert.deepEqual(found, expected);
  assert.deepEqual(
    [...reader.rows("lease")].map(({ key, value }) => [key.toString("hex"), value.toString("hex")]),
    [["0000000000000007", "0807103c"]],
  );
  const textOf = (bucket: string) => [...reader.rows(bucket)].map(({ value }) => value.toString("latin1"));
  assert.deepEqual(textOf("authUsers"), ["\n\x01u\x12\x04hash\x1a\x01r\x22\0"]);
  assert.deepEqual(textOf("authRoles"), ["\n\x01r\x12\x08\x08\x02\x12\x01a\x1a\x01b"]);
  assert.deepEqual(textOf("auth"), ["\0", "\0\0\0\0\0\0\0\x05"]);
  const notes = new Map([...reader.rows("meta")].map(({ key, value }) => [key.toString(), value]));
  assert.equal(notes.get("finishedCompactRev")?.readBigUInt64BE(), 30n);
  assert.equal(notes.get("storageVersion")?.toString(), "3.6.0", "etcd 3.6 starts on no later one");
});

test("a snapshot at a master that has just started holds all that was acknowledged", async (context) => {
  const { client, backend } = await startGateway(context);
  Object.assign(backend, { reason: "stopped", isWhole: true, held: true });
  const asked = context.mock.method(SnapshotStream.prototype, "halfClose").mock;
  const fenced = context.mock.method(backend, "fence").mock;
  const taken = take(client);
  await until(() => asked.callCount() > 0);
  backend.reason = undefined;
  await until(() => fenced.callCount() > 0);
  put(backend, "before its fence");
  backend.release();
  assert.ok((await taken).includes("before its fence"));
});

test("a master without a quorum gives a snapshot of what it has, and does not wait for its fence to fail", async (context) => {
  const troubles = [
    { failWith: "timeout" },
    { held: true },
    { reason: "stopped", isWhole: true, held: true },
  ];
  const taken = troubles.map(async (trouble) => {
    const { client, backend } = await startGateway(context);
    put(backend, "all that is left");
    Object.assign(backend, trouble);
    return Promise.race([take(client), delay(20_000, "it waits", { ref: false })]);
  });
  for (const file of await Promise.all(taken)) assert.ok(file.includes("all that is left"));
});
