/** The mirror beside a disk that is nearly full, a state that is replaced, and one that has lost a row. Its etcd is a stand-in. */
import assert from "node:assert/strict";
import fs, { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay, setImmediate as nextTurn } from "node:timers/promises";
import { toByteString } from "../base/bytes.ts";
import { atOnce } from "../base/steps.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { historyHash } from "../gateway/snapshot/history-hash.ts";
import { loadConfig } from "../node/config.ts";
import { createLogger } from "../node/logger.ts";
import { Member } from "../node/member.ts";
import { prepare } from "../node/test-recovery.test.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";
import { fetchAll, op, rangeOf } from "../store/test-kit.ts";
import { checkpointOf, execute, open, PROOF } from "../store/test-states.test.ts";
import { EtcdProcess } from "./etcd-process.ts";
import { Mirror } from "./mirror.ts";
import { until } from "./mirrored.fixture.ts";

function started(context: TestContext, store: () => Store | undefined, hasData = false) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  if (hasData) mkdirSync(join(folder, "data"));
  const reasons: string[] = [];
  const logger = { info: () => {}, warn: (_: string, fields = {}) => reasons.push(JSON.stringify(fields)) };
  const mirror = new Mirror({ program: join(folder, "etcd"), folder, store, logger });
  context.after(async () => {
    await mirror.stop();
    rmSync(folder, { recursive: true });
  });
  // It writes a part, and fails.
  writeFileSync(join(folder, "etcdutl"), '#!/bin/sh\nmkdir "$5" && cp "$3" "$5/db"\nexit 1', { mode: 0o700 });
  mirror.start();
  return { folder, mirror, reasons };
}

/** An etcd that has what this store has, and takes no writes. */
function standIn(context: TestContext, copy: Store, beforeRange = async () => {}): void {
  const call = async (rpc: unknown, { key = "", range_end = "", limit = 0, revision = 0 }) => {
    if (rpc === rpcs.hashKv) return { hash: atOnce(historyHash(copy, copy.revision)).hash };
    if (rpc !== rpcs.range) return {};
    await beforeRange();
    const { kvs, more } = copy.range(rangeOf(key, range_end, { limit, revision }));
    const told = kvs.map((kv) => ({
      ...{ key: kv.key, value: toByteString(kv.value), version: kv.version },
      ...{ mod_revision: kv.modRevision, create_revision: kv.createRevision },
    }));
    return { kvs: told, more };
  };
  const client = { call, status: async () => ({ revision: copy.revision }), close: () => {} };
  context.mock.method(EtcdProcess.prototype, "start", async () => client);
}

function written(keys: number, engine = new MemoryEngine(), recentSizeBytes?: number): Store {
  const store = open(engine, recentSizeBytes);
  const puts = Array.from({ length: keys }, (_, i) => op.put(`key${i}`, "v"));
  execute(store, 1, puts);
  return store;
}

function withFreeMib(context: TestContext, freeMib: () => number): void {
  const statfs = context.mock.method(fs, "statfsSync", () => ({ bavail: freeMib(), bsize: 2 ** 20 }));
  syncBuiltinESMExports();
  context.after(() => {
    statfs.mock.restore();
    syncBuiltinESMExports();
  });
}

test("the mirror does not take the room that its master needs", async (context) => {
  withFreeMib(context, () => 8);
  const store = written(1);
  for (let i = 0; i < 5; i++) execute(store, 1, [op.put("large", "v".repeat(2 ** 20))]);
  const { reasons } = started(context, () => store);
  await until(() => reasons.length > 0, "it says nothing");
  assert.match(reasons[0]!, /too little room/);
});

test("nor as it grows; and it goes on with what it has once there is room", async (context) => {
  let freeMib = 1000;
  withFreeMib(context, () => freeMib);
  const store = written(1);
  standIn(context, store);
  const { mirror, reasons } = started(context, () => store, true);
  await until(() => mirror.revision > 0, "it does not follow");
  freeMib = 100;
  await until(() => reasons.length > 1, "it goes on", 10_000);
  assert.equal(mirror.revision, 0);
  freeMib = 320;
  await until(() => mirror.revision > 0, "it does not follow again", 10_000);
  for (const reason of reasons) assert.match(reason, /too little room/);
});

