import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import fs, { mkdtempSync, readFileSync, realpathSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { LmdbEngine } from "./lmdb-engine.ts";
import { MappedPages } from "./mapped-pages.ts";

const base = realpathSync(mkdtempSync(join(tmpdir(), "kmmr pages ")));
after(() => rmSync(base, { recursive: true, force: true }));

const COUNT = 1_024;
const valueAt = (number: number) => new Uint8Array(64 * 1024).fill(number);

/** With 64 MiB, and reached by a link. */
async function filledEngine(name: string): Promise<LmdbEngine> {
  symlinkSync(base, join(base, `to ${name}`));
  const engine = new LmdbEngine({ path: join(base, `to ${name}`, name) });
  for (let number = 0; number < COUNT; number++) {
    engine.put(Table.record, recordKey(number, 0), valueAt(number));
    engine.commit();
  }
  await engine.flushed();
  return engine;
}

function mappedMib(name: string): number {
  const maps = readFileSync("/proc/self/smaps", "utf8")
    .split(join(base, name, "data.mdb"))
    .slice(1);
  assert.ok(maps.length > 0);
  return maps.reduce((sum, map) => sum + Number(/^Rss: +(\d+)/m.exec(map)![1]), 0) / 1024;
}

test("what a scan has read does not stay mapped, and is read again as it was", async () => {
  const engine = await filledEngine("scanned");
  for (let pass = 0; pass < 2; pass++) {
    for (let number = 0; number < COUNT; number++) {
      const [row] = engine.range(Table.record, recordKey(number, 0), recordKey(COUNT, 0), 1);
      assert.deepEqual(row!.value, valueAt(number));
      if (number % 100 === 0) assert.ok(mappedMib("scanned") < 52, `${mappedMib("scanned")} MiB`);
    }
  }
  await engine.close();
});

test("what is taken is not copied, and stays mapped neither when it is read nor when it is removed", async () => {
  const engine = await filledEngine("taken");
  const mapped: number[] = [];
  engine.onWritten = () => mapped.push(mappedMib("taken"));
  for (let number = 0; number < COUNT; number++) {
    const value = engine.take(Table.record, recordKey(number, 0))!;
    assert.deepEqual(value, valueAt(number));
    assert.notEqual(value.buffer.byteLength, value.length);
    engine.commit();
    if (number % 100 === 0) assert.ok(mappedMib("taken") < 52, `${mappedMib("taken")} MiB`);
  }
  await engine.flushed();
  assert.ok(mapped.length >= 4 && Math.max(...mapped) < 52, `${mapped} MiB`);
  assert.equal(engine.take(Table.record, recordKey(0, 0)), undefined);
  engine.commit();
  assert.deepEqual(engine.keys(Table.record, recordKey(0, 0), recordKey(COUNT, 0), 1), []);
  await engine.close();
});

function readAll(engine: LmdbEngine): void {
  for (let number = 0; number < COUNT; number++) engine.get(Table.record, recordKey(number, 0));
}

test("what is read by its key stays mapped, until much was written", async () => {
  const engine = await filledEngine("read");
  readAll(engine);
  engine.range(Table.record, recordKey(0, 0), recordKey(COUNT, 0), 1);
  assert.ok(mappedMib("read") >= 64, `${mappedMib("read")} MiB`);
  for (let count = 0; count < 8; count++) {
    engine.put(Table.record, recordKey(COUNT, 0), new Uint8Array(8 * 2 ** 20));
    engine.commit();
    await engine.flushed();
  }
  assert.ok(mappedMib("read") < 16, `${mappedMib("read")} MiB`);
  await engine.close();
});

test("where much is mapped a part goes at a time, and the maps of the process are read once", async (context) => {
  const engine = await filledEngine("parts");
  readAll(engine);
  const read = context.mock.method(fs, "readFileSync").mock;
  syncBuiltinESMExports();
  context.after(syncBuiltinESMExports);
  let nowMs = 0;
  const pages = new MappedPages(join(base, "parts", "data.mdb"), () => nowMs++);
  const leftMib = Array.from({ length: 5 }, () => {
    pages.passed(8 * 2 ** 20);
    pages.release();
    return mappedMib("parts");
  });
  assert.ok(leftMib[0]! >= 48 && leftMib[2]! >= 16 && leftMib[4] === 0, `${leftMib} MiB`);
  assert.equal(read.calls.filter(({ arguments: [path] }) => path === "/proc/self/maps").length, 1);
  read.restore();
  await engine.close();
});

test("the map of another file that has taken the name is left alone", async () => {
  const first = await filledEngine("moved");
  const pages = new MappedPages(join(base, "moved", "data.mdb"));
  renameSync(join(base, "moved"), join(base, "elsewhere"));
  rmSync(join(base, "to moved"));
  const second = await filledEngine("moved");
  readAll(second);
  pages.passed(8 * 2 ** 20);
  pages.release();
  assert.ok(mappedMib("moved") >= 64, `${mappedMib("moved")} MiB`);
  await Promise.all([first.close(), second.close()]);
});

test("the C library is reached without a word on stderr, and a Node that may not call it goes on without", () => {
  const program = `import { madvise, mallocTrim } from "${new URL("./c-library.ts", import.meta.url)}";
    console.log(typeof madvise, typeof mallocTrim);
    process.emitWarning("others are heard");`;
  for (const [flags, type] of [
    [[], "function"],
    [["--no-experimental-ffi"], "undefined"],
  ] as const) {
    const parameters = [...flags, "--input-type=module", "-e", program];
    const { stdout, stderr } = spawnSync(process.execPath, parameters, { encoding: "utf8" });
    assert.equal(stdout, `${type} ${type}\n`);
    assert.deepEqual(stderr.match(/\w*Warning: .*/g), ["Warning: others are heard"]);
  }
});
