import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import * as fc from "fast-check";
import { Prng } from "../base/prng.ts";
import { type Log, type LogOptions, openLog } from "./log.ts";

const OWNER = new Uint8Array(1);
const root = mkdtempSync(join(tmpdir(), "kmmr-log-reader-"));
after(() => rmSync(root, { recursive: true, force: true }));

function open(directory: string, options: Partial<LogOptions> = {}): Log {
  const fail = (error: unknown) => assert.fail(String(error));
  const usual = { owner: OWNER, segmentSizeBytes: 8192, onFailure: fail, onUnreadable: fail };
  return openLog(directory, { ...usual, ...options }).log;
}

/** Writes one batch with records of these sizes, and gives them. */
async function write(log: Log, sizes: readonly number[]): Promise<Uint8Array[]> {
  const prng = new Prng(log.durableSequence);
  const records = sizes.map((length) => Uint8Array.from({ length }, () => prng.u32()));
  for (const record of records) log.append(record);
  await new Promise((resolve) => log.sync(resolve));
  return records;
}

test("each record is read as it was written, wherever it begins and ends in its sectors, also after a restart", async () => {
  const size = fc.oneof(fc.nat(1600), fc.integer({ min: 436, max: 452 }), fc.integer({ min: 500, max: 516 }));
  const batches = fc.array(fc.array(size, { minLength: 1, maxLength: 4 }), { maxLength: 8 });
  const property = fc.property(batches, batches, async (first, second) => {
    const directory = mkdtempSync(join(root, "log"));
    const records: Uint8Array[] = [];
    for (const life of [first, second]) {
      const log = open(directory);
      for (const sizes of life) records.push(...(await write(log, sizes)));
      const read = records.map((_, i) => log.reader.read(i + 1));
      const beyond = log.reader.read(records.length + 1);
      await log.close();
      assert.deepEqual(read, records);
      assert.equal(beyond, undefined);
    }
  });
  await fc.assert(property, { numRuns: 30 });
});

test("what is cut is not read, though its segment is used again", async () => {
  const log = open(mkdtempSync(join(root, "log")));
  for (let sequence = 1; sequence <= 40; sequence++) {
    const [record] = await write(log, [3000]);
    assert.deepEqual(log.reader.read(sequence), record);
    log.truncateBefore(sequence - 2);
  }
  const { firstSequence } = log.reader;
  assert.ok(firstSequence > 30 && firstSequence <= 38, `${firstSequence}`);
  assert.equal(log.reader.read(firstSequence)?.length, 3000);
  assert.equal(log.reader.read(firstSequence - 1), undefined);
  await log.close();
});

test("a segment that was cut, and that a crash has left, gives the next start no record that it could not read again", async () => {
  const directory = mkdtempSync(join(root, "log"));
  let log = open(directory);
  for (let i = 0; i < 5; i++) await write(log, [3000]);
  await log.close();
  const first = join(directory, readdirSync(directory).sort()[0]!);
  cpSync(first, join(root, "left"));
  log = open(directory);
  log.truncateBefore(3);
  await log.close();
  cpSync(join(root, "left"), first);
  const opened = openLog(directory, { owner: OWNER, onFailure: assert.fail });
  const sequences = [...opened.recovery.records].map(({ sequence }) => sequence);
  await opened.log.close();
  assert.deepEqual(sequences, [3, 4, 5]);
});

test("a file that cannot be read is told of once, and the log goes on", async () => {
  const directory = mkdtempSync(join(root, "log"));
  const told: string[] = [];
  const log = open(directory, { onUnreadable: (path) => told.push(path) });
  for (let i = 0; i < 3; i++) await write(log, [3000]);
  const first = join(directory, readdirSync(directory).sort()[0]!);
  truncateSync(first, 1024);
  assert.deepEqual([log.reader.read(1), log.reader.read(2)], [undefined, undefined]);
  assert.deepEqual(told, [first]);
  assert.deepEqual(await write(log, [10]), [log.reader.read(4)]);
  await log.close();
});
