import assert from "node:assert/strict";
import { test } from "node:test";
import { BackupPace, HURRY_MAX } from "./backup-pace.ts";

const MIB = 2 ** 20;
const PART_BYTES = MIB / 4;
const STATE_MIB = 200;
/** Masters sign a state each time that so much was written. */
const SIGNED_EACH_BYTES = 16 * MIB;
const PATIENCE_SECONDS = 1000;

/** A backup at 1 MiB a second, beside writes of so many. */
function backUp(writtenMib: number): { seconds: number; readMib: number } {
  const pace = new BackupPace(MIB);
  let [nowMs, readBytes, neededBytes] = [0, 0, 0];
  while (nowMs < 1000 * PATIENCE_SECONDS) {
    const states = Math.floor((writtenMib * MIB * nowMs) / 1000 / SIGNED_EACH_BYTES);
    const sizeBytes = STATE_MIB * MIB + states * SIGNED_EACH_BYTES;
    if (sizeBytes > neededBytes) pace.noteNeeded(sizeBytes, nowMs);
    neededBytes = sizeBytes;
    if (readBytes >= neededBytes) break;
    nowMs += pace.waitMs(PART_BYTES, nowMs);
    readBytes += PART_BYTES;
  }
  return { seconds: nowMs / 1000, readMib: readBytes / MIB };
}

test("a backup takes little longer beside many writes than beside none", () => {
  for (const writtenMib of [0, 0.2, 0.9, 1, 3, 7]) {
    const { seconds } = backUp(writtenMib);
    assert.ok(Math.abs(seconds / STATE_MIB - 1) < 0.1, `${seconds} s beside ${writtenMib} MiB a second`);
  }
});

test("no flood of writes has it read without a bound", () => {
  const { seconds, readMib } = backUp(100);
  assert.ok(readMib / seconds < 1.01 * HURRY_MAX);
});

test("a state that has become smaller slows nothing down", () => {
  const pace = new BackupPace(MIB);
  pace.noteNeeded(100 * MIB, 0);
  pace.noteNeeded(MIB, 1000);
  assert.deepEqual([pace.waitMs(MIB, 1000), pace.waitMs(MIB, 1000)], [0, 1000]);
});

test("what is written after a compaction counts, however much that has removed", () => {
  const pace = new BackupPace(MIB);
  pace.noteNeeded(640 * MIB, 0);
  pace.noteNeeded(40 * MIB, 1000);
  pace.noteNeeded(340 * MIB, 101_000);
  assert.deepEqual([pace.waitMs(MIB, 101_000), pace.waitMs(MIB, 101_000)], [0, 250]);
});

test("writes that begin late are kept up with within a minute", () => {
  const pace = new BackupPace(MIB);
  pace.noteNeeded(2048 * MIB, 0);
  let nowMs = 0;
  for (let state = 0; state <= 6; state++) {
    nowMs = 900_000 + state * 10_000;
    pace.noteNeeded((2048 + 30 * state) * MIB, nowMs);
  }
  assert.deepEqual([pace.waitMs(MIB, nowMs), pace.waitMs(MIB, nowMs)], [0, 250]);
});

test("one burst of writes does not set the pace for good", () => {
  const pace = new BackupPace(MIB);
  pace.noteNeeded(1024 * MIB, 0);
  pace.noteNeeded(1028 * MIB, 500);
  pace.waitMs(MIB, 100_000);
  assert.ok(pace.waitMs(MIB, 100_000) > 900);
});
