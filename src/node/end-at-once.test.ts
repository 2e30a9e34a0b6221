import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

/** Runs these statements, then `endAtOnce`, in a process whose LMDB is in the middle of a batch. */
function assertEndsAfter(statements: string): void {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-end-"));
  // The writer has begun with the batch and waits for its end, which never comes; process.exit would wait for the writer.
  const program = `
    import { open } from "lmdb";
    import { endAtOnce } from "./src/node/end-at-once.ts";
    ${statements}
    const root = open({ path: ${JSON.stringify(folder)}, encoding: "binary", keyEncoding: "binary" });
    root.batch(() => {
      for (let n = 0; n < 20000; n++) void root.put(Uint8Array.of(n >> 8, n), Buffer.alloc(10));
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
      console.log("the last line");
      endAtOnce();
    });`;
  // Where the system writes core files, one would be left in the checkout.
  const shell = 'ulimit -c 0 && exec "$0" --input-type=module-typescript -e "$1"';
  const ended = spawnSync("sh", ["-c", shell, process.execPath, program], {
    cwd: fileURLToPath(new URL("../..", import.meta.url)),
    encoding: "utf8",
    killSignal: "SIGKILL",
    timeout: 20_000,
  });
  rmSync(folder, { recursive: true, force: true });
  assert.deepEqual([ended.stdout, ended.signal], ["the last line\n", "SIGABRT"], ended.stderr);
}

test("a process that cannot go on ends though LMDB's writer waits for it", () => {
  assertEndsAfter("");
});

test("it ends also where a signal to itself does nothing, as for process 1 of a container", () => {
  assertEndsAfter("process.kill = () => true;");
});

test("a master keeps its memory out of core files before it reads a key", {
  skip: process.platform !== "linux",
}, () => {
  const tell = `import { readFileSync } from "node:fs";
    process.on("exit", () => console.log(readFileSync("/proc/self/coredump_filter", "utf8")));`;
  const main = fileURLToPath(new URL("../cli/main.ts", import.meta.url));
  const args = [`--import=data:text/javascript,${tell}`, main, "node", "--config", "/no/such/file"];
  assert.equal(spawnSync(process.execPath, args, { encoding: "utf8" }).stdout.trim(), "00000000");
});
