import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { FolderError } from "./folder.ts";
import { LOCK_FILE, LockedError, lockFolder } from "./process-lock.ts";

const cwd = fileURLToPath(new URL("../..", import.meta.url));
/** Its own network and its own process numbers, as containers have them. */
const CONTAINER = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child"];
const hasContainers = spawnSync(CONTAINER[0]!, [...CONTAINER.slice(1), "true"]).status === 0;

function folderFor(context: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-lock-"));
  context.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** A process that locks the folder, says how that went, and stays. */
function otherProcess(context: TestContext, folder: string, container: readonly string[]) {
  const program = `
    import { lockFolder } from "./src/node/process-lock.ts";
    await lockFolder(${JSON.stringify(folder)}, "m1").then(() => console.log("locked"), (error) => console.log(error.name));
    setInterval(() => {}, 1000);`;
  const command = [...container, process.execPath, "--input-type=module-typescript", "-e", program];
  const child = spawn(command[0]!, command.slice(1), { cwd, stdio: ["ignore", "pipe", "inherit"] });
  context.after(() => child.kill("SIGKILL"));
  return child;
}

test("a folder is locked for one holder at a time", async (context) => {
  const folder = folderFor(context);
  const lock = await lockFolder(folder, "m1");
  await assert.rejects(lockFolder(folder, "m1"), LockedError);
  lock.release();
  const again = await lockFolder(folder, "m1");
  const waiting = lockFolder(folder, "m1", 5_000);
  setTimeout(() => again.release(), 100);
  (await waiting).release();
});

for (const [where, container] of [
  ["", []],
  [", in another container", CONTAINER],
] as const) {
  const skip = container.length > 0 && !hasContainers && "this user may not make namespaces";
  test(`another process${where} is kept out, and kill -9 of the holder frees the lock`, {
    skip,
  }, async (context) => {
    const folder = folderFor(context);
    const lock = await lockFolder(folder, "m1");
    // Refused in this process, too: that must not open the lock for others.
    await assert.rejects(lockFolder(folder, "m1"), LockedError);
    const refused = otherProcess(context, folder, container);
    assert.equal(String((await once(refused.stdout, "data"))[0]), "LockedError\n");
    refused.kill("SIGKILL");
    lock.release();
    const holder = otherProcess(context, folder, container);
    assert.equal(String((await once(holder.stdout, "data"))[0]), "locked\n");
    await assert.rejects(lockFolder(folder, "m1"), LockedError);
    holder.kill("SIGKILL");
    (await lockFolder(folder, "m1", 5_000)).release();
  });
}

test("a folder that cannot be written says so", {
  skip: process.getuid?.() === 0 && "root may write everywhere",
}, async (context) => {
  const folder = folderFor(context);
  chmodSync(folder, 0o500);
  await assert.rejects(
    lockFolder(folder, "m1"),
    (error) => error instanceof FolderError && /permission denied/.test(error.message),
  );
});

test("the lock is a file that no other user can open", async (context) => {
  const folder = folderFor(context);
  (await lockFolder(folder, "m1")).release();
  // To read it is enough for a shared lock, which keeps the master out.
  assert.equal(statSync(join(folder, LOCK_FILE)).mode & 0o077, 0);
});
