import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const PROGRAM = `
  import { readdirSync } from "node:fs";
  import { keepCompiledCode } from "${new URL("./compiled-code.ts", import.meta.url)}";
  const before = readdirSync("/proc/self/fd").length;
  keepCompiledCode();
  console.log(String(readdirSync("/proc/self/fd").length - before));`;
const ON_FULL_DISK =
  'mount -t tmpfs -o size=4k none "$0" && echo > "$0/all" && NODE_COMPILE_CACHE="$0" exec "$@"';

test("on a full disk no descriptor is left open", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-compiled-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const run = (...command: string[]) =>
    spawnSync("unshare", ["--mount", "sh", "-c", ON_FULL_DISK, folder, ...command], { encoding: "utf8" });
  if (run("true").status !== 0) return context.skip("needs the right to mount");
  const { stdout, stderr } = run(process.execPath, "--input-type=module", "--eval", PROGRAM);
  assert.equal(stdout, "0\n", stderr);
});
