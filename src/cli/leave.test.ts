/** `kmmr leave` where it is killed, loses power, or has little room. Master and etcdutl are stand-ins. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import fs, { existsSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { leaveCommand } from "./leave.ts";
import { cluster, folder, master } from "./testing/lying-masters.ts";

const ETCDUTL = '#!/bin/sh\nmkdir -p "$5/member/snap" && cp "$3" "$5/member/snap/db"';

/** `meanwhile` is called when the snapshot is asked for. */
async function prepare(context: TestContext, meanwhile: () => unknown = () => {}) {
  const [programs, above] = [mkdtempSync(join(folder, "bin")), mkdtempSync(join(folder, "out"))];
  for (const name of ["etcd", "etcdutl"]) writeFileSync(join(programs, name), ETCDUTL, { mode: 0o700 });
  process.env.ETCD_BIN = join(programs, "etcd");
  const snapshot = () => {
    meanwhile();
    return { blob: "s".repeat(2 ** 20) };
  };
  const url = await master(context, { snapshot });
  const config = join(cluster, "m1", "leaving.yaml");
  const text = readFileSync(join(cluster, "m1", "kmmr.yaml"), "utf8");
  writeFileSync(config, text.replaceAll(":11001", `:${new URL(url).port}`));
  context.mock.method(console, "log", () => {});
  context.after(() => {
    context.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const target = join(above, "etcd");
  const words = [target, "-c", config, "-e", url];
  const leave = () => {
    syncBuiltinESMExports();
    return leaveCommand().parseAsync(words, { from: "user" });
  };
  return { above, target, words, leave };
}

test("the data for etcd outlasts a loss of power once the operator is told to stop the masters", async (context) => {
  const { above, target, leave } = await prepare(context);
  const synced = new Set<number>();
  context.mock.method(fs, "fsyncSync", (descriptor: number) => {
    const { ino } = fs.fstatSync(descriptor);
    if (ino !== statSync(above).ino || existsSync(target)) synced.add(ino);
  });
  await leave();
  const all = [".", ...readdirSync(above, { recursive: true, encoding: "utf8" })];
  assert.deepEqual(
    all.filter((name) => !synced.has(statSync(join(above, name)).ino)),
    [],
  );
});

test("what a killed run has left, with all Secrets, is named by the next one", async (context) => {
  let left = "";
  const { above, target, leave } = await prepare(context, () => {
    left = join(above, readdirSync(above)[0]!);
  });
  await leave();
  // As if it had been killed before its rename.
  fs.renameSync(target, left);
  await assert.rejects(leave(), (error: Error) => error.message.includes(left));
  assert.ok(existsSync(left), "another run may be at work there");
});

test("it does not fill the disk of a master that still runs: etcdutl copies the snapshot", async (context) => {
  const { above, leave } = await prepare(context);
  context.mock.method(fs, "statfsSync", () => ({ bavail: 1.5, bsize: 2 ** 20 }));
  await assert.rejects(leave(), /256 MiB.*name a folder on another disk/);
  assert.deepEqual(readdirSync(above), []);
});

test("it does not fail after the folder is made, where the one above can be written and not read", async (context) => {
  const { above, leave } = await prepare(context);
  const { openSync } = fs;
  context.mock.method(fs, "openSync", (...given: Parameters<typeof openSync>) => {
    if (given[0] === above) throw Object.assign(new Error("EACCES"), { code: "EACCES" });
    return openSync(...given);
  });
  await assert.rejects(leave(), /EACCES/);
  assert.deepEqual(readdirSync(above), []);
});

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  test(`one that is ended by ${signal} leaves no part, with its Secrets`, async (context) => {
    const { above, words } = await prepare(context, () => child.kill(signal));
    const child: ChildProcess = spawn(process.execPath, [
      join(import.meta.dirname, "main.ts"),
      "leave",
      ...words,
    ]);
    assert.deepEqual(await once(child, "exit"), [1, null]);
    assert.deepEqual(readdirSync(above), []);
  });
}
