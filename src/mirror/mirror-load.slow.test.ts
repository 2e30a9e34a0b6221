/** The etcd beside a master whose clients write much. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { etcdBinaries, etcdMissingHint } from "../cli/etcd-binaries.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { Mirror } from "./mirror.ts";

const { etcd } = etcdBinaries();
const skip = etcd === undefined && etcdMissingHint;

async function until(isSo: () => boolean | Promise<boolean>, what: string): Promise<void> {
  const deadlineMs = performance.now() + 40_000;
  while (!(await isSo())) {
    assert.ok(performance.now() < deadlineMs, what);
    await delay(20);
  }
}

/** `meanwhile` is called whenever the mirror looks at the state. */
function mirrored(context: TestContext, meanwhile = (_revision: number) => {}) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  const reasons: unknown[] = [];
  const mirror: Mirror = new Mirror({
    ...{ program: etcd!, folder },
    store: () => {
      meanwhile(mirror.revision);
      return store;
    },
    logger: { info: () => {}, warn: (_, fields) => reasons.push(fields?.why) },
  });
  const beside = new EtcdClient(`unix://${join(folder, "client.sock")}`, {}, 20_000);
  context.after(async () => {
    beside.close();
    await mirror.stop();
    rmSync(folder, { recursive: true });
  });
  const execute = (operation: Operation) => {
    store.beginBatch(1);
    assert.notEqual(store.execute(operation).type, "error");
    store.endBatch();
  };
  const isLevel = () => until(() => mirror.revision === store.revision, "it does not follow");
  return { folder, store, mirror, beside, reasons, execute, isLevel };
}

test("an etcd that is always a little behind is compacted and compared all the same", {
  skip,
}, async (context) => {
  let isBusy = false;
  const { store, mirror, beside, reasons, execute, isLevel } = mirrored(context, (revision) => {
    // Of the revisions that it has, so that there is never a reason to make it anew.
    if (isBusy && revision > 5 && store.compactRevision < 0) execute(op.compact(5));
    if (isBusy) execute(op.put("busy", "1"));
  });
  const now = performance.now.bind(performance);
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
  context.mock.method(performance, "now", () => now() + 11 * 60_000);
  await until(() => reasons.includes("somebody else has compacted it"), "it is never compared");
});

test("an etcd beside a master does not keep thousands of requests in its memory and its log", {
  skip,
}, async (context) => {
  const { folder, mirror, execute, isLevel } = mirrored(context);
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
