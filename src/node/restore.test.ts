import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  appendFileSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { AuthChange } from "../store/auth-change.ts";
import { Store } from "../store/store.ts";
import { putOf, rangeOf } from "../store/test-kit.ts";
import { ConfigError, loadConfig } from "./config.ts";
import { NodeHasher } from "./crypto.ts";
import { writeDeployment } from "./deployment.ts";
import { useFirstStartMark, writeFirstStartMark } from "./first-start.ts";
import { createLogger } from "./logger.ts";
import { Member } from "./member.ts";
import { STATE_FOLDER } from "./member-state.ts";
import { BUILDING_FOLDER, lockMaster, makeStates, RestoreError } from "./new-state.ts";
import { LockedError, lockFolder } from "./process-lock.ts";
import { restore } from "./restore.ts";

const hasher = new NodeHasher();

/** A new cluster, and a snapshot with some keys. */
async function prepare(
  context: TestContext,
  options: {
    readonly quotaBytes?: number;
    readonly dataDir?: string;
    readonly auth?: readonly AuthChange[];
  } = {},
) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-restore-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const { quotaBytes, dataDir = "data", auth } = options;
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir },
  }));
  const genesis = await writeDeployment(folder, { masters, clientTls: auth !== undefined, quotaBytes });
  const store = new Store({ engine: new MemoryEngine(), hasher });
  store.beginBatch(1);
  for (let i = 0; i < 200; i++)
    store.execute({ type: "put", put: putOf(`key${i % 100}`, "x".repeat(10_000)) });
  for (const change of auth ?? []) store.execute({ type: "auth", change });
  store.endBatch();
  const snapshot = new SnapshotFile(store, "3.7.0");
  for (const _ of snapshot.plan());
  const bytes = Buffer.concat([...snapshot.pieces()].filter((piece) => piece !== undefined));
  const file = join(folder, "backup.db");
  writeFileSync(file, bytes);
  appendFileSync(file, createHash("sha256").update(bytes).digest());
  const configFiles = masters.map(({ name }) => join(folder, name, "kmmr.yaml"));
  const dataOf = (name: string) => join(folder, name, "data");
  return { genesis, folder, file, store, configFiles, dataOf };
}

const failsWith =
  (text: RegExp, type: new (...parameters: never[]) => Error = RestoreError) =>
  (error: unknown) => {
    assert.match((error as Error).message, text);
    return error instanceof type;
  };

test("what root restores is the master's, who runs as another user", {
  skip: process.getuid?.() !== 0 && "only root can give files away",
}, async (context) => {
  const { folder, file, configFiles, dataOf } = await prepare(context);
  chownSync(join(folder, "m1", "identity.key"), 65_532, 65_532);
  mkdirSync(dataOf("m1"), { recursive: true });
  symlinkSync(join(folder, "m2"), join(dataOf("m1"), "link"));
  await restore({ file, configFiles: configFiles.slice(0, 1) });
  assert.equal(statSync(configFiles[1]!).uid, 0, "what a link leads to");
  rmSync(join(dataOf("m1"), "link"));
  const restored = readdirSync(dataOf("m1"), { recursive: true, encoding: "utf8" });
  assert.ok(restored.length > 2);
  assert.equal(statSync(join(folder, "m1", "restored")).uid, 65_532);
  for (const name of [".", ...restored]) assert.equal(statSync(join(dataOf("m1"), name)).uid, 65_532, name);
});

test("all masters get the same state, together or each by itself", async (context) => {
  const { file, store, configFiles, dataOf } = await prepare(context);
  const parts: number[] = [];
  const steps = new Set<number>();
  const progress = (step: number, part: number) => {
    steps.add(step);
    parts.push(step + Math.min(part, 1));
  };
  const together = await restore({ file, configFiles: configFiles.slice(0, 3), progress });
  const alone = await restore({ file, configFiles: configFiles.slice(3) });
  assert.deepEqual(alone, together);
  assert.deepEqual([alone.revision, alone.keys], [201, 100]);
  assert.deepEqual([...steps], [0, 1, 2]);
  assert.deepEqual(
    parts,
    parts.toSorted((a, b) => a - b),
  );
  for (const name of ["m1", "m3", "m4"]) {
    assert.deepEqual(readdirSync(dataOf(name)).sort(), ["lock", "state"]);
    const engine = new LmdbEngine({ path: join(dataOf(name), "state") });
    const restored = new Store({ engine, hasher });
    const all = rangeOf("\0", "\0", { revision: 150 });
    assert.deepEqual(restored.range(all), store.range(all));
    await engine.close();
  }
});

