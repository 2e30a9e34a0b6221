import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { gunzipSync } from "node:zlib";
import { openLog } from "./log.ts";
import { convertLog } from "./log-conversion.ts";
import { segmentPath } from "./log-segment.ts";

const SEGMENT_BYTES = 4096;
/** Segments 2 and later of a log that commit 3db11ec has written: records 1 to 20, two in a batch, cut before the ninth. */
const WRITTEN = gunzipSync(readFileSync(join(import.meta.dirname, "testdata", "log-format-1.gz")));
const COUNT = WRITTEN.length / SEGMENT_BYTES;
/** Two of them filled two sectors to the last byte. */
const recordOf = (sequence: number) => Uint8Array.from({ length: 476 }, (_, i) => sequence * i);
const open = (folder: string) =>
  openLog(folder, { owner: Uint8Array.of(7), segmentSizeBytes: SEGMENT_BYTES, onFailure: assert.ifError });
const convert = (folder: string) => convertLog(folder, () => {});

function earlierLog(context: TestContext, bytes: Uint8Array = WRITTEN): string {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-conversion-"));
  context.after(() => rmSync(folder, { recursive: true }));
  for (let i = 0; i < COUNT; i++)
    writeFileSync(segmentPath(folder, i + 2), bytes.subarray(i * SEGMENT_BYTES, (i + 1) * SEGMENT_BYTES));
  return folder;
}

/** It has all records up to this one, and gets the next. */
async function goOn(folder: string, last: number): Promise<void> {
  const { log, recovery } = open(folder);
  const expected = Array.from({ length: last - 6 }, (_, i) => ({ sequence: i + 7, record: recordOf(i + 7) }));
  assert.deepEqual([recovery.state, ...recovery.records], ["clean", ...expected]);
  log.append(recordOf(last + 1));
  await new Promise((resolve) => log.sync(resolve));
  await log.close();
}

test("a log of format 1 is refused until it is converted, and goes on with all its records then", async (context) => {
  const folder = earlierLog(context);
  assert.throws(() => open(folder), /kmmr convert/);
  const parts: number[] = [];
  convertLog(folder, (part) => parts.push(part));
  assert.deepEqual([parts.length, parts.at(-1)], [COUNT, 1]);
  await goOn(folder, 20);
  assert.equal(convert(folder), 0);
  await goOn(folder, 21);
});

test("a conversion that was broken off anywhere is finished by the next", async (context) => {
  for (let renamed = 0; renamed < COUNT; renamed++) {
    const folder = earlierLog(context);
    // What a process leaves that is killed there.
    const killed = earlierLog(context);
    convertLog(killed, (part) => {
      if (part === (renamed > 0 ? 1 : 1 / COUNT)) cpSync(killed, folder, { recursive: true });
    });
    for (let i = 0; i < renamed; i++)
      renameSync(`${segmentPath(folder, i + 2)}.converted`, segmentPath(folder, i + 2));
    assert.throws(() => open(folder), /kmmr convert/);
    assert.equal(convert(folder), COUNT - renamed);
    await goOn(folder, 20);
  }
});

test("no damage gets a new checksum", (context) => {
  const flipped = [20, 512, 530, 900, 4095].map((at) =>
    WRITTEN.with(SEGMENT_BYTES + at, WRITTEN[SEGMENT_BYTES + at]! ^ 1),
  );
  const withoutBatch = Buffer.from(WRITTEN).fill(0, 2560, SEGMENT_BYTES);
  for (const bytes of [...flipped, withoutBatch, WRITTEN.subarray(0, -512)]) {
    const folder = earlierLog(context, bytes);
    assert.throws(() => convert(folder), /is not whole/);
    assert.ok(readFileSync(segmentPath(folder, 2)).equals(bytes.subarray(0, SEGMENT_BYTES)));
  }
});

test("a conversion that fails gives back the room that it took", (context) => {
  const folder = earlierLog(context);
  const before = readdirSync(folder);
  assert.throws(() => convertLog(folder, () => assert.fail("no space left")), /no space left/);
  assert.deepEqual(readdirSync(folder), before);
});
