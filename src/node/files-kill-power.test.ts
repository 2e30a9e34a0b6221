/** Kills and losses of power between the files of a master. What was not synced is undone by hand. */
import assert from "node:assert/strict";
import fs, { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, type TestContext, test } from "node:test";
import { openLog } from "../storage/log.ts";
import { useFirstStartMark, writeFirstStartMark } from "./first-start.ts";
import { makeFolder, replaceFile } from "./folder.ts";
import { nextIncarnation } from "./incarnation.ts";
import { createLogger } from "./logger.ts";
import { markSuspect, openState } from "./member-state.ts";
import { prepare, startMember } from "./test-recovery.test.ts";

/** Told the inode of each file and directory before it is synced, and each file that is opened to be written. */
let beforeSync: (inode: number) => void = () => {};
let afterOpen: (path: string) => void = () => {};
const real = { ...fs };
Object.assign(fs, {
  fsyncSync(fd: number) {
    beforeSync(fs.fstatSync(fd).ino);
    real.fsyncSync(fd);
  },
  writeFileSync(path: string, text: string, options?: { flag?: string; mode?: number; flush?: boolean }) {
    const fd = fs.openSync(path, options?.flag ?? "w", options?.mode);
    try {
      afterOpen(path);
      real.writeFileSync(fd, text, options);
    } finally {
      fs.closeSync(fd);
    }
  },
});
syncBuiltinESMExports();

const inodeOf = (path: string) => fs.statSync(path).ino;

function unhook(): void {
  [beforeSync, afterOpen] = [() => {}, () => {}];
}
// The next test's files may get the same inodes.
afterEach(unhook);

function kill(): never {
  unhook();
  throw new Error("killed");
}

/** A new master; `start` does what a member does, promises something, and gives what the log has said of itself. */
function newMaster(context: TestContext) {
  const configFolder = mkdtempSync(join(tmpdir(), "kmmr-files-"));
  context.after(() => rmSync(configFolder, { recursive: true }));
  const dataDir = join(configFolder, "data");
  const logFolder = join(dataDir, "log");
  writeFirstStartMark(configFolder);
  const start = async () => {
    makeFolder(dataDir);
    useFirstStartMark({ configFolder, dataDir, logFolder, cluster: "a1" });
    nextIncarnation(dataDir, 0);
    const options = { owner: new Uint8Array(1), onFailure: assert.ifError, segmentSizeBytes: 4096 };
    const { log, recovery } = openLog(logFolder, options);
    log.append(Uint8Array.of(1));
    await new Promise((resolve) => log.sync(resolve));
    await log.close();
    return recovery.state;
  };
  return { configFolder, dataDir, start };
}

test("a master that lost its data is not made new by a kill while it removes a mark that came back", async (context) => {
  const { configFolder, dataDir, start } = newMaster(context);
  assert.equal(await start(), "fresh");
  rmSync(dataDir, { recursive: true });
  writeFirstStartMark(configFolder);
  afterOpen = (path) => path.includes("started") && kill();
  await start().catch(() => {});
  afterOpen = () => {};
  assert.notEqual(await start(), "fresh");
});

test("nor is one whose first two starts were killed before a sync, and whose third lost its power", async (context) => {
  const { configFolder, dataDir, start } = newMaster(context);
  const inode = inodeOf(configFolder);
  beforeSync = (synced) => synced === inode && kill();
  await assert.rejects(start(), /killed/);
  beforeSync = (synced) => synced === inode && kill();
  await assert.rejects(start(), /killed/);
  let isSynced = false;
  beforeSync = (synced) => (isSynced ||= synced === inode);
  assert.equal(await start(), "fresh");
  if (!isSynced) {
    for (const name of ["data", "started"]) rmSync(join(configFolder, name), { recursive: true });
    writeFirstStartMark(configFolder);
  }
  assert.equal(await start(), "clean");
  assert.ok(fs.existsSync(dataDir));
});

test("a file that was replaced, such as a key under a new passphrase, is the new one after a loss of power", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-replace-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "ca.key");
  let onDisk = "old";
  writeFileSync(file, onDisk);
  beforeSync = (synced) => {
    if (synced === inodeOf(folder)) onDisk = readFileSync(file, "utf8");
  };
  replaceFile(file, "new");
  assert.equal(onDisk, "new");
});

test("a recovery that was loaded outlasts a loss of power, also where the genesis has a folder of its own", async (context) => {
  const { own, load } = await prepare(context);
  const [file, genesisFile] = [join(own, "kmmr.yaml"), join(own, "cluster/genesis.json")];
  mkdirSync(join(own, "cluster"));
  fs.renameSync(join(own, "genesis.json"), genesisFile);
  writeFileSync(file, readFileSync(file, "utf8").replace(": genesis.json", ": cluster/genesis.json"));
  await startMember(own);
  const [before, inode] = [readFileSync(genesisFile, "utf8"), inodeOf(join(own, "cluster"))];
  let onDisk = before;
  beforeSync = (synced) => {
    if (synced === inode) onDisk = readFileSync(genesisFile, "utf8");
  };
  await load();
  await startMember(own);
  writeFileSync(genesisFile, onDisk);
  await startMember(own);
});

test("a recovery can be loaded again where the power failed just as the genesis was replaced", async (context) => {
  const { own, load } = await prepare(context);
  const [kept, genesisFile] = [join(own, "genesis.before-recovery.json"), join(own, "genesis.json")];
  const [before, inode] = [readFileSync(genesisFile, "utf8"), inodeOf(own)];
  let isKept = false;
  beforeSync = (synced) => {
    if (readFileSync(genesisFile, "utf8") !== before) kill();
    isKept ||= synced === inode && fs.existsSync(kept);
  };
  await assert.rejects(load(), /killed/);
  // Of two renames without a sync between, the second has reached the disk.
  if (!isKept) rmSync(kept);
  await load();
  await startMember(own);
});

test("what a load that was killed has left does not stop a master that sets its state aside later", async (context) => {
  const { own, dataDir } = await prepare(context);
  await startMember(own);
  mkdirSync(join(dataDir, "state-restoring"));
  await startMember(own);
  assert.ok(!fs.existsSync(join(dataDir, "state-restoring")));
  markSuspect(dataDir);
  beforeSync = () => fs.existsSync(join(dataDir, "state")) || kill();
  const options = { dataDir, onError: assert.ifError, logger: createLogger("error") };
  await assert.rejects(openState(options, String), /killed/);
  await startMember(own);
});
