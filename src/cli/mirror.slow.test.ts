/** A real etcd beside each master, where there is one: it has what the masters have, and nobody changes it for long. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { Mirror } from "../mirror/mirror.ts";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { op, putOf } from "../store/test-kit.ts";
import { etcdBinaries, etcdMissingHint } from "./etcd-binaries.ts";
import { shellWord } from "./shell-word.ts";
import { kmmr, kmmrIn, startDemo, tlsOf } from "./testing/demo.ts";

const { etcd, etcdctl } = etcdBinaries();
const skip = etcd === undefined && etcdMissingHint;
const EVERY_KEY = { key: "\0", range_end: "\0" };

/** Until both hold the same history. Gives the revision. */
async function becomeSame(master: EtcdClient, beside: EtcdClient): Promise<number> {
  for (;;) {
    const { revision } = await master.status();
    const [own, other] = await Promise.all(
      [master, beside].map((client) => client.call(rpcs.hashKv, { revision }).catch(() => undefined)),
    );
    const isSame = own?.hash === other?.hash && own?.compact_revision === other?.compact_revision;
    if (own !== undefined && isSame) return revision;
    await delay(50);
  }
}

test("an etcd that only its master reaches, that catches up, and that comes back where a loss of power has damaged it", {
  skip,
}, async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const newStore = () => new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  let store = newStore();
  const put = (key: string) => {
    store.beginBatch(1);
    store.execute({ type: "put", put: putOf(key, "value") });
    store.endBatch();
  };
  put("one");
  put("two");
  const warnings: string[] = [];
  const following = async (revision = 3) => {
    const mirror = new Mirror({
      ...{ program: etcd!, folder, store: () => store },
      logger: { info: () => {}, warn: (message) => warnings.push(message) },
    });
    mirror.start();
    while (mirror.revision < revision) await delay(20);
    return mirror;
  };
  const mirror = await following();
  const pid = readFileSync(join(folder, "pid"), "utf8");
  const own = readdirSync(`/proc/${pid}/fd`).map((name) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${name}`);
    } catch {
      return "closed";
    }
  });
  const ports = ["tcp", "tcp6"].flatMap((kind) =>
    readFileSync(`/proc/${pid}/net/${kind}`, "utf8").split("\n"),
  );
  const inodes = ports.map((line) => line.trim().split(/\s+/)[9]);
  assert.deepEqual(
    own.filter((link) => inodes.some((inode) => link === `socket:[${inode}]`)),
    [],
    "other users of this machine can connect to it",
  );
  await mirror.stop();
  assert.deepEqual(warnings, []);
  // Its master crashed, and executes again what it had not yet on its disk.
  store = newStore();
  put("one");
  const ahead = await following();
  await delay(200);
  put("two");
  await delay(1000);
  await ahead.stop();
  assert.deepEqual(warnings, []);

  // It catches up after an outage, with a revision beyond etcd's usual 128 operations and 1.5 MiB.
  const long = (index: number) => `long${index}`.padEnd(10_000, "-");
  for (let index = 0; index < 200; index++) put(long(index));
  store.beginBatch(1);
  store.execute(op.delete("long", "lonh"));
  store.endBatch();
  assert.equal(store.keyCount, 2);
  await (await following(store.revision)).stop();
  assert.deepEqual(warnings, []);

  truncateSync(join(folder, "data/member/snap/db"), 5000);
  const again = await following();
  await again.stop();
  assert.ok(warnings.length > 0);
});

test("a key that is changed in that etcd is named and mended: in its file, or while the masters write nothing; so is a compaction", {
  skip,
}, async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  store.beginBatch(1);
  // More than are compared at once.
  for (let i = 10; i < 600; i++) store.execute({ type: "put", put: putOf(`key${i}`, `honest${i}`) });
  store.endBatch();
  const reasons: unknown[] = [];
  // It turns to leases once it has compared all. What is changed during that is found, too, but under another name.
  const { mock } = context.mock.method(store, "leasesInParts");
  const warn = (_: string, fields?: { why?: unknown }) => {
    reasons.push(fields?.why);
    mock.resetCalls();
  };
  const newMirror = () =>
    new Mirror({
      ...{ program: etcd!, folder, store: () => store },
      logger: { info: () => {}, warn },
    });
  const [first, second, third] = [newMirror(), newMirror(), newMirror()];
  const beside = new EtcdClient(`unix://${join(folder, "client.sock")}`, {}, 20_000);
  context.after(async () => {
    beside.close();
    await Promise.all([first.stop(), second.stop(), third.stop()]);
    rmSync(folder, { recursive: true });
  });
  const follows = async (after?: string) => {
    for (let look = 0; mock.callCount() === 0 || (after !== undefined && !reasons.includes(after)); look++) {
      assert.ok(look < 1200, `not "${after}", but: ${reasons}`);
      await delay(50);
    }
    assert.equal((await beside.call(rpcs.range, { key: "key55" })).kvs?.[0]?.value, "honest55");
  };
  first.start();
  await follows();
  await beside.call(rpcs.put, { key: "key55", value: "forged" });
  await follows("somebody else has written there: key55");
  await beside.call(rpcs.deleteRange, { key: "key55" });
  reasons.length = 0;
  await follows("somebody else has written there: key55");
  await first.stop();

  const file = join(folder, "data/member/snap/db");
  // With the polynomial of CRC-32C added, so that etcd's hash stays.
  const forged = Buffer.from("honest55").map((byte, at) => byte ^ ([0xf1, 0x76, 0xec, 0x05, 0x01][at] ?? 0));
  const text = readFileSync(file, "latin1").replaceAll(
    /honest55(?!\d)/g,
    Buffer.from(forged).toString("latin1"),
  );
  writeFileSync(file, text, "latin1");
  second.start();
  await follows("it differs: key55");

  await beside.call(rpcs.compact, { revision: 20, physical: true });
  await second.stop();
  third.start();
  await follows("somebody else has compacted it");
});

