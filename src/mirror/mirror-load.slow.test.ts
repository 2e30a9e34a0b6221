/** The etcd beside a master whose clients write much. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { etcdBinaries, etcdMissingHint } from "../cli/etcd-binaries.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { historyHash } from "../gateway/snapshot/history-hash.ts";
import type { Store } from "../store/store.ts";
import { op } from "../store/test-kit.ts";
import type { RequestOp } from "../store/types.ts";
import { AFTER_PAUSE_MS, mirrored, now, until } from "./mirrored.fixture.ts";

const { etcd } = etcdBinaries();
const skip = etcd === undefined && etcdMissingHint;

const CHECK_MS = 10 * 60_000;

test("an etcd that is always a little behind is compacted and compared all the same", {
  skip,
}, async (context) => {
  let isBusy = false;
  const { store, mirror, beside, reasons, execute, isLevel, pass } = mirrored(context, etcd!, (revision) => {
    // Of the revisions that it has, so that there is never a reason to make it anew.
    if (isBusy && revision > 5 && store.compactRevision < 0) execute(op.compact(5));
    if (isBusy) execute(op.put("busy", "1"));
  });
  execute(op.put("key", "honest"));
  mirror.start();
  await isLevel();
  isBusy = true;
  const isCompacted = () =>
    beside.call(rpcs.range, { key: "key", revision: 2 }).then(
      () => false,
      (error: unknown) => String(error).includes("has been compacted"),
    );
  await until(isCompacted, "it is never compacted");
  await beside.call(rpcs.compact, { revision: 6, physical: true });
  pass(CHECK_MS);
  await until(() => reasons.includes("somebody else has compacted it"), "it is never compared");
});

test("an etcd beside a master does not keep thousands of requests in its memory and its log", {
  skip,
}, async (context) => {
  const { folder, mirror, execute, isLevel } = mirrored(context, etcd!);
  execute(op.put("key", "1"));
  mirror.start();
  await isLevel();
  const snapshots = () =>
    readdirSync(join(folder, "data/member/snap")).filter((name) => name.endsWith(".snap"));
  const before = snapshots().length;
  for (let i = 0; i < 150; i++) execute(op.put("key", "2"));
  await isLevel();
  // Only behind a snapshot does etcd forget requests.
  await until(() => snapshots().length > before, "it keeps them all");
  const environment = readFileSync(`/proc/${readFileSync(join(folder, "pid"), "utf8")}/environ`, "latin1");
  assert.match(environment, /_SNAPSHOT_CATCHUP_ENTRIES=\d\d?\0/);
});

function hashOf(store: Store): number {
  const hashing = historyHash(store, store.revision);
  for (;;) {
    const { done, value } = hashing.next();
    if (done === true) return value.hash;
  }
}

test("a transaction that changes a key twice is copied as it is", { skip }, async (context) => {
  const { store, mirror, beside, reasons, execute, isLevel } = mirrored(context, etcd!);
  for (const key of ["a", "x", "y"]) execute(op.put(key, "0"));
  mirror.start();
  await isLevel();
  const nested = (...success: RequestOp[]) => op.txn({ success });
  for (const success of [
    [op.put("z", "1"), op.delete("z", "\0")],
    [op.delete("b", "\0"), op.put("x", "2"), op.put("z", "2")],
    [op.delete("x", "\0"), op.put("x", "3"), op.delete("x", "\0"), op.put("z", "3")],
    // Here the keys behind it stay.
    [nested(op.put("b", "4")), nested(op.delete("b"))],
  ]) {
    execute(op.txn({ success }));
    await isLevel();
    assert.deepEqual(reasons, []);
    assert.equal((await beside.call(rpcs.hashKv, {})).hash, hashOf(store));
  }
});

async function isForgeryFound(context: TestContext, compactionOf: (store: Store) => number): Promise<void> {
  const { folder, store, mirror, beside, reasons, execute, hasCompacted, pass } = mirrored(context, etcd!);
  const { mock } = context.mock.method(store, "leasesInParts");
  execute(op.put("key", "honest"));
  mirror.start();
  // Leases come after the first comparison, from whose end the time to the next is counted.
  await until(() => mock.callCount() > 0, "it is not compared");
  const revision = compactionOf(store);
  execute(op.compact(revision));
  if (revision > 0) await hasCompacted(revision);
  // Until it has the hash of that compaction in its cache, or would have copied the one at 0.
  await delay(2_500);
  await beside.status();
  // In place: etcd has the file mapped.
  const file = join(folder, "data/member/snap/db");
  writeFileSync(file, readFileSync(file, "latin1").replaceAll("honest", "forged"), {
    encoding: "latin1",
    flag: "r+",
  });
  pass(CHECK_MS);
  await until(() => reasons.length > 0, "it goes unnoticed");
  assert.deepEqual(reasons, ["it differs: key"]);
}

test("a forged value is found after a compaction at the newest revision", { skip }, (context) =>
  isForgeryFound(context, (store) => store.revision),
);

test("a forged value is found after a compaction at revision 0", { skip }, (context) =>
  isForgeryFound(context, () => 0),
);

test("a compaction of revisions that it still lacks does not have it made anew", {
  skip,
}, async (context) => {
  let isBusy = false;
  const { store, mirror, beside, reasons, execute, isLevel } = mirrored(context, etcd!, () => {
    if (!isBusy) return;
    for (const value of ["1", "2"]) execute(op.put("key", value));
    execute(op.compact(store.revision));
  });
  mirror.start();
  await isLevel();
  isBusy = true;
  const isCompacted = async () => (await beside.call(rpcs.hashKv, {})).compact_revision! > 0;
  await until(() => reasons.length > 0 || isCompacted().catch(() => false), "it is never compacted");
  assert.deepEqual(reasons, []);
});

test("a compaction while it is compared only puts that off", { skip }, async (context) => {
  const { store, mirror, reasons, execute } = mirrored(context, etcd!);
  for (let i = 0; i < 3; i++) execute(op.put("key", "1"));
  const hashedHistory = store.hashedHistory.bind(store);
  const { mock } = context.mock.method(store, "hashedHistory", (revision: number, isEmpty: boolean) => {
    if (store.compactRevision < 0) {
      execute(op.put("key", "2"));
      execute(op.compact(store.revision));
    }
    return hashedHistory(revision, isEmpty);
  });
  mirror.start();
  await until(() => mock.callCount() > 1, "it is not compared again", AFTER_PAUSE_MS);
  assert.deepEqual(reasons, []);
});

test("leases that take long do not put off its compactions", { skip }, async (context) => {
  const { store, mirror, execute, isLevel, hasCompacted, pass } = mirrored(context, etcd!);
  const leasesInParts = store.leasesInParts.bind(store);
  const { mock } = context.mock.method(store, "leasesInParts", () => {
    pass(20_000);
    return leasesInParts();
  });
  execute(op.put("key", "1"));
  mirror.start();
  await until(() => mock.callCount() > 0, "it does not look at leases");
  execute(op.put("key", "2"));
  await isLevel();
  execute(op.compact(store.revision));
  await hasCompacted(store.revision);
});

test("a client that outruns it again and again has the master spend little time on making it anew", {
  skip,
}, async (context) => {
  const { store, mirror, reasons, execute, isLevel, pass } = mirrored(context, etcd!);
  const leasesById = store.leasesById.bind(store);
  const { mock } = context.mock.method(store, "leasesById", () => {
    // As a snapshot of a large state takes.
    pass(10_000);
    return leasesById();
  });
  mirror.start();
  await isLevel();
  await delay(500);
  for (let i = 0; i < 12; i++) execute(op.put("key", new Uint8Array(2 ** 20)));
  execute(op.compact(store.revision));
  await until(() => reasons.includes("what it lacks was compacted meanwhile"), "it is not outrun");
  await delay(1_000);
  assert.equal(mock.callCount(), 1, "it is made anew at once");
  pass(CHECK_MS);
  await isLevel();
});

test("a key that etcd loses in a compaction is soon there again", { skip }, async (context) => {
  const { store, mirror, beside, reasons, execute, isLevel, hasCompacted } = mirrored(context, etcd!);
  execute(op.put("z", "1"));
  mirror.start();
  await isLevel();
  await delay(500);
  execute(op.txn({ success: [op.delete("z", "\0"), op.put("z", "2")] }));
  await isLevel();
  execute(op.compact(store.revision));
  await until(() => reasons.length > 0, "it is not made anew");
  await isLevel();
  await hasCompacted(store.revision);
  assert.equal((await beside.call(rpcs.hashKv, {})).hash, hashOf(store));
  assert.equal((await beside.call(rpcs.range, { key: "z" })).kvs?.[0]?.value, "2");
  // Time to be made anew once more.
  await delay(1_500);
  assert.equal(reasons.length, 1, String(reasons));
});

test("compactions do not pile up in an etcd that takes long for each", { skip }, async (context) => {
  // As with millions of keys: each takes five seconds. The names of etcd 3.6 and later.
  const slow = { ETCD_COMPACTION_BATCH_LIMIT: "1", ETCD_COMPACTION_SLEEP_INTERVAL: "100ms" };
  Object.assign(process.env, slow);
  context.after(() => {
    for (const name of Object.keys(slow)) delete process.env[name];
  });
  const { store, mirror, beside, reasons, execute, isLevel, hasCompacted } = mirrored(context, etcd!);
  for (let i = 0; i < 50; i++) execute(op.put(`key${i}`, "1"));
  mirror.start();
  await isLevel();
  // However slow this test is, the mirror hears of the end of the first one only when it is let.
  const looked = Promise.withResolvers<void>();
  const { call } = EtcdClient.prototype;
  context.mock.method(
    EtcdClient.prototype,
    "call",
    function (this: EtcdClient, ...all: Parameters<typeof call>) {
      const answer = call.apply(this, all);
      return (all[1] as { physical?: boolean }).physical === true
        ? answer.finally(() => looked.promise)
        : answer;
    },
  );
  const [first, startMs] = [store.revision, now()];
  execute(op.compact(first));
  try {
    await hasCompacted(first);
    execute(op.put("key", "2"));
    execute(op.compact(store.revision));
    await until(() => mirror.revision === store.revision, "the copy waits for the compaction");
    await delay(2_000);
    assert.equal((await beside.call(rpcs.hashKv, {})).compact_revision, first, "they pile up");
  } finally {
    looked.resolve();
  }
  await hasCompacted(store.revision);
  assert.ok(now() - startMs > 4_500, "the second began before etcd had done the first");
  assert.deepEqual(reasons, []);
});

test("a key that etcd loses in a compaction is there again, also where the master has removed its deletion", {
  skip,
}, async (context) => {
  const { store, mirror, beside, reasons, execute, isLevel, hasCompacted } = mirrored(context, etcd!);
  execute(op.put("z", "1"));
  mirror.start();
  await isLevel();
  await delay(500);
  execute(op.txn({ success: [op.delete("z", "\0"), op.put("z", "2")] }));
  const revision = store.revision;
  // That revision is not in the master's memory any more.
  for (let i = 0; i < 9; i++) execute(op.put("large", new Uint8Array(2 ** 20)));
  await isLevel();
  execute(op.compact(revision));
  for (const cid of [1, 2]) {
    store.captureCheckpoint(cid, new Uint8Array(0));
    while (store.work(1000));
    store.keepCheckpoint(cid, new Uint8Array(0));
    while (store.work(1000));
  }
  assert.equal(store.events(revision, revision).length, 1);
  await until(() => reasons.length > 0, "it is not made anew");
  await isLevel();
  await hasCompacted(revision);
  assert.equal((await beside.call(rpcs.hashKv, {})).hash, hashOf(store));
});

test("a stranger's write that is too large to be told has it made anew at once", {
  skip,
}, async (context) => {
  const { store, mirror, beside, reasons, execute } = mirrored(context, etcd!);
  const { mock } = context.mock.method(store, "leasesInParts");
  execute(op.put("key", "1"));
  mirror.start();
  await until(() => mock.callCount() > 0, "it is not compared");
  const value = "x".repeat(2 ** 20);
  const success = Array.from({ length: 17 }, (_, i) => ({ request_put: { key: `large${i}`, value } }));
  await beside.call(rpcs.txn, { success });
  await until(() => reasons.length > 0, "it goes unnoticed");
  assert.match(String(reasons[0]), /^somebody else has written there/);
});
