/** The package as `npm run package` makes it, alone with what it depends on: what a master's host gets. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { ExitCode } from "./exit-code.ts";
import { type DemoLine, startDemo } from "./testing/demo.ts";

const root = join(import.meta.dirname, "..", "..");

interface Ran {
  readonly code: number;
  readonly output: string;
}

function run(command: string, args: readonly string[], cwd: string): Promise<Ran> {
  // Under `npm run --silent` the npm of a test would be silent, too.
  const env = { ...process.env, ETCDCTL_ENDPOINTS: undefined, npm_config_loglevel: undefined };
  return new Promise((resolve) => {
    execFile(command, args, { cwd, env }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), output: stdout + stderr });
    });
  });
}

/** As `npm install` lays it out, without the registry: the packages are those that this checkout was tested with. */
function installDependencies(folder: string): void {
  const lock = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as {
    packages: Record<string, { dev?: boolean }>;
  };
  for (const [path, { dev }] of Object.entries(lock.packages)) {
    const top = /^node_modules\/(@[^/]+\/)?[^/]+$/.test(path);
    if (!top || dev === true || !existsSync(join(root, path))) continue;
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    symlinkSync(join(root, path), join(folder, path));
  }
}

/** The program of docs/library.md, for the masters of a demo. */
function libraryExample(line: DemoLine): string {
  const [, example = ""] = /^```js\n([\s\S]*?)^```/m.exec(
    readFileSync(join(root, "docs/library.md"), "utf8"),
  )!;
  const quoted = (text: string | null) => JSON.stringify(text);
  return example
    .replace(/masters: \[.*\]/, `masters: ${JSON.stringify(line.endpoints)}`)
    .replace(/"[^"]*ca\.crt"/, quoted(line.cacert))
    .replace(/"[^"]*client\.crt"/, quoted(line.cert))
    .replace(/"[^"]*client\.key"/, quoted(line.key));
}

test("the package holds all that it needs: init, node --check, status and the library run from it", async (context) => {
  const prefix = mkdtempSync(join(tmpdir(), "kmmr-package-"));
  context.after(() => rmSync(prefix, { recursive: true }));
  const packed = await run("npm", ["run", "package", "--", "--pack-destination", prefix], root);
  assert.equal(packed.code, 0, packed.output);
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  const unpacked = await run("tar", ["-xzf", `kmmr-${version}.tgz`], prefix);
  assert.equal(unpacked.code, 0, unpacked.output);
  installDependencies(prefix);

  const kmmr = (...args: string[]) =>
    run(process.execPath, [join(prefix, "package/bin/kmmr.js"), ...args], prefix);
  const masters = "cp1=10.0.0.1,cp2=10.0.0.2,cp3=10.0.0.3,cp4=10.0.0.4";
  const made = await kmmr(
    "init",
    "--masters",
    masters,
    "--out",
    "cluster",
    "--data-dir",
    join(prefix, "data"),
  );
  assert.equal(made.code, 0, made.output);
  const checked = await kmmr("node", "--check", "--config", "cluster/cp1/kmmr.yaml");
  assert.deepEqual(checked, { code: 0, output: "cluster/cp1/kmmr.yaml: no problem found\n" });
  for (const name of ["index.html", "style.css", "main.js"]) {
    assert.ok(existsSync(join(prefix, "package/dist/console/page", name)), `the page lacks ${name}`);
  }
  // Port 9 (discard): nothing listens there, which the command has to find out and say.
  const status = await kmmr("status", "--endpoints", "http://127.0.0.1:9");
  assert.equal(status.code, ExitCode.unknown, status.output);
  assert.match(status.output, /connection refused/);

  symlinkSync(join(prefix, "package"), join(prefix, "node_modules/kmmr"));
  const { child, line } = await startDemo("--ephemeral", "--no-load", "--client-tls", "on");
  context.after(() => child.stdin!.end());
  writeFileSync(join(prefix, "example.mjs"), libraryExample(line));
  const ran = await run(process.execPath, ["example.mjs"], prefix);
  assert.deepEqual(ran, { code: 0, output: "hello again\n" });

  const files = ["--cacert", line.cacert!, "--cert", line.cert!, "--key", line.key!];
  const cluster = ["--endpoints", line.endpoints.join(","), ...files];
  const bench = await kmmr("bench", "--broadcast", "--clients=2", "--seconds=1", "--output=json", ...cluster);
  assert.equal(bench.code, 0, bench.output);
  const times = JSON.parse(bench.output) as {
    failed: number;
    client: { requests: number };
    masters: { endpoint: string; requests: number }[];
  };
  assert.equal(times.failed, 0);
  assert.ok(times.client.requests > 0);
  // Each request has had two answers alike.
  const answers = times.masters.reduce((sum, { requests }) => sum + requests, 0);
  assert.ok(answers >= 2 * times.client.requests);
  const asked = times.masters.map(({ endpoint }) => endpoint);
  assert.deepEqual(asked, line.endpoints);
});

test("a plain npm pack, which would build nothing, fails and says what to use", async () => {
  const packed = await run("npm", ["pack"], root);
  assert.notEqual(packed.code, 0);
  assert.match(packed.output, /use-npm-run-package/);
});
