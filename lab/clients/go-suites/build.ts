/** etcd's tests of its Go client, built from their module with cluster.go in place of what starts etcd. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, cpSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, join, relative } from "node:path";

const VERSION = "v3.7.5";
const SUM = "h1:XBwjkIRW1glxYMYLtk5pN8qiB4EhXLpuvLe02tmahPY=";
const FRAMEWORK = "framework/integration";
/** They fit the file that is replaced to other suites, and do not compile without it. */
const ADAPTERS = ["integration.go", "config.go"];

/** Where the copy of the module, the programs and the logs lie. */
export const cache = join(import.meta.dirname, "..", "..", "..", ".cache", "go-suites");
const copy = join(cache, VERSION);

/** A test or an example of upstream's. */
export interface GoTest {
  /** Its package below `integration`, and its function: `clientv3/lease/TestLeaseGrant`. */
  readonly path: string;
  readonly name: string;
  readonly program: string;
  /** Where it has to run. */
  readonly folder: string;
}

function go(cwd: string, ...parameters: readonly string[]): string {
  const env = { ...process.env, CGO_ENABLED: "0", GOWORK: "off", GOTOOLCHAIN: "local" };
  return execFileSync("go", parameters, { cwd, env, encoding: "utf8" }).trim();
}

/** No file in Go's cache of modules can be replaced, not by an overlay either. */
function copyModule(): void {
  mkdirSync(cache, { recursive: true });
  const { Dir, Sum } = JSON.parse(
    go(cache, "mod", "download", "-json", `go.etcd.io/etcd/tests/v3@${VERSION}`),
  );
  assert.equal(Sum, SUM);
  const unfinished = `${copy}.unfinished`;
  rmSync(unfinished, { recursive: true, force: true });
  cpSync(Dir, unfinished, { recursive: true });
  execFileSync("chmod", ["-R", "u+w", unfinished]);
  // They name the folders beside it in etcd's repository.
  for (const { Old } of JSON.parse(go(unfinished, "mod", "edit", "-json")).Replace)
    go(unfinished, "mod", "edit", `-dropreplace=${Old.Path}`);
  for (const name of ADAPTERS) rmSync(join(unfinished, FRAMEWORK, name));
  renameSync(unfinished, copy);
}

/** Builds all packages, in minutes the first time, and gives their tests. */
export function buildTests(): readonly GoTest[] {
  if (!existsSync(copy)) copyModule();
  copyFileSync(join(import.meta.dirname, "cluster.go"), join(copy, FRAMEWORK, "cluster.go"));
  const packages = "./integration/clientv3/...";
  go(copy, "test", "-mod=mod", "-trimpath", "-vet=off", "-ldflags=-s -w", "-c", "-o", `${cache}/`, packages);
  const folders = go(copy, "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}", packages);
  return folders.split("\n").flatMap((folder) => {
    const program = join(cache, `${basename(folder)}.test`);
    const listed = execFileSync(program, ["-test.list=."], { cwd: folder, encoding: "utf8", stdio: "pipe" });
    const below = relative(join(copy, "integration"), folder);
    const names = listed.match(/^(Test|Example)\w*$/gm) ?? [];
    return names.map((name) => ({ path: `${below}/${name}`, name, program, folder }));
  });
}