test("an etcd beside a master has the same revisions, leases and compactions, and is mended when somebody writes there", {
  skip,
}, async () => {
  const { child, line } = await startDemo("--ephemeral", "--no-load", "--set", `storage.etcd=${etcd}`);
  const clients: EtcdClient[] = [];
  const connect = (...parameters: ConstructorParameters<typeof EtcdClient>) => {
    const client = new EtcdClient(...parameters);
    clients.push(client);
    return client;
  };
  try {
    const master = connect(line.endpoints[0]!, tlsOf(line), 20_000);
    const beside = connect(`unix://${join(line.masters[0]!.dataDir, "etcd/client.sock")}`, {}, 20_000);
    const { ID = 0n } = await master.call(rpcs.leaseGrant, { TTL: 600 });
    for (let i = 0; i < 50; i++) await master.call(rpcs.put, { key: `key${i % 7}`, value: `v${i}\u00ff` });
    await master.call(rpcs.put, { key: "leased", value: "1", lease: ID });
    await master.call(rpcs.txn, {
      success: [
        { request_delete_range: { key: "key1", range_end: "key3" } },
        { request_put: { key: "key5", value: "both" } },
      ],
    });
    const revision = await becomeSame(master, beside);
    const answers = await Promise.all([master, beside].map((client) => client.call(rpcs.range, EVERY_KEY)));
    assert.deepEqual(answers[1]!.kvs, answers[0]!.kvs);
    const saved = join(line.masters[0]!.dataDir, "../saved.db");
    execFileSync(etcdctl!, ["--endpoints", beside.endpoint, "snapshot", "save", saved], { stdio: "ignore" });
    const told = execFileSync(join(dirname(etcd!), "etcdutl"), ["snapshot", "status", saved, "-w", "json"]);
    assert.equal(JSON.parse(told.toString()).revision, revision);
    assert.match(await master.metrics(), /^kmmr_etcd_copy_behind_revisions 0$/m);
    const left = await beside.call(rpcs.leaseTimeToLive, { ID, keys: true });
    assert.deepEqual(left.keys, ["leased"]);
    assert.ok(left.TTL! > 1e9, "it ends no lease by itself");

    await master.call(rpcs.leaseRevoke, { ID });
    await master.call(rpcs.compact, { revision });
    await becomeSame(master, beside);

    await beside.call(rpcs.put, { key: "key5", value: "forged" });
    await master.call(rpcs.put, { key: "next", value: "1" });
    await becomeSame(master, beside);
    const { kvs = [] } = await beside.call(rpcs.range, { key: "key5" });
    assert.equal(kvs[0]?.value, "both");
    const log = readFileSync(join(line.masters[0]!.dataDir, "../kmmr.log"), "utf8");
    assert.match(log, /somebody else has written there: key5.*made anew/);

    process.kill(line.masters[0]!.pid, "SIGKILL");
    await assert.rejects(async () => {
      for (let look = 0; look < 200; look++) await beside.status().then(() => delay(50));
    }, "its etcd outlives a master that is killed");
    const demo = join(line.masters[0]!.dataDir, "../..");
    const [killed, started] = [
      await kmmr("demo", "kill", "m1", "--data-dir", demo),
      await kmmr("demo", "start", "m1", "--data-dir", demo),
    ];
    assert.equal(started.code, 0, killed.stderr + started.stderr);
    await master.call(rpcs.put, { key: "again", value: "1" });
    await becomeSame(master, beside);
  } finally {
    for (const client of clients) client.close();
    child.stdin!.end();
    if (child.exitCode === null) await once(child, "exit");
  }
});

