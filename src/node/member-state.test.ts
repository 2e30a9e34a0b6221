import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { FILE_VERSION, SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import type { LmdbEngine } from "../storage/lmdb-engine.ts";
import { KeyOrderError } from "../storage/lmdb-order.ts";
import { EngineCorruptError, Table } from "../store/engine.ts";
import { rowKey } from "../store/rows.ts";
import { Store } from "../store/store.ts";
import { op, rangeOf } from "../store/test-kit.ts";
import { NodeHasher } from "./crypto.ts";
import { withFilesLeft } from "./few-files.fixture.ts";
import type { Logger } from "./logger.ts";
import { makesSuspect, markSuspect, openState } from "./member-state.ts";
import { StateMark } from "./state-mark.ts";

const base = mkdtempSync(join(tmpdir(), "kmmr-member-state-"));
after(() => rmSync(base, { recursive: true, force: true }));
const MARKER = "a value that is easy to find";

describe("the state of a member", () => {
  let lines: string[] = [];
  const line = (message: string) => void lines.push(message);
  const logger: Logger = { debug: line, info: line, warn: line, error: line, component: () => logger };
  const failures: unknown[] = [];

  function open(dataDir: string) {
    lines = [];
    mkdirSync(dataDir, { recursive: true });
    const options = { dataDir, logger, onError: (error: unknown) => failures.push(error) };
    return openState(options, (engine) => new Store({ engine, hasher: new NodeHasher() }));
  }

  /** A data directory with a state in which keys have values, and whatever else is put into the engine. */
  async function written(name: string, put: (engine: LmdbEngine) => void = () => {}): Promise<string> {
    const dataDir = join(base, name);
    const { engine, made: store, close } = await open(dataDir);
    store.beginBatch(1);
    for (let i = 0; i < 20; i++) store.execute(op.put(`key${i}`, i === 10 ? MARKER : "value"));
    store.endBatch();
    put(engine);
    engine.commit();
    await close();
    return dataDir;
  }

  function damage(dataDir: string, at: (file: Buffer) => number, bytes: Uint8Array | string): void {
    const path = join(dataDir, "state", "data.mdb");
    const offset = at(readFileSync(path));
    assert.ok(offset >= 0);
    const file = openSync(path, "r+");
    if (typeof bytes === "string") writeSync(file, bytes, offset);
    else writeSync(file, bytes, 0, bytes.length, offset);
  }

  async function assertSetAside(dataDir: string, said: RegExp): Promise<void> {
    const { made: store, close } = await open(dataDir);
    assert.match(lines.join("\n"), said);
    assert.equal(store.revision, 1);
    store.beginBatch(2);
    store.execute(op.put("new", "1"));
    store.endBatch();
    await close();
    assert.deepEqual(readdirSync(dataDir).sort(), ["state", "state-damaged"]);
    const again = await open(dataDir);
    assert.deepEqual(lines, []);
    assert.equal(again.made.revision, 2);
    await again.close();
  }

  /** Everything else is still there, and whoever has the state mended knows that something is not. */
  async function assertMissing(dataDir: string, revision = 21): Promise<void> {
    const { made: store, close } = await open(dataDir);
    assert.deepEqual(lines, []);
    assert.equal(store.revision, revision);
    assert.ok(store.isDamaged);
    assert.equal(store.range(rangeOf("key9")).kvs.length, 1);
    await close();
  }

  test("a damaged record is missing, and nothing else", async () => {
    const dataDir = await written("record");
    damage(dataDir, (file) => file.indexOf(MARKER), "A");
    await assertMissing(dataDir);
    const { made: store, close } = await open(dataDir);
    assert.equal(store.range(rangeOf("key10")).kvs.length, 0);
    store.abandon("mark", new Uint8Array(1));
    await close();
    // It is gone, and whoever has put a mark there knows of it.
    const { made: again, close: closeAgain } = await open(dataDir);
    assert.ok(!again.isDamaged);
    assert.equal(again.getMeta("mark")?.length, 1);
    await closeAgain();
  });

  test("rows that no store can do without: the state is set aside, an earlier one goes", async () => {
    for (let round = 0; round < 2; round++) {
      const dataDir = await written("rows", (engine) =>
        engine.put(Table.row, rowKey(2 ** 48), Buffer.from("no lease")),
      );
      await assertSetAside(dataDir, /^the state is damaged/);
      assert.ok(readFileSync(join(dataDir, "state-damaged", "data.mdb")).includes("no lease"));
    }
  });

  test("a damaged row of the kept checkpoint", async () => {
    const dataDir = await written("kept");
    const { made: store, close } = await open(dataDir);
    store.captureCheckpoint(1, new Uint8Array(0));
    while (store.work(100));
    store.keepCheckpoint(1, Buffer.from("a proof of it"));
    await close();
    damage(dataDir, (file) => file.indexOf("a proof of it"), "A");
    await assertMissing(dataDir);
  });

  test("a state that the disk failed to take", async () => {
    const dataDir = await written("suspect");
    markSuspect(dataDir);
    await assertSetAside(dataDir, /^the disk failed to keep the state/);
    assert.ok(!existsSync(join(dataDir, "state-suspect")));
  });

  test("only damage that a start would not find makes it suspect", () => {
    assert.ok(!makesSuspect(Object.assign(new Error("short write"), { code: "EIO" })));
    assert.ok(!makesSuspect(new Error("nobody knows")));
    assert.ok(makesSuspect(new KeyOrderError()));
    assert.ok(!makesSuspect(Object.assign(new Error("no space"), { code: "ENOSPC" })));
    assert.ok(!makesSuspect(new EngineCorruptError("found again")));
  });

  test("a record that is damaged later is not read, and ends no process", async () => {
    const dataDir = await written("later");
    const { engine, made: store, close } = await open(dataDir);
    damage(dataDir, (file) => file.indexOf(MARKER), "A");
    assert.ok(!store.isDamaged);
    assert.throws(() => store.range(rangeOf("key10")), EngineCorruptError);
    assert.ok(store.isDamaged);
    assert.deepEqual(failures, []);
    engine.commit();
    await close();
  });

  test("a snapshot does not go on without a record that is damaged", async (context) => {
    const dataDir = await written("snapshot");
    const { made: store, close } = await open(dataDir);
    context.after(() => close());
    damage(dataDir, (file) => file.indexOf(MARKER), "A");
    const snapshot = new SnapshotFile(store, FILE_VERSION);
    for (const _ of snapshot.plan());
    const bytes = Buffer.concat([...snapshot.pieces()].filter((piece) => piece !== undefined));
    assert.ok(snapshot.isGone || bytes.includes("key10"), "the key is not in it");
  });

  /** A process that opens the state and, where it can, ends without closing it. Gives the signal it died of. */
  function dieWithStateOpen(dataDir: string): string | null {
    const program = `
      import { openState } from "./src/node/member-state.ts";
      import { NodeHasher } from "./src/node/crypto.ts";
      import { Store } from "./src/store/store.ts";
      const logger = { debug() {}, info() {}, warn() {}, error() {} };
      const options = { dataDir: ${JSON.stringify(dataDir)}, logger, onError() {} };
      await openState(options, (engine) => new Store({ engine, hasher: new NodeHasher() }));
      process.kill(process.pid, "SIGKILL");`;
    const cwd = fileURLToPath(new URL("../..", import.meta.url));
    return spawnSync(process.execPath, ["--input-type=module-typescript", "-e", program], { cwd }).signal;
  }

  test("a file that ends the process which opens it does so once", async () => {
    const dataDir = await written("cut");
    // LMDB maps the file: what lies behind its end cannot be read, nor the attempt be caught.
    truncateSync(join(dataDir, "state", "data.mdb"), 3 * 4096);
    assert.equal(dieWithStateOpen(dataDir), "SIGBUS");
    await assertSetAside(dataDir, /the state is damaged/);
  });

  test("a start that is ended while it looks at the state is followed by one that does not look", async () => {
    const dataDir = await written("probed");
    const mark = join(dataDir, "state-in-use");
    writeFileSync(mark, "4\n");
    const opening = open(dataDir);
    const leftByKill = readFileSync(mark);
    await (await opening).close();
    writeFileSync(mark, leftByKill);
    await (await open(dataDir)).close();
    assert.deepEqual(lines, []);
  });

  test("the half copy that such a start has left does not stay on the disk", async () => {
    const dataDir = await written("half-copied");
    new StateMark(dataDir).examining();
    mkdirSync(join(dataDir, "state-copy"));
    await (await open(dataDir)).close();
    assert.deepEqual(readdirSync(dataDir), ["state"]);
  });

  test("a death counts also where the process has lived long, up to a day", async (context) => {
    const dataDir = await written("long");
    context.mock.timers.enable({ apis: ["setTimeout"] });
    const mark = new StateMark(dataDir);
    mark.opened();
    context.mock.timers.tick(86_399_999);
    assert.match(readFileSync(join(dataDir, "state-in-use"), "utf8"), /^1\n/);
    context.mock.timers.tick(1);
    assert.deepEqual(readdirSync(dataDir), ["state"]);
  });

  test("the end of that day does not end a master that has no file left", async () => {
    const steps = `(async () => {
      let dayEnds;
      globalThis.setTimeout = (then) => ({ unref: () => void (dayEnds = then) });
      new loaded.StateMark(${JSON.stringify(await written("day"))}).opened();
      openSync("/dev/null");
      dayEnds();
      return "lives";
    })()`;
    assert.equal(await withFilesLeft(1, new URL("./state-mark.ts", import.meta.url), steps), '"lives"');
  });

  test("deaths that the state is not to blame for: after four of them it is written anew, and loses nothing", async () => {
    const dataDir = await written("killed");
    assert.equal(dieWithStateOpen(dataDir), "SIGKILL");
    const inode = () => statSync(join(dataDir, "state", "data.mdb")).ino;
    const before = inode();
    assert.equal(dieWithStateOpen(dataDir), "SIGKILL");
    assert.equal(inode(), before, "one death is no reason to read everything");
    assert.match(readFileSync(join(dataDir, "state-in-use"), "utf8"), /^2\n/);
    writeFileSync(join(dataDir, "state-in-use"), "4\n");
    const { made: store, close } = await open(dataDir);
    assert.match(lines.join(), /written anew/);
    assert.notEqual(inode(), before);
    assert.equal(store.revision, 21);
    assert.equal(store.range(rangeOf("key10")).kvs.length, 1);
    await close();
    await (await open(dataDir)).close();
    assert.deepEqual(lines, []);
    assert.deepEqual(readdirSync(dataDir), ["state"]);
  });
});