test("a file that is not whole is refused, and leaves nothing behind", async (context) => {
  const { file, folder, configFiles, dataOf } = await prepare(context);
  const whole = readFileSync(file);
  const refuses = async (text: RegExp, skipHashCheck = false) => {
    await assert.rejects(
      restore({ file, configFiles: configFiles.slice(0, 1), skipHashCheck }),
      failsWith(text),
    );
    assert.deepEqual(readdirSync(dataOf("m1")), ["lock"]);
  };
  writeFileSync(file, whole.with(100_000, whole[100_000]! ^ 1));
  await refuses(/backup.db: it is damaged: its checksum does not fit/);
  writeFileSync(file, whole);
  truncateSync(file, 200_000);
  await refuses(/there is no checksum at its end: it is cut off/);
  await refuses(/missing: the file is cut off/, true);
  writeFileSync(file, "no snapshot");
  await refuses(/it is no snapshot of etcd/, true);
  rmSync(file);
  await refuses(/backup.db: no such file/);
  // As a copy of etcd's own file is.
  writeFileSync(join(folder, "db"), whole.subarray(0, -32));
  const restored = await restore({
    file: join(folder, "db"),
    configFiles: configFiles.slice(0, 1),
    skipHashCheck: true,
  });
  assert.equal(restored.keys, 100);
});

test("only a master that was never started, and has no state, gets one", async (context) => {
  const { file, folder, configFiles, dataOf } = await prepare(context);
  const [m1, m2] = configFiles as [string, string];
  await restore({ file, configFiles: [m1] });
  await assert.rejects(restore({ file, configFiles: [m1] }), failsWith(/has a state already/));
  rmSync(join(folder, "m2", "first-start"));
  await assert.rejects(restore({ file, configFiles: [m2] }), failsWith(/m2 has been started before/));
  assert.throws(() => readdirSync(dataOf("m2")), /ENOENT/);
});

test("what does not fit the cluster is refused, with what to do", async (context) => {
  const small = await prepare(context, { quotaBytes: 2 ** 20 });
  await assert.rejects(
    restore({ file: small.file, configFiles: small.configFiles }),
    failsWith(/quota-mib 3 \(2 is the least\)/),
  );
  const shared = await prepare(context, { dataDir: join(small.folder, "shared") });
  await assert.rejects(
    restore({ file: shared.file, configFiles: shared.configFiles }),
    failsWith(/is that of two masters.*on one machine each need their own dataDir/, ConfigError),
  );
});

test("a master that is started while its state is made waits for it, and does not begin without", async (context) => {
  const { configFiles } = await prepare(context);
  const [first, second] = configFiles as [string, string];
  const start = (file: string, happened: string[]) =>
    lockMaster(loadConfig(file), { info: () => happened.push("waits") }).finally(() =>
      happened.push("goes on"),
    );
  const happened: string[] = [];
  let started: ReturnType<typeof start> | undefined;
  await makeStates([first], async (path) => {
    started = start(first, happened);
    const engine = new LmdbEngine({ path });
    await engine.close();
    await new Promise((resolve) => setTimeout(resolve, 100));
    happened.push("made");
  });
  (await started!).release();
  assert.deepEqual(happened, ["waits", "made", "goes on"]);

  const failed = makeStates([second], async () => {
    started = start(second, []);
    started.catch(() => {});
    throw new Error("given up");
  });
  await assert.rejects(failed, /given up/);
  const isUnfinished = failsWith(/was never finished: make it again/, ConfigError);
  await assert.rejects(started!, isUnfinished);
  // Nor after the host was started anew: with others like it, it would be an empty cluster.
  await assert.rejects(start(second, []), isUnfinished);
  await makeStates([second], async () => {});
  (await start(second, [])).release();
});

