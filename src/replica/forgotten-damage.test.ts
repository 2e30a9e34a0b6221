/** What a checksum has shown is not forgotten, and nothing is answered from that state. On LMDB, with bytes that are really flipped. */
import assert from "node:assert/strict";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { atOnce } from "../base/steps.ts";
import { historyHash } from "../gateway/snapshot/history-hash.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "../store/engine.ts";
import { GatheredState } from "../store/gathered-state.ts";
import { metaKey, numberedMetaKeys } from "../store/meta-keys.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import { Store } from "../store/store.ts";
import { fetchAll, finishAll, op, rangeOf, weakHasher } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { transfers } from "./testing/transfers.ts";

const VICTIM = 2;
const KEYS = 1_000;
const NOTHING = new Uint8Array(0);

class Disk {
  readonly #path = mkdtempSync(join(tmpdir(), "kmmr-forgotten-"));
  engine = new LmdbEngine({ path: this.#path });

  constructor(context: TestContext) {
    context.after(async () => {
      await this.engine.close();
      rmSync(this.#path, { recursive: true, force: true });
    });
  }

  /** Flips the lowest bit of one byte of these, wherever the file has them. */
  async flip(what: string | Uint8Array, place = 0): Promise<void> {
    await this.engine.flushed();
    const file = openSync(join(this.#path, "data.mdb"), "r+");
    const [bytes, found] = [readFileSync(file), Buffer.from(what)];
    assert.ok(bytes.includes(found), "it is on the disk");
    for (let at = bytes.indexOf(found); at >= 0; at = bytes.indexOf(found, at + 1))
      writeSync(file, Uint8Array.of(found[place]! ^ 1), 0, 1, at + place);
    closeSync(file);
  }

  /** Stops the victim in order, and starts it on this disk. */
  async restart(cluster: TestCluster): Promise<void> {
    cluster.kill(VICTIM);
    await this.engine.close();
    this.engine = new LmdbEngine({ path: this.#path });
    cluster.nodes[VICTIM]!.engine = this.engine as unknown as MemoryEngine;
    cluster.start(VICTIM);
  }
}

/** So long that a state takes several steps to be put in place, and to be read. */
function textOf(age: string, key: number): string {
  return `${age} ${key}!`.padEnd(age === "new" ? 14_000 : 0);
}

function write(cluster: TestCluster, value: string): void {
  for (let key = 0; key < KEYS; key++) {
    cluster.submit(0, put(`key${key}.`, textOf(value, key)));
    if (key % 16 === 0) cluster.run(10);
  }
  cluster.run(100);
}

function runUntil(cluster: TestCluster, isThere: () => boolean): void {
  for (let ms = 0; ms < 5_000 && !isThere(); ms++) cluster.run(1);
  assert.ok(isThere());
}

async function written(disk: Disk): Promise<TestCluster> {
  const cluster = new TestCluster(4, { checkpointInstances: 16 }, [], undefined, FIRST_RULES);
  await disk.restart(cluster);
  cluster.run(300);
  write(cluster, "old");
  cluster.run(1_000);
  return cluster;
}

const SWITCH_KEY = metaKey("store/install");

/** The victim is late, and has just switched over to a new state. */
async function switched(disk: Disk): Promise<TestCluster> {
  const cluster = await written(disk);
  cluster.drop = (from, to) => from === VICTIM || to === VICTIM;
  write(cluster, "new");
  cluster.drop = () => false;
  runUntil(cluster, () => disk.engine.get(Table.meta, SWITCH_KEY) !== undefined);
  return cluster;
}

/** For how long linearizable reads of this key give something else than its newest value. */
function staleMs(cluster: TestCluster, key: number): number {
  const { replica } = cluster.nodes[VICTIM]!;
  let total = 0;
  for (let ms = 0; ms < 5_000; ms += 5) {
    const id = replica.serving ? cluster.fence(VICTIM) : undefined;
    cluster.run(5);
    if (id === undefined || cluster.results.get(id) !== "fenced" || !replica.serving) continue;
    if (readKey(cluster, VICTIM, `key${key}.`)[0]?.[0] !== textOf("new", key)) total += 5;
  }
  assert.ok(replica.serving);
  return total;
}

/** The victim has switched over, and has then met a damaged chunk. */
async function switchedWithDamage(disk: Disk): Promise<TestCluster> {
  const cluster = await switched(disk);
  await disk.flip("new 900!");
  runUntil(cluster, () => disk.engine.get(Table.meta, SWITCH_KEY) === undefined);
  assert.ok(cluster.nodes[VICTIM]!.replica.store.isDamaged, "the checksum has shown it");
  return cluster;
}

test("a damaged chunk that is met while a state is put in place is not forgotten by a restart", async (context) => {
  const disk = new Disk(context);
  const cluster = await switchedWithDamage(disk);
  assert.equal(transfers(cluster, "done", VICTIM), 0, "it still reads its new state");
  await disk.restart(cluster);
  assert.equal(staleMs(cluster, 900), 0);
  assertGoesOn(cluster, VICTIM);
});

test("a staged chunk whose key is damaged is not left out of the state", async (context) => {
  const disk = new Disk(context);
  const cluster = await switched(disk);
  // "rtore/stage/"
  await disk.flip(numberedMetaKeys(disk.engine, "store/stage/")[0]!, 4);
  assert.equal(staleMs(cluster, 0), 0);
});

test("a state that is half in place is not taken for whole where the key of that mark is damaged", async (context) => {
  const disk = new Disk(context);
  const cluster = await switched(disk);
  await disk.flip(SWITCH_KEY, 4);
  await disk.restart(cluster);
  assert.equal(staleMs(cluster, 900), 0);
});

test("a new state that has met damage gives no serializable reads until the next tick", async (context) => {
  const cluster = await switchedWithDamage(new Disk(context));
  const { replica } = cluster.nodes[VICTIM]!;
  for (let ms = 0; ms < 1_000; ms++) {
    cluster.run(1);
    // What node/backend.ts goes by.
    if (replica.isWhole) assert.deepEqual(readKey(cluster, VICTIM, "key900."), [[textOf("new", 900), 2]]);
  }
  assert.ok(replica.isWhole);
});

test("the hash of the history does not leave out a damaged record", async (context) => {
  const disk = new Disk(context);
  const cluster = await written(disk);
  await disk.flip("old 500!");
  const { replica } = cluster.nodes[VICTIM]!;
  const { revision } = replica.store;
  const right = atOnce(historyHash(cluster.nodes[0]!.replica.store, revision));
  const parts = historyHash(replica.store, revision);
  // As `readInParts` of the door.
  while (replica.isWhole) {
    const { done, value } = parts.next();
    if (done === true) return assert.deepEqual(value, right);
  }
});

test("no root is signed that was computed without a damaged row", async (context) => {
  const disk = new Disk(context);
  const cluster = await written(disk);
  const addRole = (name: string) => cluster.submit(0, { type: "auth", change: { type: "addRole", name } });
  addRole("the first role");
  cluster.run(100);
  await disk.flip("the first role");
  // Its chunk is hashed again for the next checkpoint.
  addRole("another");
  for (let i = 0; i < 40; i++) {
    cluster.submit(0, put("key", "v"));
    cluster.run(10);
  }
  assertGoesOn(cluster, 0);
  cluster.run(3_000);
  const named = cluster.traces.filter(
    ({ event }) => event.kind === "dissented" || event.kind === "convicted",
  );
  assert.deepEqual(named, []);
  assert.ok(cluster.nodes[VICTIM]!.replica.serving);
});

function open(engine: MemoryEngine | LmdbEngine): Store {
  return new Store({ engine, hasher: weakHasher, recentSizeBytes: 3000 });
}

function execute(store: Store, operations: readonly Operation[]): Store {
  store.beginBatch(1);
  for (const each of operations) store.execute(each);
  store.endBatch();
  return store;
}

function kept(store: Store, cid: number): Uint8Array {
  store.captureCheckpoint(cid, NOTHING);
  while (store.work(1000));
  store.keepCheckpoint(cid, NOTHING);
  while (store.work(1000));
  return store.checkpoint()!.root;
}

const HISTORY = [
  op.put("key", "old value"),
  op.put("key", "new value"),
  ...Array.from({ length: 600 }, (_, i) => op.put(`other${i}`, "v")),
];

function assertRightOrDamaged(store: Store): void {
  if (store.isDamaged) return;
  assert.equal(Buffer.from(store.range(rangeOf("key")).kvs[0]!.value).toString(), "new value");
}

test("damage in a local chunk that was compared already does not count as mended", async (context) => {
  const disk = new Disk(context);
  const target = execute(open(disk.engine), HISTORY);
  const older = execute(open(new MemoryEngine()), [...HISTORY, op.put("last", "v")]);
  const newer = execute(open(new MemoryEngine()), [...HISTORY, op.put("last", "v"), op.compact(100)]);
  const gathered = new GatheredState(target);
  const first = new StateInstaller(target, kept(older, 1), gathered, 0);
  const second = new StateInstaller(target, kept(newer, 2), gathered, 1);
  fetchAll(first, older);
  await disk.flip("new value");
  fetchAll(second, newer);
  assert.equal(disk.engine.damagedCount, 1, "the checksum has shown it");
  finishAll(first, 1, NOTHING);
  assertRightOrDamaged(target);
});

test("a staged chunk that is damaged a second time is counted again", async (context) => {
  const disk = new Disk(context);
  const target = execute(open(disk.engine), HISTORY.slice(0, 1));
  // It is marked as wrong, so nothing drops what is found damaged between two transfers.
  const source = execute(open(new MemoryEngine()), HISTORY);
  const root = kept(source, 1);
  const fetch = () => {
    const installer = new StateInstaller(target, root);
    fetchAll(installer, source);
    return installer;
  };
  fetch();
  target.giveUpInstall();
  await disk.flip("new value");
  fetch();
  target.giveUpInstall();
  const installer = fetch();
  await disk.flip("new value");
  finishAll(installer, 1, NOTHING);
  assertRightOrDamaged(target);
});
