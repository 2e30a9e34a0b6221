import assert from "node:assert/strict";
import { test } from "node:test";
import { BackupPace, BackupProgress, HURRY_MAX } from "./backup-pace.ts";

const MIB = 2 ** 20;
const PARTS_IN_MIB = 4;
const PART_BYTES = MIB / PARTS_IN_MIB;
/** Masters sign a state each time that so much was written. */
const SIGNED_EACH_MIB = 16;

interface Load {
  readonly stateMib: number;
  /** In a second. */
  readonly writtenMib: number;
  /** Before the writes begin. */
  readonly quietSeconds?: number;
  /** Whether as much of the oldest is compacted away as is written. */
  readonly turnsOver?: boolean;
}

/** A backup at 1 MiB a second, of a state whose parts are numbered by their age. */
function backUp({ stateMib, writtenMib, quietSeconds = 0, turnsOver = false }: Load) {
  const [pace, progress] = [new BackupPace(MIB), new BackupProgress()];
  let [nowMs, next, readMib] = [0, 0, 0];
  for (let round = 0; !progress.isHopeless; round++) {
    const replacedAtMs = 1000 * (quietSeconds + ((round + 1) * SIGNED_EACH_MIB) / writtenMib);
    const first = turnsOver ? round * SIGNED_EACH_MIB * PARTS_IN_MIB : 0;
    const end = (stateMib + round * SIGNED_EACH_MIB) * PARTS_IN_MIB;
    next = Math.max(next, first);
    progress.noteState((end - first) * PART_BYTES, (end - next) * PART_BYTES);
    pace.noteNeeded(progress.neededBytes, nowMs);
    for (; next < end && nowMs < replacedAtMs; next++) {
      nowMs += pace.waitMs(PART_BYTES, nowMs);
      progress.noteRead(PART_BYTES);
      readMib += 1 / PARTS_IN_MIB;
    }
    if (next === end) break;
    progress.noteReplaced();
  }
  return { isDone: !progress.isHopeless, seconds: nowMs / 1000, readMib };
}

test("a backup takes little longer beside many writes than beside none, and reads about twice the state at most", () => {
  for (const stateMib of [200, 2000]) {
    for (const writtenMib of [0, 0.2, 0.9, 1, 3, 4, 7, 8]) {
      for (const turnsOver of [false, true]) {
        const load = { stateMib, writtenMib, turnsOver };
        const { isDone, seconds, readMib } = backUp(load);
        const said = `${JSON.stringify(load)}: ${readMib} MiB in ${seconds} s`;
        // The pace follows the changes late, by half of the minute over which they are averaged.
        const lagMib = 30 * writtenMib + SIGNED_EACH_MIB;
        assert.ok(isDone && seconds < 1.1 * stateMib && readMib < 2 * stateMib + lagMib, said);
      }
    }
  }
});

test("beside few writes it reads its rate and what they change, no more", () => {
  const { seconds, readMib } = backUp({ stateMib: 2000, writtenMib: 0.2 });
  assert.ok(readMib / seconds < 1.21);
});

test("a backup is not given up where many writes begin late", () => {
  for (const quietSeconds of [70, 300]) {
    for (const writtenMib of [4, 6, 6.9, 8, 10]) {
      for (const turnsOver of [false, true]) {
        const load = { stateMib: 2000, writtenMib, quietSeconds, turnsOver };
        assert.ok(backUp(load).isDone, JSON.stringify(load));
      }
    }
  }
});

test("a backup is not given up where a compaction changes all of the state every five minutes", () => {
  const [stateMib, compactedEachMs, signedEachMs] = [2000, 300_000, 10_000];
  const [pace, progress] = [new BackupPace(MIB), new BackupProgress()];
  let [nowMs, leftMib, compactions] = [0, stateMib, 0];
  while (leftMib > 0 && !progress.isHopeless) {
    if (nowMs >= (compactions + 1) * compactedEachMs) [leftMib, compactions] = [stateMib, compactions + 1];
    progress.noteState(stateMib * MIB, leftMib * MIB);
    pace.noteNeeded(progress.neededBytes, nowMs);
    for (const replacedAtMs = nowMs + signedEachMs; leftMib > 0 && nowMs < replacedAtMs; leftMib--) {
      nowMs += pace.waitMs(MIB, nowMs);
      progress.noteRead(MIB);
    }
    progress.noteReplaced();
  }
  assert.equal(leftMib, 0);
});

test("no flood of writes has it read without a bound, or for long", () => {
  const { isDone, seconds, readMib } = backUp({ stateMib: 200, writtenMib: 100 });
  assert.ok(!isDone && seconds < 60 && readMib / seconds < 1.01 * HURRY_MAX);
});

test("catching up after a compaction that changed much is progress, however many rounds it takes", () => {
  const progress = new BackupProgress();
  for (const leftMib of [10, ...Array.from({ length: 500 }, (_, round) => 2000 - round)]) {
    progress.noteState(2000 * MIB, leftMib * MIB);
    progress.noteRead(MIB);
    progress.noteReplaced();
  }
  assert.equal(progress.isHopeless, false);
});

test("a master that hands out nothing is given up, also while the state gets smaller", () => {
  const progress = new BackupProgress();
  for (let round = 0; round < 100; round++) {
    progress.noteState(2000 * MIB, (2000 - round) * MIB);
    progress.noteReplaced();
  }
  assert.equal(progress.isHopeless, true);
});

test("a master that hands out a few bytes in each other round is given up", () => {
  const progress = new BackupProgress();
  for (let round = 0; round < 2002; round++) {
    progress.noteState(2000 * MIB, 2000 * MIB);
    if (round % 2 === 1) progress.noteRead(100);
    progress.noteReplaced();
  }
  assert.equal(progress.isHopeless, true);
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
  assert.deepEqual([pace.waitMs(MIB, 101_000), Math.round(pace.waitMs(MIB, 101_000))], [0, 167]);
});

test("writes that begin late are kept up with within a minute", () => {
  const pace = new BackupPace(MIB);
  pace.noteNeeded(2048 * MIB, 0);
  let nowMs = 0;
  for (let state = 0; state <= 6; state++) {
    nowMs = 900_000 + state * 10_000;
    pace.noteNeeded((2048 + 30 * state) * MIB, nowMs);
  }
  assert.deepEqual([pace.waitMs(MIB, nowMs), Math.round(pace.waitMs(MIB, nowMs))], [0, 167]);
});

test("one burst of writes does not set the pace for good", () => {
  const pace = new BackupPace(MIB);
  pace.noteNeeded(1024 * MIB, 0);
  pace.noteNeeded(1028 * MIB, 500);
  pace.waitMs(MIB, 100_000);
  assert.ok(pace.waitMs(MIB, 100_000) > 900);
});
