import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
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

test("suites that need Kubernetes run in CI only where there was time to build it", () => {
  const run = read(".ci/run");
  const suitesRun = (leftOut: string) => {
    const standIns = `
      go() { :; }; finish() { :; }; passed=0
      suite() { [ "$1" = "${leftOut}" ] || { passed=$((passed + 1)); echo "$1"; }; }
      script_suite() { suite "$@"; }; smoke() { suite "$@"; }\n`;
    const script = standIns + run.slice(run.indexOf('smoke "failover"'));
    return execFileSync("bash", ["-c", script], { encoding: "utf8" });
  };
  const [all, withoutBuild] = [suitesRun(""), suitesRun("Kubernetes")];
  for (const needing of [/kube-apiserver/, /control planes/, /a hub/]) {
    assert.match(all, needing);
    assert.doesNotMatch(withoutBuild, needing);
  }
});
