import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const root = join(import.meta.dirname, "..");
const read = (file: string) => readFileSync(join(root, file), "utf8");

test("tests that are skipped without etcd run in CI after it was built", () => {
  const [, afterBuild = ""] = read(".ci/run").split("build:etcd");
  const named = [...afterBuild.matchAll(/npm test -- (.*)/g)].flatMap(([, paths]) => paths!.split(" "));
  const needing = globSync("{src,lab}/**/*.test.ts", { cwd: root }).filter((file) =>
    read(file).includes("etcdBinaries()"),
  );
  assert.ok(needing.length > 0);
  const neverRun = needing.filter((file) => !named.some((path) => file.startsWith(path)));
  assert.deepEqual(neverRun, []);
});
