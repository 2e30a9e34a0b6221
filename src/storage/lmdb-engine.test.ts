import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Table } from "../store/engine.ts";
import { type EngineUnderTest, engineCases } from "./engine-cases.ts";
import { LmdbEngine } from "./lmdb-engine.ts";

const base = mkdtempSync(join(tmpdir(), "kmmr-lmdb-"));
after(() => rmSync(base, { recursive: true, force: true }));
let count = 0;

function openAt(path: string): EngineUnderTest {
  const engine = new LmdbEngine({ path, writeIntervalMs: 1 });
  return {
    engine,
    reopen: async () => {
      await engine.close();
      return openAt(path);
    },
    close: () => engine.close(),
  };
}

engineCases("lmdb engine", async () => openAt(join(base, `cases-${count++}`)));

test("lmdb engine: a sync is done when all is written, and waits for no timer", async () => {
  const engine = new LmdbEngine({ path: join(base, "synced"), writeIntervalMs: 600_000 });
  engine.put(Table.record, Uint8Array.of(1), Uint8Array.of(2));
  engine.commit();
  assert.equal(await new Promise((resolve) => engine.sync(() => resolve(engine.bufferedSizeBytes))), 0);
  await engine.close();
});

test("lmdb engine: a flush between open units leaves nothing in memory that was committed before", async () => {
  const engine = new LmdbEngine({ path: join(base, "between"), writeIntervalMs: 600_000 });
  engine.put(Table.record, Uint8Array.of(1), new Uint8Array(10_000));
  engine.commit();
  engine.put(Table.record, Uint8Array.of(2), Uint8Array.of(0));
  const flushed = engine.flushed();
  engine.commit();
  engine.put(Table.record, Uint8Array.of(3), Uint8Array.of(0));
  await flushed;
  const { bufferedSizeBytes } = engine;
  await engine.close();
  assert.ok(bufferedSizeBytes < 10_000, `${bufferedSizeBytes} bytes`);
});

test("lmdb engine: a damaged value is recognised, counted and not served", async () => {
  const path = join(base, "damaged");
  const engine = new LmdbEngine({ path });
  engine.put(Table.record, Uint8Array.of(1), new TextEncoder().encode("a value that is easy to find"));
  engine.put(Table.record, Uint8Array.of(2), new TextEncoder().encode("another value"));
  engine.commit();
  await engine.close();
  const file = join(path, "data.mdb");
  const at = readFileSync(file).indexOf("easy to find");
  assert.ok(at > 0);
  writeSync(openSync(file, "r+"), "hard", at);
  const again = new LmdbEngine({ path });
  for (let round = 0; round < 2; round++) {
    assert.equal(again.get(Table.record, Uint8Array.of(1)), undefined);
    const [other, ...more] = again.range(Table.record, Uint8Array.of(0), Uint8Array.of(9), 1);
    assert.deepEqual([[...other!.key], other!.value.length, more.length], [[2], "another value".length, 0]);
    assert.equal(again.damagedCount, 1, "it counts once");
  }
  again.put(Table.record, Uint8Array.of(1), Uint8Array.of(7));
  again.dropDamaged();
  again.commit();
  assert.equal(again.get(Table.record, Uint8Array.of(1))?.length, 1, "what was put anew stays");
  await again.close();
});

test("lmdb engine: a turn that commits much waits for the disk once, for it releases nothing meanwhile", async (context) => {
  const engine = new LmdbEngine({ path: join(base, "throttle"), writeIntervalMs: 60_000 });
  const wait = context.mock.method(Atomics, "wait");
  for (let turn = 1; turn <= 2; turn++) {
    for (let unit = 0; unit < 60; unit++) {
      engine.put(Table.record, Uint8Array.of(unit), new Uint8Array(2 ** 20));
      engine.commit();
    }
    assert.equal(wait.mock.callCount(), turn);
    assert.ok(engine.isBehind);
    await engine.flushed();
    assert.ok(!engine.isBehind);
  }
  await engine.close();
});

test("lmdb engine: it is full while very much waits for the disk, and never by an open unit alone", async () => {
  const engine = new LmdbEngine({ path: join(base, "full") });
  const value = new Uint8Array(2 ** 20);
  const look = () => [engine.isFull, engine.awaitedWrite !== undefined];
  for (let i = 0; i < 128; i++) engine.put(Table.record, Uint8Array.of(1), value);
  assert.deepEqual(look(), [false, false]);
  engine.commit();
  assert.deepEqual(look(), [true, true]);
  await engine.flushed();
  assert.deepEqual(look(), [false, false]);
  await engine.close();
});

