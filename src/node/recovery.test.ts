import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { formatChange } from "./change-file.ts";
import { loadConfig } from "./config.ts";
import { clusterLineOf, useFirstStartMark } from "./first-start.ts";
import type { Genesis } from "./genesis.ts";
import { nextIncarnation } from "./incarnation.ts";
import { createLogger } from "./logger.ts";
import { Member } from "./member.ts";
import { genesisAfter, loadRecovery } from "./recovery.ts";
import { assertStartFails, prepare, startMember, storeSecondView } from "./test-recovery.test.ts";

test("a recovery is loaded again after a master was started in between", async (context) => {
  const { genesis, own, dataDir, load } = await prepare(context);
  /** What a master that was started has there. */
  const start = () => {
    nextIncarnation(dataDir, Date.now());
    mkdirSync(join(dataDir, "log"));
    writeFileSync(join(dataDir, "log", "1"), "");
  };
  start();
  const before = readFileSync(join(own, "genesis.json"));
  const { root } = await load();
  // Broken off before the genesis was replaced, and started by systemd.
  writeFileSync(join(own, "genesis.json"), before);
  start();
  assert.equal((await load()).root, root);
  const kept = `before-recovery-${genesis.clusterId.toString(16)}`;
  assert.deepEqual(readdirSync(dataDir).sort(), [kept, `${kept}-2`, "lock", "state"]);
});

test("a recovery is not loaded again where the data was removed after a start with it: that master would not vote", async (context) => {
  const { genesis, view, own, dataDir, load } = await prepare(context);
  const cluster = clusterLineOf(genesisAfter(genesis, view, 2 ** 31, 1n).clusterId);
  const votesAtOnce = () =>
    useFirstStartMark({ configFolder: own, dataDir, logFolder: join(dataDir, "log"), cluster });
  await load();
  assert.ok(votesAtOnce());
  rmSync(dataDir, { recursive: true });
  assert.match(String(await load().then(votesAtOnce, String)), /has been started with it already/);
});

test("nor where the old genesis came back after a start with it: all that was written since would be set aside", async (context) => {
  const { recovered, own, dataDir, load } = await prepare(context);
  const genesisFile = join(own, "genesis.json");
  const before = readFileSync(genesisFile);
  await load();
  await startMember(own);
  // From the operator's folder, which has the old one until step 4.
  writeFileSync(genesisFile, before);
  await assert.rejects(load(), /has been started with it already: copy .*genesis.json to /);
  assert.ok(readdirSync(dataDir).includes("log"));
  writeFileSync(genesisFile, readFileSync(join(recovered, "genesis.json")));
  await startMember(own);
});

for (const gone of ["nothing", "started", "data"]) {
  test(`nor after all of the old folder came back, and a start with that has failed; ${gone} is gone`, async (context) => {
    const { own, dataDir, load } = await prepare(context);
    cpSync(own, `${own}-of-operator`, { recursive: true });
    await load();
    await startMember(own);
    if (gone === "started") rmSync(join(own, gone));
    cpSync(`${own}-of-operator`, own, { recursive: true });
    assertStartFails(own);
    if (gone === "data") rmSync(dataDir, { recursive: true });
    await assert.rejects(load(), /has been started with it already: copy /);
  });
}

test("no recovery is loaded that leaves out a view which the master knows, also after its state was set aside", async (context) => {
  const prepared = await prepare(context);
  const { signed, recovered, dataDir, load } = prepared;
  const second = await storeSecondView(prepared);

  await assert.rejects(load(), /leaves out a change/);
  assert.ok(readdirSync(dataDir).includes("state"));
  writeFileSync(join(recovered, "recovery.change"), formatChange(signed, "", [second]));
  await load();
  writeFileSync(join(recovered, "recovery.change"), formatChange(signed, "", []));
  await assert.rejects(load(), /leaves out a change/);
});

test("who makes a recovery cannot slip other operators, parties or rules into its genesis", async (context) => {
  for (const alter of [
    (next: Genesis) => ({ ...next, operators: { needed: 1, publicKeys: [new Uint8Array(32)] } }),
    (next: Genesis) => ({ ...next, members: next.members.with(3, { ...next.members[3]!, party: "m1" }) }),
    (next: Genesis) => ({ ...next, rules: 1 }),
    (next: Genesis) => ({ ...next, rules: 999 }),
    (next: Genesis) => ({ ...next, quotaBytes: 2 ** 40 }),
    (next: Genesis) => ({ ...next, clusterId: 7n }),
  ])
    await assert.rejects((await prepare(context, alter)).load(), /does not follow from the cluster/);
});

