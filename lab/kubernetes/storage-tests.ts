/**
 * `npm run storage-tests`: kube-apiserver's own tests of its storage and its watch cache, unmodified but for the file that starts
 * the store: each test gets a KmMR cluster of four masters. Needs Go; takes some minutes to build the first time. Exits with
 * 1 when a test fails.
 */
import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  closeSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { Command } from "commander";
import { kubernetesModule } from "../../scripts/build-kubernetes.ts";

const root = join(import.meta.dirname, "..", "..");
const cache = join(root, ".cache", "storage-tests");
const MODULE = "k8s.io/apiserver";
const PACKAGES = ["etcd3", "cacher"] as const;
const START_FILE = "pkg/storage/etcd3/testserver/test_server.go";

/** The module cache is not to be written to, and no file in it can be replaced: its copy can. */
const environment = {
  ...process.env,
  CGO_ENABLED: "0",
  GOWORK: "off",
  GOTOOLCHAIN: "local",
  GOFLAGS: `${process.env.GOFLAGS ?? ""} -mod=mod`.trim(),
};

function go(...parameters: readonly string[]): string {
  return execFileSync("go", parameters, { cwd: cache, env: environment, encoding: "utf8" }).trim();
}

/** Makes a module whose kube-apiserver is a copy with our file in it; gives the folder of that copy. */
function prepare(): string {
  mkdirSync(cache, { recursive: true });
  for (const name of ["go.mod", "go.sum"]) copyFileSync(join(kubernetesModule(), name), join(cache, name));
  go("mod", "download", MODULE);
  const source = go("list", "-m", "-f", "{{.Dir}}", MODULE);
  // Its name has the version.
  const copy = join(cache, basename(source).replace("@", "-"));
  if (!existsSync(copy)) {
    const unfinished = `${copy}.unfinished`;
    rmSync(unfinished, { recursive: true, force: true });
    cpSync(source, unfinished, { recursive: true });
    renameSync(unfinished, copy);
  }
  const start = join(copy, START_FILE);
  chmodSync(start, 0o644);
  copyFileSync(fileURLToPath(new URL("./testserver/test_server.go", import.meta.url)), start);
  go("mod", "edit", "-replace", `${MODULE}=${copy}`);
  return copy;
}

/** Builds and runs the tests of a package; returns whether all passed. */
function runTests(module: string, name: string, only: string): boolean {
  const program = join(cache, `${name}.test`);
  // With the paths cut off, as Kubernetes is built, so that most of it is there already.
  process.stdout.write(`${MODULE}/pkg/storage/${name}: building (minutes the first time) ...\n`);
  go("test", "-trimpath", "-vet=off", "-c", "-o", program, `${MODULE}/pkg/storage/${name}`);
  const main = join(root, "src", "cli", "main.ts");
  const env = { ...process.env, KMMR_NODE: process.execPath, KMMR_MAIN: main };
  const parameters = ["-test.v", "-test.timeout=60m", `-test.run=${only}`];
  const options = { cwd: join(module, "pkg", "storage", name), env };
  const logFile = join(cache, `${name}.log`);
  process.stdout.write(`running, each test with a cluster of its own; see ${logFile}\n`);
  const log = openSync(logFile, "w");
  const { status } = spawnSync(program, parameters, { ...options, stdio: ["ignore", log, log] });
  closeSync(log);
  const stdout = readFileSync(logFile, "utf8");
  const outcomes = stdout.match(/^--- (PASS|FAIL|SKIP): .*$/gm) ?? [];
  const failed = outcomes.filter((line) => line.startsWith("--- FAIL"));
  // Also the parts of tests: one whose parts were all skipped is said to pass.
  const skipped = stdout.match(/--- SKIP: .*$/gm) ?? [];
  process.stdout.write(
    `${outcomes.length} tests, ${failed.length} failed; ${skipped.length} tests or parts skipped\n`,
  );
  for (const line of skipped) process.stdout.write(`${line}\n`);
  if (status !== 0) process.stdout.write(`${failed.join("\n") || stdout.slice(-10_000)}\n`);
  return status === 0 && outcomes.some((line) => line.startsWith("--- PASS"));
}

const command = new Command("storage-tests")
  .description("kube-apiserver's own tests of its storage on KmMR. Needs Go.")
  .argument("[packages...]", `of ${PACKAGES.join(" and ")}, these`, PACKAGES)
  .option("--run <pattern>", "only tests whose names match", ".")
  .action((packages: readonly string[], { run }: { readonly run: string }) => {
    const module = prepare();
    const results = packages.map((name) => runTests(module, name, run));
    process.exit(results.every((isRight) => isRight) ? 0 : 1);
  });

command.parse();
