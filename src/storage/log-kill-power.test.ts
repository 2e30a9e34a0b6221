/** A process is killed before a sync. The next one sees what that has left, though it is not on the disk; then the power fails. */
import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { type Log, markFresh, openLog } from "./log.ts";
import { SECTOR_SIZE_BYTES } from "./log-format.ts";
import { segmentPath } from "./log-segment.ts";

const root = fs.mkdtempSync(join(tmpdir(), "kmmr-kill-"));
after(() => fs.rmSync(root, { recursive: true, force: true }));

/** Told the inode of each file and directory before it is synced. */
let beforeSync: (inode: number) => void = () => {};
const { fsync, fsyncSync } = fs;
Object.assign(fs, {
  fsync(fd: number, done: fs.NoParamCallback) {
    beforeSync(fs.fstatSync(fd).ino);
    fsync(fd, done);
  },
  fsyncSync(fd: number) {
    beforeSync(fs.fstatSync(fd).ino);
    fsyncSync(fd);
  },
});
syncBuiltinESMExports();

const options = {
  owner: Uint8Array.of(1),
  segmentSizeBytes: 1024 * 1024,
  onFailure: (error: Error) => {
    throw error;
  },
};
const inodeOf = (path: string) => fs.statSync(path).ino;

function write(log: Log, sizeBytes: number): Promise<number> {
  log.append(new Uint8Array(sizeBytes).fill(7));
  return new Promise((resolve) => log.sync(resolve));
}

/** Starts again and writes into the second segment. Gives a copy as of then, with `undo` done where `path` was not synced. */
async function losePower(directory: string, path: string, undo: (copy: string) => void): Promise<string> {
  const [copy, inode] = [`${directory}-lost`, inodeOf(path)];
  let isSynced = false;
  beforeSync = (synced) => (isSynced ||= synced === inode);
  const { log } = openLog(directory, options);
  assert.equal(await write(log, 600_000), 2);
  fs.cpSync(directory, copy, { recursive: true });
  if (!isSynced) undo(copy);
  await log.close();
  return copy;
}

async function assertWhole(directory: string): Promise<void> {
  const { log, recovery } = openLog(directory, options);
  await log.close();
  assert.deepEqual([recovery.state, recovery.nextSequence], ["clean", 3]);
}

test("a spare segment whose name was not synced before a kill does not take durable records with it", async () => {
  const [directory, killed] = [join(root, "name"), join(root, "name-killed")];
  markFresh(directory);
  const { log } = openLog(directory, options);
  await write(log, 600_000);
  await new Promise<void>((resolve, reject) => {
    // The log's own timers keep no process alive.
    const timer = setTimeout(() => reject(new Error("no spare segment was made")), 60_000);
    beforeSync = (inode) => {
      if (inode !== inodeOf(directory) || !fs.existsSync(segmentPath(directory, 2))) return;
      fs.cpSync(directory, killed, { recursive: true });
      clearTimeout(timer);
      resolve();
    };
  });
  await log.close();
  const unname = (copy: string) => fs.renameSync(segmentPath(copy, 2), `${segmentPath(copy, 2)}.preparing`);
  await assertWhole(await losePower(killed, killed, unname));
});

test("a torn write whose zeros were not synced before a kill does not come back as damage", async () => {
  const directory = join(root, "tail");
  const first = segmentPath(directory, 1);
  beforeSync = () => {};
  markFresh(directory);
  const { log } = openLog(directory, options);
  await write(log, 600_000);
  const end = SECTOR_SIZE_BYTES + log.stats().writtenBytes;
  await write(log, 100_000);
  await log.close();
  const torn = fs.readFileSync(first).fill(0, end + 50 * 1024);
  fs.writeFileSync(first, torn);
  beforeSync = (inode) => {
    if (inode === inodeOf(first)) throw new Error("killed");
  };
  assert.throws(() => openLog(directory, options), /killed/);
  await assertWhole(
    await losePower(directory, first, (copy) => fs.writeFileSync(segmentPath(copy, 1), torn)),
  );
});