test("lmdb engine: a short range among many rows in memory, most of them deletions", async () => {
  const engine = new LmdbEngine({ path: join(base, "ranges"), writeIntervalMs: 60_000 });
  const key = (n: number) => Uint8Array.of(n >> 8, n);
  const expected = new Map<number, number>();
  const put = (n: number, value: number) => {
    engine.put(Table.record, key(n), Uint8Array.of(value));
    expected.set(n, value);
  };
  for (let n = 0; n < 600; n++) put(n, 1);
  engine.commit();
  await engine.flushed();
  // Memory now deletes most of what LMDB holds, replaces some of it and adds to it.
  for (let n = 0; n < 900; n++) {
    if (n % 97 === 0) put(n, 2);
    else if (n % 31 !== 0) {
      engine.delete(Table.record, key(n));
      expected.delete(n);
    }
  }
  engine.commit();
  const left = [...expected].sort((a, b) => a[0] - b[0]);
  for (const [from, to] of [
    [0, 1000],
    [1, 620],
    [97, 98],
    [590, 880],
    [890, 1000],
  ] as const) {
    const inside = left.filter(([n]) => n >= from && n < to);
    for (const limit of [1, 2, 7, 18, 1000, Number.POSITIVE_INFINITY]) {
      const found = engine.range(Table.record, key(from), key(to), limit);
      const read = found.map((entry) => [entry.key[0]! * 256 + entry.key[1]!, entry.value[0]!]);
      assert.deepEqual(read, inside.slice(0, limit), `from ${from} to ${to}, at most ${limit}`);
    }
  }
  await engine.close();
});

test("lmdb engine: what is flushed survives kill -9, in whole units and in order", async () => {
  const path = join(base, "killed");
  const program = `
    import { LmdbEngine } from ${JSON.stringify(new URL("./lmdb-engine.ts", import.meta.url).href)};
    const engine = new LmdbEngine({ path: ${JSON.stringify(path)}, writeIntervalMs: 5 });
    const two = (n) => Uint8Array.of(n >> 8, n);
    let unit = 0;
    setInterval(async () => {
      for (let i = 0; i < 20; i++) {
        unit++;
        engine.put(0, two(unit), new Uint8Array(200));
        engine.put(1, two(unit), new Uint8Array(10));
        engine.put(2, two(1), two(unit));
        engine.commit();
      }
      const flushedUnit = unit;
      await engine.flushed();
      console.log(flushedUnit);
    }, 1);`;
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const child = spawn(process.execPath, ["--input-type=module-typescript", "-e", program], { cwd });
  let printed = "";
  await new Promise<void>((resolve) => {
    child.stdout.on("data", (data) => {
      printed += data;
      if (printed.split("\n").length > 20) child.kill("SIGKILL");
    });
    child.on("close", () => resolve());
  });
  const flushedUnit = Number(printed.split("\n").filter(Boolean).at(-1));
  assert.ok(flushedUnit > 20, "the child wrote something");
  const engine = new LmdbEngine({ path });
  const newest = engine.get(Table.meta, Uint8Array.of(0, 1))!;
  const unit = newest[0]! * 256 + newest[1]!;
  assert.ok(unit >= flushedUnit, `unit ${unit} found, ${flushedUnit} was flushed`);
  const all = [new Uint8Array(0), Uint8Array.of(255, 255), 100000] as const;
  assert.equal(engine.range(Table.record, ...all).length, unit);
  assert.equal(engine.range(Table.row, ...all).length, unit);
  await engine.close();
});

test("lmdb engine: a file that grows lies in memory once", async () => {
  const path = join(base, "growing");
  const engine = new LmdbEngine({ path });
  for (let i = 0; i < 4; i++) {
    engine.put(Table.record, Uint8Array.of(i), new Uint8Array(1 << 20));
    engine.commit();
    await engine.flushed();
  }
  const maps = readFileSync("/proc/self/maps", "utf8").split("\n");
  await engine.close();
  assert.equal(maps.filter((line) => line.endsWith("/growing/data.mdb")).length, 1);
});

test("lmdb engine: what was read from memory stays as it is when that memory takes other rows", async () => {
  const engine = new LmdbEngine({ path: join(base, "buffers"), writeIntervalMs: 60_000 });
  const read: { key: Uint8Array; value: Uint8Array }[][] = [];
  // The largest is more than the memory of a generation holds at first.
  const sizesBytes = [10, 10, 10, 5000, 7 * 2 ** 20, 10, 10];
  const rowOf = (i: number) => ({ key: Uint8Array.of(i), value: new Uint8Array(sizesBytes[i]!).fill(i + 1) });
  for (const i of sizesBytes.keys()) {
    const { key, value } = rowOf(i);
    engine.put(Table.row, key, value);
    engine.put(Table.meta, key, value);
    read.push([
      { key, value: engine.get(Table.row, key)! },
      ...engine.range(Table.meta, key, Uint8Array.of(9), 1),
    ]);
    engine.commit();
    await engine.flushed();
  }
  for (const i of sizesBytes.keys()) {
    const row = rowOf(i);
    assert.deepEqual(read[i], [row, row]);
    assert.deepEqual(engine.get(Table.row, row.key), row.value);
  }
  assert.equal(engine.damagedCount, 0);
  await engine.close();
});

test("lmdb engine: what is committed during a slow write goes into one transaction", async () => {
  const engine = new LmdbEngine({ path: join(base, "slow"), writeIntervalMs: 1 });
  const slow = Promise.withResolvers<void>();
  let transactions = 0;
  engine.beforeWrite = () => slow.promise;
  engine.onWritten = () => transactions++;
  for (let i = 0; i < 10; i++) {
    engine.put(Table.record, Uint8Array.of(i), Uint8Array.of(i));
    engine.commit();
    await delay(3);
  }
  slow.resolve();
  // Unasked.
  while (engine.bufferedSizeBytes > 0) await delay(3);
  await engine.close();
  assert.equal(transactions, 2);
});
