import assert from "node:assert/strict";
import fs, { mkdtempSync, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { IncarnationError, nextIncarnation, outlived } from "./incarnation.ts";

test("incarnations grow, with the clock or without it, and above one that an earlier life had", (context) => {
  const dataDir = mkdtempSync(join(tmpdir(), "kmmr-incarnation-"));
  context.after(() => rmSync(dataDir, { recursive: true }));
  assert.equal(nextIncarnation(dataDir, 1000), 1000);
  assert.equal(nextIncarnation(dataDir, 500), 1001);
  assert.equal(nextIncarnation(dataDir, 2000), 2000);
  const error = outlived(dataDir, 90_000);
  assert.ok(error instanceof IncarnationError);
  assert.match(error.message, /incarnation 90000, .* the next start goes on above it/);
  assert.equal(nextIncarnation(dataDir, 3000), 90_001);
  // A clock that was ahead by years leaves a number that the others refuse, unless they have taken it before.
  const years = 1e11;
  assert.equal(nextIncarnation(dataDir, years), years);
  assert.equal(nextIncarnation(dataDir, 5000), 5000);
  outlived(dataDir, years);
  assert.equal(nextIncarnation(dataDir, 6000), years + 1);
});

test("a start on a full disk says which one, and what to do", (context) => {
  const dataDir = mkdtempSync(join(tmpdir(), "kmmr-incarnation-"));
  context.after(() => rmSync(dataDir, { recursive: true }));
  const full = context.mock.method(fs, "writeFileSync", () => {
    throw Object.assign(new Error("full"), { code: "ENOSPC" });
  });
  syncBuiltinESMExports();
  context.after(() => {
    full.mock.restore();
    syncBuiltinESMExports();
  });
  assert.throws(() => nextIncarnation(dataDir, 1000), /kmmr-incarnation-\w+: no space left: make room/);
});
