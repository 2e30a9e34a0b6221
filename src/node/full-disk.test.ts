/** The state on a disk that refuses writes, and at the next start. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { Table } from "../store/engine.ts";

const base = mkdtempSync(join(tmpdir(), "kmmr-full-disk-"));
after(() => rmSync(base, { recursive: true, force: true }));

/** No file grows beyond a good MiB: a write that would is short, as on a disk that is full. */
const LITTLE_ROOM = ["sh", "-c", 'ulimit -f 2051 && exec "$@"', "sh"];

/** Runs steps with an open state in another process, which lives on for a moment after a failure. Gives what it printed. */
function run(wrapper: readonly string[], dataDir: string, steps: string): string {
  const program = `
    import { openState } from "${new URL("./member-state.ts", import.meta.url)}";
    const logger = { warn: console.log, error: console.log };
    const onError = () => {
      console.log("failed");
      setTimeout(() => process.kill(process.pid, "SIGKILL"), 500);
    };
    process.on("unhandledRejection", () => {});
    const { engine } = await openState({ dataDir: ${JSON.stringify(dataDir)}, logger, onError }, () => {});
    const write = (unit, sizeBytes) => {
      engine.put(${Table.record}, Uint8Array.of(unit), new Uint8Array(sizeBytes));
      engine.commit();
      engine.sync(() => {});
    };
    ${steps}`;
  const [command, ...args] = [...wrapper, process.execPath, "--input-type=module", "--eval", program];
  return spawnSync(command!, args, { encoding: "utf8", timeout: 60_000 }).stdout;
}

async function unitsIn(dataDir: string): Promise<number[]> {
  const engine = new LmdbEngine({ path: join(dataDir, "state") });
  const keys = engine.keys(Table.record, Uint8Array.of(0), Uint8Array.of(255), 255);
  await engine.close();
  return keys.map((key) => key[0]!);
}

test("no unit comes to the disk behind one that it has refused", async () => {
  const dataDir = mkdtempSync(join(base, "gap-"));
  const steps = `
    write(1, 1);
    await engine.flushed();
    write(2, 3_000_000);
    for (let i = 0; i < 2; i++) await new Promise(setImmediate);
    // LMDB's writer is done with it, and this thread does not know yet.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
    write(3, 1);`;
  assert.match(run(LITTLE_ROOM, dataDir, steps), /failed/);
  assert.deepEqual(await unitsIn(dataDir), [1]);
});

test("a unit whose sync failed is not there at the next start", async (context) => {
  const noSync = ["strace", "-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=ENOSPC"];
  if (spawnSync(noSync[0]!, [...noSync.slice(1), "true"]).status !== 0) return context.skip("needs strace");
  const dataDir = mkdtempSync(join(base, "sync-"));
  run([], dataDir, "write(1, 1);");
  assert.match(run(noSync, dataDir, "write(2, 1);"), /failed/);
  assert.deepEqual(await unitsIn(dataDir), [1]);
});

test("a disk that was full costs no state", async () => {
  const dataDir = mkdtempSync(join(base, "full-"));
  const steps = "write(1, 1); await engine.flushed(); write(2, 3_000_000);";
  assert.match(run(LITTLE_ROOM, dataDir, steps), /failed/);
  assert.equal(run([], dataDir, ""), "");
  assert.deepEqual(await unitsIn(dataDir), [1]);
});

test("a state is not damaged because there is no room for its copy", (context) => {
  const dataDir = mkdtempSync(join(base, "copy-"));
  const script =
    'cp -r "$0" "$0.all" && mount -t tmpfs -o size=1m none "$0" && cp -r "$0.all/." "$0" && rm -r "$0.all" && ' +
    '{ cat /dev/zero > "$0/rest"; exec "$@"; }';
  const full = ["unshare", "--mount", "sh", "-c", script, dataDir];
  if (spawnSync(full[0]!, [...full.slice(1), "true"]).status !== 0)
    return context.skip("needs the right to mount");
  run([], dataDir, "write(1, 1);");
  writeFileSync(join(dataDir, "state-in-use"), "4\n");
  assert.match(run(full, dataDir, ""), /is used as it is/);
});

test("a state is not damaged because LMDB can open none on this machine for a while", async () => {
  const dataDir = mkdtempSync(join(base, "map-"));
  run([], dataDir, "write(1, 1);");
  const noMap = ["sh", "-c", 'ulimit -v 4000000 && exec "$@"', "sh"];
  for (let start = 0; start < 2; start++) run(noMap, dataDir, "");
  assert.deepEqual(await unitsIn(dataDir), [1]);
});

test("a state is not damaged because its lock file cannot be opened", async () => {
  const dataDir = mkdtempSync(join(base, "lock-"));
  run([], dataDir, "write(1, 1);");
  // As one of another owner, but also for root.
  const lock = join(dataDir, "state", "lock.mdb");
  rmSync(lock);
  mkdirSync(lock);
  for (let start = 0; start < 2; start++) run([], dataDir, "");
  assert.deepEqual(await unitsIn(dataDir), [1]);
});

function flipBit(dataDir: string, bit: number, placesIn: (file: Buffer) => readonly number[]): void {
  const path = join(dataDir, "state", "data.mdb");
  const file = readFileSync(path);
  for (const place of placesIn(file)) file[place]! ^= bit;
  writeFileSync(path, file);
}

// Both meta pages of LMDB's, which have 4 KiB each.
for (const [what, at] of [
  ["version", 28],
  ["last page's number", 0x95],
] as const) {
  test(`a state whose file has a wrong bit in its ${what} is set aside by the second start`, async () => {
    const dataDir = mkdtempSync(join(base, "head-"));
    run([], dataDir, "write(1, 1); await engine.flushed();");
    flipBit(dataDir, 0x40, () => [at, 4096 + at]);
    assert.match(run([], dataDir, "") + run([], dataDir, ""), /is set aside/);
    assert.deepEqual(await unitsIn(dataDir), []);
  });
}

test("a state with rows that LMDB refuses in other words than those for damage is set aside", async () => {
  const dataDir = mkdtempSync(join(base, "flags-"));
  const put = `engine.put(${Table.record}, Buffer.from("key-" + i), new Uint8Array(9))`;
  run([], dataDir, `for (let i = 0; i < 9; i++) ${put}; write(1, 1); await engine.flushed();`);
  // The flag of a row with several values, which no table here has.
  flipBit(dataDir, 4, (file) => [file.indexOf("key-3") - 4]);
  writeFileSync(join(dataDir, "state-in-use"), "4\n");
  assert.match(run([], dataDir, ""), /is set aside/);
});

test("a write that fails for want of memory costs no state", async (context) => {
  const noMemory = ["strace", "-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=ENOMEM"];
  if (spawnSync(noMemory[0]!, [...noMemory.slice(1), "true"]).status !== 0)
    return context.skip("needs strace");
  const dataDir = mkdtempSync(join(base, "memory-"));
  run([], dataDir, "write(1, 1);");
  assert.match(run(noMemory, dataDir, "write(2, 1);"), /failed/);
  assert.equal(run([], dataDir, ""), "");
  assert.deepEqual(await unitsIn(dataDir), [1]);
});
