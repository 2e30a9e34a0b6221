import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { claimDataFormat } from "./data-format.ts";

test("a data directory says its format, and that of a later version is left alone", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-format-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "format");
  claimDataFormat(folder);
  assert.equal(readFileSync(file, "utf8"), "kmmr-data/1\n");
  writeFileSync(file, "kmmr-data/2\n");
  assert.throws(() => claimDataFormat(folder), /says "kmmr-data\/2".*start the version that ran here/);
  assert.equal(readFileSync(file, "utf8"), "kmmr-data/2\n");
});
