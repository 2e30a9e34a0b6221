/** The leases of the etcd beside a master. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { etcdBinaries, etcdMissingHint } from "../cli/etcd-binaries.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { op } from "../store/test-kit.ts";
import { AFTER_PAUSE_MS, mirrored, until } from "./mirrored.fixture.ts";

const { etcd } = etcdBinaries();
const skip = etcd === undefined && etcdMissingHint;

test("revisions do not wait behind many leases", { skip }, async (context) => {
  const { store, mirror, beside, reasons, execute, isLevel, pass } = mirrored(context, etcd!);
  const count = 1_000;
  const leaseCount = async () => (await beside.call(rpcs.leaseLeases, {})).leases?.length ?? 0;
  mirror.start();
  await isLevel();
  for (let id = 1; id <= count; id++) execute(op.grant(BigInt(id), 60));
  await until(async () => (await leaseCount()) > 0, "none is granted");
  execute(op.put("key", "1"));
  await isLevel();
  assert.ok((await leaseCount()) < count, "it waits for all of them");

  // One that was listed as ended, and is granted again meanwhile, keeps its key.
  await until(async () => (await leaseCount()) === count, "not all are granted");
  for (let id = 1; id <= count; id++) execute(op.revoke(BigInt(id)));
  await until(async () => {
    pass(5_000);
    return (await leaseCount()) < count;
  }, "none is revoked");
  execute(op.grant(BigInt(count), 60));
  execute(op.put("key", "2", { lease: BigInt(count) }));
  await until(async () => (await leaseCount()) <= 1, "not all are revoked");
  await delay(200);
  assert.equal((await beside.status()).revision, store.revision);
  assert.deepEqual(reasons, []);
});

test("ids of leases, which V8 hashes as clients choose, are in no set", { skip }, async (context) => {
  const { mirror, beside, reasons, execute, isLevel } = mirrored(context, etcd!);
  const [restored, attached, granted] = [2n ** 63n - 1n, 2n ** 62n + 1n, 2n ** 62n + 2n];
  const ids = async () => (await beside.call(rpcs.leaseLeases, {})).leases?.map(({ ID }) => ID) ?? [];
  const { mock } = context.mock.method(Set.prototype, "add");
  execute(op.grant(restored, 60));
  mirror.start();
  await isLevel();
  for (const id of [attached, granted]) execute(op.grant(id, 60));
  execute(op.put("key", "1", { lease: attached }));
  await until(async () => (await ids()).includes(granted), "it is not granted", AFTER_PAUSE_MS);
  execute(op.revoke(restored));
  await until(async () => !(await ids()).includes(restored), "it is not revoked", AFTER_PAUSE_MS);
  assert.deepEqual((await ids()).sort(), [attached, granted]);
  assert.deepEqual(reasons, []);
  assert.ok(!mock.calls.some(({ arguments: [added] }) => typeof added === "bigint"), "an id is in a set");
});

test("a key whose lease was gone before the cluster began stays there when it is written again", {
  skip,
}, async (context) => {
  const { store, mirror, beside, reasons, execute, isLevel, pass } = mirrored(context, etcd!);
  const { mock } = context.mock.method(store, "leasesInParts");
  const first = { revision: 2, sub: 0, createRevision: 2, version: 1, value: new Uint8Array(0) };
  store.beginBatch(0);
  store.repeat([{ type: "put", key: "key", lease: 7n, ...first }]);
  store.endBatch();
  mirror.start();
  await isLevel();
  execute(op.put("key", "2", { ignoreLease: true }));
  await isLevel();
  mock.resetCalls();
  await until(() => {
    pass(5_000);
    return mock.callCount() >= 2;
  }, "leases are not compared");
  assert.deepEqual(reasons, []);
  assert.equal((await beside.status()).revision, store.revision);
});
