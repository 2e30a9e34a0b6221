import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { test } from "node:test";
import { grouped } from "./test-groups.ts";

test("each test of a group runs once, and one that fails is told by its own file", (context) => {
  const root = mkdtempSync(join(tmpdir(), "kmmr-test-groups-"));
  context.after(() => rmSync(root, { recursive: true }));
  const files = Object.entries({
    "src/node/alone.mjs": 'test("alone", () => {});',
    "src/store/first.mjs": 'test("first", () => {});',
    "src/store/heap.mjs": 'import "node:v8"; test("heap", () => {});',
    "src/store/late.mjs": 'await new Promise((go) => setTimeout(go, 100)); test("late", () => { throw 1; });',
  }).map(([name, text]) => {
    const file = join(root, name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `import { test } from "node:test"; ${text}`);
    return file;
  });
  const given = grouped(files, root, join(root, "groups"));
  assert.deepEqual(
    given.map((file) => relative(root, file)),
    ["groups/store.mjs", "src/node/alone.mjs", "src/store/heap.mjs"],
  );
  const options = { cwd: root, env: {}, encoding: "utf8" } as const;
  const { status, stdout } = spawnSync(
    process.execPath,
    ["--test", "--test-reporter=spec", ...given],
    options,
  );
  assert.equal(status, 1);
  assert.match(stdout, /pass 3\n.* fail 1\n/);
  assert.match(stdout, /test at src\/store\/late\.mjs/);
});
