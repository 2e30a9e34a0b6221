import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { DETECTION } from "./detection.ts";
import { patchesAgainst } from "./known-attacks.ts";
import { OLD_HOLES } from "./old-holes.ts";
import { patched } from "./plant.ts";

const read = (file: string) => readFileSync(join(import.meta.dirname, "..", "..", file), "utf8");

test("each old hole can be put back, and has its test", () => {
  assert.equal(new Set(OLD_HOLES.map(({ name }) => name)).size, OLD_HOLES.length);
  for (const hole of [...OLD_HOLES, ...DETECTION]) {
    assert.ok(read(hole.file).includes(hole.test), `${hole.file} has no test "${hole.test}"`);
    for (const patch of patchesAgainst(hole)) patched(read(patch.file), hole.name, patch);
  }
});