test("a new cluster begins with the newest rules, and a recovered one with those of its genesis", async (context) => {
  const { genesis, view } = await prepare(context);
  assert.equal(genesis.rules, EXECUTION_RULES);
  const after = (rules: number | undefined) => genesisAfter({ ...genesis, rules }, view, 2 ** 31, 1n).rules;
  assert.deepEqual([undefined, 11, 13].map(after), [11, 11, 13]);
});

test("a store that is full is recovered", async (context) => {
  const { load } = await prepare(context, undefined, 2 ** 20);
  assert.ok((await load()).sizeBytes > 2 ** 20);
});

test("a recovery whose state cannot be made leaves the master as it was: it would begin an empty cluster", async (context) => {
  const { recovered, own, dataDir, load } = await prepare(context);
  mkdirSync(join(dataDir, "log"), { recursive: true });
  rmSync(join(own, "first-start"));
  const before = readdirSync(own);
  const progress = (step: number) => assert.ok(step === 0, "no space left");
  const configFile = join(own, "kmmr.yaml");
  await assert.rejects(loadRecovery({ folder: recovered, configFile, progress }), /no space left/);
  assert.deepEqual([readdirSync(own), readdirSync(dataDir)], [before, ["lock", "log"]]);
  assert.equal((await load()).keys, 1);
});

test("a recovered master does not begin before its volume is mounted", async (context) => {
  const { own, dataDir, load } = await prepare(context);
  await load();
  rmSync(dataDir, { recursive: true });
  const file = join(own, "kmmr.yaml");
  const started = Member.open(loadConfig(file), file, createLogger("error"));
  await assert.rejects(
    started.then((member) => member.stop()),
    /has not the state/,
  );
});

test("nor on a volume with the data of the cluster that was, and it can be loaded there as it is told", async (context) => {
  const { own, dataDir, load } = await prepare(context);
  const volume = join(own, "volume");
  await startMember(own);
  // Loaded before its volume was mounted.
  renameSync(dataDir, volume);
  await load();
  rmSync(dataDir, { recursive: true });
  renameSync(volume, dataDir);
  await assert.rejects(startMember(own), /has not the state/);
  await assert.rejects(load(), /put genesis.before-recovery.json back/);
  renameSync(join(own, "genesis.before-recovery.json"), join(own, "genesis.json"));
  await load();
  await startMember(own);
  assert.ok(readdirSync(join(dataDir, "log")).includes("fresh"), "it votes at once");
});

test("root loads and converts as the master's user, whose links and config reach nothing of root's", {
  skip: process.getuid?.() !== 0 && "only root can become another user",
}, async (context) => {
  const { recovered, own, dataDir } = await prepare(context);
  const main = join(import.meta.dirname, "../cli/main.ts");
  const kmmr = (...args: string[]) =>
    spawnSync(process.execPath, [main, ...args, "-c", join(own, "kmmr.yaml")], { encoding: "utf8" });
  const roots = join(own, "../roots");
  mkdirSync(join(roots, "log"), { recursive: true });
  chmodSync(roots, 0o770);
  chmodSync(recovered, 0o700);
  chmodSync(join(own, ".."), 0o755);
  execFileSync("chown", ["-R", "65532", own]);

  symlinkSync(roots, dataDir);
  assert.match(kmmr("convert").stderr, /user 65532 may not write there/);
  rmSync(dataDir);
  symlinkSync(join(roots, "file"), join(own, "genesis.json.new"));
  // Root's, on a disk of its own.
  mkdirSync(join(dataDir, "lost+found"), { recursive: true, mode: 0o700 });
  chownSync(dataDir, 65_532, 0);
  const { status, stderr } = kmmr("recover", "load", recovered);
  assert.equal(status, 0, stderr);
  assert.deepEqual([readdirSync(roots), statSync(roots).uid], [["log"], 0]);
  rmSync(join(dataDir, "lost+found"), { recursive: true });
  for (const name of readdirSync(own, { recursive: true, encoding: "utf8" }))
    assert.equal(statSync(join(own, name)).uid, 65_532, name);
});