test("after kmmr leave an etcd goes on at the master's address, with its revisions and the granted time of leases", {
  skip,
}, async (context) => {
  // An etcdutl, which runs after the snapshot, that can be made to wait until something is written.
  const programs = mkdtempSync(join(tmpdir(), "kmmr-programs-"));
  const [program, gate] = [join(programs, "etcd"), join(programs, "gate")];
  symlinkSync(etcd!, program);
  const script = `#!/bin/sh
    [ -z "$WAIT_AT" ] || { : >"$WAIT_AT"; while [ -e "$WAIT_AT" ]; do sleep 0.05; done; }
    exec ${shellWord(join(dirname(etcd!), "etcdutl"))} "$@"`;
  writeFileSync(join(programs, "etcdutl"), script, { mode: 0o700 });
  const { child, line } = await startDemo("--ephemeral", "--no-load", "--set", `storage.etcd=${program}`);
  const folder = mkdtempSync(join(tmpdir(), "kmmr-leave-"));
  const client = new EtcdClient(line.endpoints[0]!, tlsOf(line), 20_000);
  context.after(async () => {
    client.close();
    child.stdin!.end();
    if (child.exitCode === null) await once(child, "exit");
    for (const each of [programs, folder]) rmSync(each, { recursive: true });
  });
  const own = join(line.masters[0]!.dataDir, "..");
  const demo = ["--data-dir", join(own, "..")];
  const flags = ["--config", join(own, "kmmr.yaml"), ...demo, "--timeout", "20000", "--output", "json"];
  const leave = (into = "etcd", environment = {}) =>
    kmmrIn(process.cwd(), ["leave", join(folder, into), ...flags], environment);
  const { ID = 0n } = await client.call(rpcs.leaseGrant, { TTL: 600 });
  let isOver = false;
  const early = leave("etcd", { WAIT_AT: gate }).finally(() => {
    isOver = true;
  });
  while (!isOver && !existsSync(gate)) await delay(20);
  await client.call(rpcs.put, { key: "leased", value: "1", lease: ID });
  rmSync(gate, { force: true });
  assert.match((await early).stderr, /written meanwhile, and would be lost/);
  assert.deepEqual(readdirSync(folder), []);

  const before = await client.call(rpcs.range, EVERY_KEY);
  const left = await leave();
  assert.equal(left.code, 0, left.stderr);
  await kmmr("demo", "kill", "m1", ...demo);
  assert.match((await leave("of-another")).stderr, /only m1 is believed/);
  const successor = spawn("sh", ["-c", (JSON.parse(left.stdout) as { start: string }).start], {
    stdio: "ignore",
  });
  const ended = once(successor, "exit");
  try {
    while (successor.exitCode === null && !(await client.healthy())) await delay(50);
    assert.deepEqual((await client.call(rpcs.range, EVERY_KEY)).kvs, before.kvs);
    assert.equal((await client.call(rpcs.leaseTimeToLive, { ID })).grantedTTL, 600);
    const { header } = await client.call(rpcs.put, { key: "next", value: "1" });
    assert.equal(header?.revision, before.header!.revision! + 1);
    assert.notEqual(header?.cluster_id, before.header!.cluster_id, "it is etcd that answers");
  } finally {
    successor.kill("SIGKILL");
    await ended;
  }
});