test("it names the room that is enough, with what etcd takes ahead for its log, and goes on as soon as that is there", async (context) => {
  let freeMib = 300;
  const store = written(1);
  standIn(context, store);
  const stop = context.mock.method(EtcdProcess.prototype, "stop");
  const start = context.mock.method(EtcdProcess.prototype, "start");
  // As a real one: 64,000,000 bytes, which it gives back at its end.
  withFreeMib(context, () => freeMib - (start.mock.callCount() > stop.mock.callCount() ? 61 : 0));
  const { mirror, reasons } = started(context, () => store, true);
  await until(() => reasons.length > 0, "it says nothing");
  await delay(3_100);
  freeMib = Math.max(freeMib, Number(/(\d+) MiB/.exec(reasons.at(-1)!)![1]));
  await until(() => mirror.revision > 0, "it does not follow", 3_000);
  assert.equal(reasons.length, 1);
});

test("while it waits for room it has no revision, also behind a state that was replaced; and it can be stopped", async (context) => {
  let [freeMib, isWhole] = [1000, true];
  withFreeMib(context, () => freeMib);
  const store = written(1);
  standIn(context, store);
  const { mirror, reasons } = started(context, () => (isWhole ? store : undefined), true);
  await until(() => mirror.revision > 0, "it does not follow");
  isWhole = false;
  await delay(200);
  [freeMib, isWhole] = [300, true];
  await until(() => reasons.length > 0, "it says nothing");
  assert.equal(mirror.revision, 0);
  await mirror.stop();
});

test("a restore that fails leaves nothing on the master's disk", async (context) => {
  const store = written(1);
  const { folder, reasons } = started(context, () => store);
  await until(() => reasons.length > 0, "it says nothing");
  assert.ok(!existsSync(join(folder, "data.new")));
});

test("what the mirror of a master that died has left is gone before that one needs room to start", async (context) => {
  const { own, dataDir } = await prepare(context);
  const left = ["snapshot.db", "data.new"].map((name) => join(dataDir, "etcd", name));
  mkdirSync(left[1]!, { recursive: true });
  writeFileSync(left[0]!, "all that was free");
  const file = join(own, "kmmr.yaml");
  await (await Member.open(loadConfig(file), file, createLogger("error"))).stop();
  assert.deepEqual(left.filter(existsSync), []);
});

test("a state that is put in place while the copy is compared has nobody blamed", async (context) => {
  const [late, copy, other] = [written(10_000), written(10_000), written(10_001)];
  const { root } = checkpointOf(other, 1);
  let isWhole = true;
  let finishing: Generator<boolean> | undefined;
  let isRead = false;
  standIn(context, copy, async () => {
    isRead = finishing !== undefined;
    if (isRead) return;
    isWhole = false;
    const installer = new StateInstaller(late, root);
    fetchAll(installer, other);
    finishing = installer.finish(1, PROOF);
    // Up to a step at which the new state is partly opened.
    while (late.keyCount >= 10_000) assert.ok(!finishing.next().done);
  });
  const stop = context.mock.method(EtcdProcess.prototype, "stop");
  const { reasons } = started(context, () => (isWhole ? late : undefined), true);
  await until(() => stop.mock.callCount() > 0, "it goes on");
  await nextTurn();
  assert.deepEqual(reasons, []);
});

test("a change that the mirror finds missing is damage, and not left out of a copy that is made anew", async (context) => {
  const engine = new MemoryEngine();
  const store = written(1, engine, 0);
  for (let i = 0; i < 50; i++) execute(store, 1, [op.put("key0", `v${i}`)]);
  engine.delete(Table.record, recordKey(4, 0));
  engine.commit();
  standIn(context, written(1));
  const restore = context.mock.method(EtcdProcess.prototype, "restore", async () => {});
  const { reasons } = started(context, () => (store.isDamaged ? undefined : store), true);
  await until(() => store.isDamaged || restore.mock.callCount() > 0, "it is not met");
  assert.ok(store.isDamaged, `made anew without that change: ${reasons}`);
});
