import assert from "node:assert/strict";
import { closeSync, constants, mkdtempSync, readFileSync, rmSync, write, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { LogWriteError, markFresh, openLog } from "./log.ts";
import { openForDirectWrites, pageAlignedBuffer } from "./log-direct.ts";
import type { WriteFunction } from "./write-thread.ts";

const root = mkdtempSync(join(tmpdir(), "kmmr-direct-"));
after(() => rmSync(root, { recursive: true, force: true }));

function flagsOf(fd: number): number {
  return Number.parseInt(/flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${fd}`, "latin1"))![1]!, 8);
}

const isDirect = (fd: number): boolean => (flagsOf(fd) & constants.O_DIRECT) !== 0;

const skip = (() => {
  if (process.platform !== "linux") return "needs Linux";
  writeFileSync(join(root, "probe"), "");
  const fd = openForDirectWrites(join(root, "probe"));
  if (fd === undefined) return "the file system of TMPDIR has no O_DIRECT";
  closeSync(fd);
  return false;
})();

const refusal = Object.assign(new Error("invalid argument"), { code: "EINVAL" });

/** Writes 40 records over several segments, and opens the log again; throws the log's failure. Gives its `isDirect`. */
async function writeAndRead(name: string, write: WriteFunction): Promise<boolean> {
  const directory = join(root, name);
  markFresh(directory);
  const failed = Promise.withResolvers<never>();
  const options = { owner: Uint8Array.of(1), onFailure: failed.reject, segmentSizeBytes: 16 * 1024 };
  const { log } = openLog(directory, { ...options, write });
  const records = Array.from({ length: 40 }, (_, i) => new Uint8Array(1 + 70 * i).fill(i));
  for (const record of records) {
    log.append(record);
    await Promise.race([new Promise((resolve) => log.sync(resolve)), failed.promise]);
  }
  await log.close();
  const again = openLog(directory, options);
  assert.deepEqual(
    [...again.recovery.records].map(({ record }) => Uint8Array.from(record)),
    records,
  );
  await again.log.close();
  return log.isDirect;
}

test("log: batches go past the page cache, durably", { skip }, async () => {
  const flags: number[] = [];
  const saysDirect = await writeAndRead("direct", (fd, ...rest) => {
    flags.push(flagsOf(fd));
    write(fd, ...rest);
  });
  assert.ok(saysDirect);
  assert.ok(flags[0]! & constants.O_DIRECT);
  assert.ok(flags.every((each) => each & constants.O_DSYNC));
});

test("log: the system takes a page of our buffer past its cache", { skip }, async () => {
  const fd = openForDirectWrites(join(root, "probe"))!;
  const error = await new Promise((resolve) => write(fd, pageAlignedBuffer(5000), 4096, 4096, 0, resolve));
  closeSync(fd);
  assert.equal(error, null);
});

test("log: a disk that refuses that is asked once, and loses nothing", { skip }, async () => {
  let refusals = 0;
  const saysDirect = await writeAndRead("large-sectors", (fd, bytes, offset, sizeBytes, position, done) => {
    assert.ok(flagsOf(fd) & constants.O_DSYNC);
    if (!isDirect(fd)) return write(fd, bytes, offset, sizeBytes, position, done);
    refusals++;
    setImmediate(done, refusal, 0);
  });
  assert.equal(refusals, 1);
  assert.equal(saysDirect, false);
});

test("log: a disk that refuses writes through the cache, too, ends it", async () => {
  const refuse: WriteFunction = (...args) => setImmediate(args[5], refusal, 0);
  await assert.rejects(writeAndRead("refusing", refuse), LogWriteError);
});
