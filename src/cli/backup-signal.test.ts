import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { cluster, folder, master, withState } from "./testing/lying-masters.ts";

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  test(`a single backup that is ended by ${signal} leaves no part, with its Secrets`, async (context) => {
    const into = mkdtempSync(join(folder, "out"));
    let written: string[] = [];
    const signedState = () => {
      written = readdirSync(into);
      child.kill(signal);
      return new PassThrough();
    };
    const url = await master(context, { ...withState(), signedState });
    const flags = ["--genesis", join(cluster, "m1", "genesis.json"), "-e", url];
    const child = spawn(process.execPath, [join(import.meta.dirname, "main.ts"), "backup", into, ...flags]);
    const [code] = await once(child, "exit");
    assert.notEqual(code, 0);
    assert.equal(written.length, 1);
    assert.deepEqual(readdirSync(into), []);
  });
}

test("a schedule that is ended by SIGHUP ends with 0, as its help says", async (context) => {
  const into = mkdtempSync(join(folder, "out"));
  const url = await master(context, withState());
  const flags = ["--every", "1h", "--genesis", join(cluster, "m1", "genesis.json"), "-e", url];
  const child = spawn(process.execPath, [join(import.meta.dirname, "main.ts"), "backup", into, ...flags]);
  child.stdout.once("data", () => child.kill("SIGHUP"));
  assert.deepEqual(await once(child, "exit"), [0, null]);
});
