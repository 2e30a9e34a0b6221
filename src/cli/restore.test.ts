/** `kmmr restore` as an operator runs it. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import { EtcdClient } from "../gateway/testing/client.ts";
import { KV, WATCH } from "../gateway/testing/fixture.ts";
import { LocalBackend } from "../gateway/testing/local-backend.ts";
import { put } from "../gateway/testing/watching.ts";
import { CONFIG_FILE, writeDeployment } from "../node/deployment.ts";
import { freePorts } from "./free-ports.ts";
import { AT_A_TERMINAL, kmmrIn } from "./testing/demo.ts";
import { becomeHealthy, fourMasters, TestMasters } from "./testing/masters.ts";

/** The files of a new cluster, and a snapshot at revision 11. */
async function prepare(context: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-restore-"));
  const running = new TestMasters();
  context.after(async () => {
    await running.stopAll();
    rmSync(folder, { recursive: true });
  });
  const masters = fourMasters(await freePorts(8));
  await writeDeployment(folder, { masters, clientTls: false });
  const backend = new LocalBackend();
  for (let i = 0; i < 10; i++) put(backend, "k", `v${i}`);
  const snapshot = new SnapshotFile(backend.store, "3.7.0");
  for (const _ of snapshot.plan());
  const bytes = Buffer.concat([...snapshot.pieces()].filter((piece) => piece !== undefined));
  writeFileSync(join(folder, "etcd.db"), Buffer.concat([bytes, createHash("sha256").update(bytes).digest()]));
  const configs = masters.map(({ name }) => join(folder, name, CONFIG_FILE));
  const restore = (words: readonly string[], environment = {}) =>
    kmmrIn(folder, ["restore", "etcd.db", ...words], environment);
  return { folder, running, configs, restore, ports: masters.map(({ clientPort }) => clientPort) };
}

test("one of --bump-revision and --mark-compacted is refused without the other", async (context) => {
  const { folder, configs, restore } = await prepare(context);
  for (const option of ["--bump-revision=1000", "--mark-compacted"]) {
    const { code, stderr } = await restore([option, "--config", configs[0]!]);
    assert.equal(code, 2, option);
    assert.match(stderr, /--bump-revision and --mark-compacted go together/);
  }
  assert.equal(existsSync(join(folder, "m1", "data")), false);
});

test("a bumped restore shows a bar on a terminal, and its masters agree and send old watches away", {
  timeout: 120_000,
}, async (context) => {
  const { running, configs, restore, ports } = await prepare(context);
  const bumped = ["--bump-revision=1000", "--mark-compacted", "--config"];
  const [shown, silent] = await Promise.all([
    restore([...bumped, configs[0]!], AT_A_TERMINAL),
    restore([...bumped, ...configs.slice(1)]),
  ]);
  assert.match(shown.stderr, /\r\[#+\.+\] \d+ %/);
  assert.equal(silent.stderr, "");
  assert.match(shown.stdout, /^Restored 1 key, .* at revision 1011 .*\nState \w{64}\n/);
  assert.equal(silent.stdout, shown.stdout);

  for (const config of configs) running.start(config);
  const endpoints = ports.map((port) => `http://127.0.0.1:${port}`);
  await becomeHealthy("m1 m2 m3 m4", endpoints);
  const clients = ports.map((port) => new EtcdClient(port));
  for (const client of clients) context.after(() => client.close());
  assert.equal((await clients[0]!.unary(`${KV}/Put`, { key: "after" })).header.revision, "1012");
  const hashes = new Set<number>();
  for (const client of clients) {
    const { header, kvs } = await client.unary(`${KV}/Range`, { key: "k" });
    assert.deepEqual([header.revision, kvs[0].value, kvs[0].mod_revision], ["1012", "v9", "11"]);
    hashes.add((await client.unary("/etcdserverpb.Maintenance/HashKV")).hash);
    // As a client that has seen all of the snapshot, and maybe more that is lost now.
    const watch = client.duplex(WATCH);
    watch.send({ create_request: { key: "k", start_revision: 12 } });
    assert.equal((await watch.next(30_000)).created, true);
    const { canceled, compact_revision } = await watch.next(30_000);
    assert.deepEqual([canceled, compact_revision], [true, "1011"]);
    watch.cancel();
  }
  assert.equal(hashes.size, 1);
});
