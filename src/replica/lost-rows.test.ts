/** Rows that no checksum misses: with one bit that is really flipped, in the number of rows that a page of LMDB says it has. */
import assert from "node:assert/strict";
import { closeSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { readU53 } from "../base/bytes.ts";
import { atOnce } from "../base/steps.ts";
import { FILE_VERSION, SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { RECORD_KEY_SIZE_BYTES } from "../store/record.ts";
import { op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { LEAF, MasterOnDisk, PAGE_SIZE_BYTES, VICTIM } from "./test-on-disk.test.ts";
import { put, readKey } from "./testing/cluster.ts";
import { writeKeys } from "./testing/writes.ts";

const KEYS = 1_000;
const ROW_KEY_SIZE_BYTES = 8;

class Master extends MasterOnDisk {
  get replica() {
    return this.cluster.nodes[VICTIM]!.replica;
  }

  write(count: number, operationOf: (i: number) => Operation): void {
    for (let i = 0; i < count; i++) {
      this.cluster.submit(0, operationOf(i));
      if (i % 16 === 0) this.cluster.run(10);
    }
    this.cluster.run(100);
  }

  /** Has a page, in all its copies, end before its last row, whose key begins with a number that fits. Gives that number. */
  loseRow(keySizeBytes: number, isFit: (number: number) => boolean): number {
    const file = openSync(join(this.dataDir, "state", "data.mdb"), "r+");
    const bytes = readFileSync(file);
    let chosen = 0;
    for (let page = bytes.length - PAGE_SIZE_BYTES; page > PAGE_SIZE_BYTES; page -= PAGE_SIZE_BYTES) {
      const lower = bytes.readUInt16LE(page + 20);
      if (bytes.readUInt16LE(page + 18) !== LEAF || lower % 4 !== 2 || lower < 6) continue;
      const node = page + 24 + bytes.readUInt16LE(page + 22 + lower);
      if (bytes.readUInt16LE(node + 6) !== keySizeBytes) continue;
      const number = readU53(bytes, node + 8);
      if (chosen === 0 && isFit(number)) chosen = number;
      if (number === chosen) writeSync(file, Uint8Array.of(lower ^ 2), 0, 1, page + 20);
    }
    closeSync(file);
    assert.ok(chosen > 0, "there is such a page");
    return chosen;
  }

  /** For how long linearizable reads find something wrong. */
  wrongMs(isRight: () => boolean): number {
    const { cluster, replica } = this;
    let total = 0;
    for (let ms = 0; ms < 5_000; ms += 5) {
      const id = replica.serving ? cluster.fence(VICTIM) : undefined;
      cluster.run(5);
      if (id !== undefined && cluster.results.get(id) === "fenced" && replica.serving && !isRight())
        total += 5;
    }
    assert.ok(replica.serving);
    return total;
  }
}

async function started(context: TestContext): Promise<Master> {
  const master = new Master(context);
  await master.restart();
  master.cluster.run(300);
  return master;
}

/** Each key was written twice, and the newer record of one is lost. */
async function withoutRecord(context: TestContext, keepsIndex: boolean) {
  const master = await started(context);
  for (const age of ["old", "new"]) master.write(KEYS, (i) => put(`key${i}.`, age.padEnd(100 + (i % 50))));
  writeKeys(master.cluster, 40);
  let revision = 0;
  const isNew = (at: number) => at > KEYS + 100 && at < 2 * KEYS - 100;
  await master.restart(() => (revision = master.loseRow(RECORD_KEY_SIZE_BYTES, isNew)), keepsIndex);
  return { master, revision, key: `key${revision - KEYS - 2}.` };
}

/** Undefined where that meets damage, or the state may not be read. */
function unlessDamaged<T>({ replica }: Master, read: () => T): T | undefined {
  try {
    const result = read();
    return replica.isWhole ? result : undefined;
  } catch (error) {
    if (error instanceof EngineCorruptError) return undefined;
    throw error;
  }
}

test("a record that its page has lost does not bring back the value before", async (context) => {
  const { master, key } = await withoutRecord(context, false);
  const isRight = () => readKey(master.cluster, VICTIM, key)[0]![0].startsWith("new");
  assert.equal(master.wrongMs(isRight), 0);
});

test("a lease that its page has lost is not said to be gone", async (context) => {
  const master = await started(context);
  master.write(KEYS, (i) => op.grant(BigInt(i + 1), 1_000));
  writeKeys(master.cluster, 40);
  const isLease = (number: number) => number < 2 ** 48 + KEYS - 100;
  await master.restart(() => master.loseRow(ROW_KEY_SIZE_BYTES, isLease), true);
  const isRight = () => master.replica.store.leases().length === KEYS;
  assert.equal(master.wrongMs(isRight), 0);
});

test("a snapshot does not leave out a key whose record its page has lost", async (context) => {
  const { master, key } = await withoutRecord(context, true);
  const bytes = unlessDamaged(master, () => {
    const file = new SnapshotFile(master.replica.store, FILE_VERSION);
    atOnce(file.plan());
    return Buffer.concat([...file.pieces()].filter((piece) => piece !== undefined));
  });
  if (bytes !== undefined) assert.equal(bytes.toString("latin1").split(key).length - 1, 2, "both versions");
});

test("a watch does not pass over a record that its page has lost", async (context) => {
  const { master, revision } = await withoutRecord(context, true);
  for (const [from, to] of [
    [revision - 1, revision + 1],
    [revision, revision + 1],
    [revision - 1, revision],
  ] as const) {
    const events = unlessDamaged(master, () => master.replica.store.events(from, to));
    if (events !== undefined) assert.equal(events.length, to - from + 1);
  }
});

test("a snapshot does not bring back a key whose deletion its page has lost", async (context) => {
  const master = await started(context);
  master.write(KEYS, (i) => put(`key${i}.`.padEnd(20 + (i % 70)), "v"));
  master.write(KEYS, (i) => op.delete(`key${i}.`.padEnd(20 + (i % 70))));
  writeKeys(master.cluster, 40);
  const isDeletion = (at: number) => at > KEYS + 100 && at < 2 * KEYS - 100;
  await master.restart(() => master.loseRow(RECORD_KEY_SIZE_BYTES, isDeletion), true);
  const file = new SnapshotFile(master.replica.store, FILE_VERSION);
  atOnce(file.plan());
  assert.ok(file.isGone);
});