test("a master waits on where its state is in its place, and the folder not yet let go", async (context) => {
  const { configFiles } = await prepare(context);
  const config = loadConfig(configFiles[0]!);
  const maker = await lockFolder(config.dataDir, "the maker");
  mkdirSync(join(config.dataDir, BUILDING_FOLDER));
  const now = performance.now.bind(performance);
  const started = lockMaster(config, { info: () => {} });
  renameSync(join(config.dataDir, BUILDING_FOLDER), join(config.dataDir, STATE_FOLDER));
  // One wait for the lock ends just now.
  context.mock.method(performance, "now", () => now() + 60_000);
  setTimeout(() => maker.release(), 200);
  (await started).release();
});

test("who comes second leaves what the first one makes as it is", async (context) => {
  const { file, configFiles, dataOf } = await prepare(context);
  await makeStates(configFiles.slice(0, 1), async (path) => {
    await assert.rejects(restore({ file, configFiles: configFiles.slice(0, 1) }), LockedError);
    writeFileSync(join(path, "made"), "");
  });
  assert.deepEqual(readdirSync(join(dataOf("m1"), "state")), ["made"]);
});

test("a master whose folder was copied again gets no state: it would never vote with it", async (context) => {
  const { genesis, folder, file, configFiles, dataOf } = await prepare(context);
  const [configFolder, dataDir] = [join(folder, "m1"), dataOf("m1")];
  const beginAnewAfterStartIn = (clusterId: bigint) => {
    const cluster = clusterId.toString(16).padStart(16, "0");
    useFirstStartMark({ configFolder, dataDir, logFolder: join(dataDir, "log"), cluster });
    rmSync(dataDir, { recursive: true, force: true });
    writeFirstStartMark(configFolder);
    return restore({ file, configFiles: configFiles.slice(0, 1) });
  };
  assert.equal((await beginAnewAfterStartIn(7n)).keys, 100);
  for (const clusterId of [genesis.clusterId, 7n])
    await assert.rejects(beginAnewAfterStartIn(clusterId), failsWith(/m1 has been started before/));
});

test("a second run does not tell the operator to remove the state of a master that has served", async (context) => {
  const { folder, file, configFiles } = await prepare(context);
  const run = () => restore({ file, configFiles: configFiles.slice(0, 1) });
  await run();
  rmSync(join(folder, "m1", "first-start"));
  await assert.rejects(run(), failsWith(/^(?!.*remove).*m1 has been started before/));
});

test("a master does not begin without a state that was begun only while it waited", async (context) => {
  const { configFiles } = await prepare(context);
  const config = loadConfig(configFiles[0]!);
  // kmmr recover load reads all of its file first.
  const maker = await lockFolder(config.dataDir, "the maker");
  const started = lockMaster(config, { info: () => {} });
  mkdirSync(join(config.dataDir, BUILDING_FOLDER));
  maker.release();
  await assert.rejects(started, failsWith(/was never finished/, ConfigError));
});

/** Opens a master, and stops it. Gives the revision of its state. */
async function revisionAtStart(configFile: string): Promise<unknown> {
  const logger = createLogger("error");
  let revision: unknown;
  logger.info = (message, fields) => {
    if (message === "opened") revision = fields?.revision;
  };
  const member = await Member.open(loadConfig(configFile), configFile, logger);
  await member.stop();
  return revision;
}

const lacksState = failsWith(/has not the state .* mount/, ConfigError);

test("a restored master does not begin before its volume is mounted, and uses nothing up by trying", async (context) => {
  const { folder, file, configFiles, dataOf } = await prepare(context);
  const [m1, volume] = [configFiles[0]!, join(folder, "volume")];
  await restore({ file, configFiles: [m1] });
  renameSync(dataOf("m1"), volume);
  mkdirSync(dataOf("m1"));
  await assert.rejects(revisionAtStart(m1), lacksState);
  // As when its folder is copied to the host again.
  writeFirstStartMark(join(folder, "m1"));
  await assert.rejects(revisionAtStart(m1), lacksState);
  assert.deepEqual(readdirSync(dataOf("m1")), []);
  renameSync(volume, dataOf("m1"));
  assert.equal(await revisionAtStart(m1), 201);
  assert.ok(!existsSync(join(folder, "m1", "restored")));
});

