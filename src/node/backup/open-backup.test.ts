import assert from "node:assert/strict";
import { test } from "node:test";
import { openBackup } from "./open-backup.ts";

function open(head: string) {
  const bytes = Buffer.from(head.padEnd(100, "\0"));
  return openBackup({ sizeBytes: bytes.length, read: (at, size) => bytes.subarray(at, at + size) }, {});
}

test("a backup of another format is refused by its number, with what to do", () => {
  assert.throws(() => open("kmmr/backup/1\n"), {
    name: "BackupFileError",
    message: /format 1, .* reads format 2.*kmmr that wrote it.*new backup/,
  });
  assert.throws(() => open("kmmr/backup/10\n"), /format 10, .*newer kmmr/);
  assert.throws(() => open("kmmr/backup/2\n"), /cut off/);
  assert.equal(open("kmmr/backup/\x1b[2J\n"), undefined);
});