test("nor does one that may have been enabled while its state was made", async (context) => {
  const { configFiles, dataOf } = await prepare(context);
  const broken = makeStates(configFiles.slice(0, 1), (_path, _quota, promise) => {
    promise();
    return Promise.reject(new Error("the host goes down"));
  });
  await assert.rejects(broken, /goes down/);
  rmSync(dataOf("m1"), { recursive: true });
  await assert.rejects(revisionAtStart(configFiles[0]!), lacksState);
});

test("the mark of a restore holds back no master that has lost its disk, nor one of another cluster", async (context) => {
  const { folder, file, configFiles, dataOf } = await prepare(context);
  await restore({ file, configFiles: configFiles.slice(0, 2) });
  // As in a pod, which gets all files anew from its Secret.
  rmSync(join(folder, "m1", "first-start"));
  writeFileSync(join(folder, "m2", "restored"), "0000000000000007\n");
  for (const name of ["m1", "m2"]) {
    rmSync(dataOf(name), { recursive: true });
    await revisionAtStart(join(folder, name, "kmmr.yaml"));
  }
});

test("a restore that cannot write beside the config is done, and says what is not guarded", async (context) => {
  const { folder, file, configFiles } = await prepare(context);
  // Permissions would not stop root.
  mkdirSync(join(folder, "m1", "restored.new"));
  const warnings: string[] = [];
  await restore({ file, configFiles: configFiles.slice(0, 1), warn: (text) => warnings.push(text) });
  assert.match(warnings.join(), /restored: .*would begin empty/);
  assert.equal(await revisionAtStart(configFiles[0]!), 201);
});

test("root gives away nothing that a link in the place of the mark leads to", {
  skip: process.getuid?.() !== 0 && "only root can give files away",
}, async (context) => {
  const { folder, file, configFiles } = await prepare(context);
  const mark = join(folder, "m1", "restored");
  chownSync(join(folder, "m1", "identity.key"), 65_532, 65_532);
  // The master's user is quick: root asks who it is just before it gives something away.
  context.mock.method(process as { getuid(): number }, "getuid", () => {
    if (!existsSync(mark)) return 0;
    rmSync(mark);
    symlinkSync(join(folder, "m2"), mark);
    return 0;
  });
  await restore({ file, configFiles: configFiles.slice(0, 1) });
  assert.equal(statSync(join(mark, "kmmr.yaml")).uid, 0);
});

test("a folder with the name of a mark is none, and stays", async (context) => {
  const { folder, file, configFiles } = await prepare(context, { dataDir: "restored" });
  await restore({ file, configFiles: configFiles.slice(0, 1) });
  // As where the data of the master before was moved away, within its volume.
  mkdirSync(join(folder, "m1", "restored", "removed"));
  assert.equal(await revisionAtStart(configFiles[0]!), 201);
});

test("where auth is enabled, the users that the new certificates lack are named, with what adds them", async (context) => {
  const warningsOf = async (auth: readonly AuthChange[]) => {
    const { file, configFiles } = await prepare(context, { auth });
    const warnings: string[] = [];
    await restore({ file, configFiles: configFiles.slice(0, 1), warn: (text) => warnings.push(text) });
    return warnings.join("\n");
  };
  const add = (name: string): AuthChange => ({
    type: "addUser",
    name,
    hasPassword: false,
    passwordHash: new Uint8Array(0),
  });
  const root: AuthChange[] = [add("root"), { type: "grantRole", name: "root", role: "root" }];
  const all = [1, 2, 3, 4].map((i) => add(`kube-apiserver-m${i}`));
  const text = await warningsOf([...root, all[1]!, { type: "enable" }]);
  assert.match(text, /permission denied.*admin\//s);
  assert.deepEqual(
    text.match(/etcdctl.*/g),
    ["m1", "m3", "m4"].map(
      (name) =>
        `etcdctl user add kube-apiserver-${name} --no-password; etcdctl user grant-role kube-apiserver-${name} root`,
    ),
  );
  assert.equal(await warningsOf(root), "");
  assert.equal(await warningsOf([...root, ...all, { type: "enable" }]), "");
});
