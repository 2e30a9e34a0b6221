import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { KeyOrderError } from "../storage/lmdb-order.ts";
import { Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { Store } from "../store/store.ts";
import { op, weakHasher } from "../store/test-kit.ts";
import type { Logger } from "./logger.ts";
import { openState } from "./member-state.ts";

const base = mkdtempSync(join(tmpdir(), "kmmr-damaged-keys-"));
after(() => rmSync(base, { recursive: true }));
const quiet = () => {};
const logger: Logger = { debug: quiet, info: quiet, warn: quiet, error: quiet, component: () => logger };

function open(dataDir: string, onError: (error: unknown) => void = quiet) {
  return openState({ dataDir, logger, onError }, (engine) => new Store({ engine, hasher: weakHasher }));
}

/** An open state whose even revisions are garbage, and in whose file the key of a record has become another. */
async function damaged(revision: number, key: Uint8Array) {
  const dataDir = mkdtempSync(join(base, "m"));
  const errors: unknown[] = [];
  const state = await open(dataDir, (error) => errors.push(error));
  const { made: store } = state;
  store.beginBatch(1);
  for (let next = 2; next < 400; next++) store.execute(op.put(next % 2 ? `stays${next}` : "goes", "v"));
  store.execute(op.compact(store.revision));
  store.endBatch();
  await state.engine.flushed();
  const file = join(dataDir, "state", "data.mdb");
  const bytes = readFileSync(file);
  // In its page a key stands behind its length.
  bytes.set(key, bytes.indexOf(Buffer.of(key.length, 0, ...recordKey(revision, 0))) + 2);
  writeFileSync(file, bytes, { flag: "r+" });
  return { ...state, dataDir, errors };
}

function rootOf(store: Store): Uint8Array {
  store.captureCheckpoint(1, new Uint8Array(0));
  for (let steps = 0; store.work(256); steps++) assert.ok(steps < 100, "the checkpoint does not end");
  return store.computedCheckpoint(1)!.root;
}

test("a key that is out of order gives no wrong root and no endless checkpoint: the next start sets the state aside", async () => {
  for (const revision of [318, 319, 320, 332, 333, 336, 338, 382]) {
    for (const bit of [128, 256, 512]) {
      const { made, dataDir, close } = await damaged(revision, recordKey(revision ^ bit, 0));
      assert.throws(() => rootOf(made), KeyOrderError, `${revision} ^ ${bit}`);
      await close();
      assert.ok(existsSync(join(dataDir, "state-suspect")));
      const again = await open(dataDir);
      assert.equal(again.made.revision, 1);
      await again.close();
    }
  }
});

test("a range beside such a key is whole or refused", async () => {
  for (let revision = 330; revision < 346; revision++) {
    const { engine, close } = await damaged(revision, recordKey(revision ^ 256, 0));
    for (let first = 320; first < revision; first++) {
      try {
        assert.equal(engine.range(Table.record, recordKey(first, 0), recordKey(first + 1, 0), 1).length, 1);
      } catch (error) {
        if (!(error instanceof KeyOrderError)) throw error;
      }
    }
    await close();
  }
});

test("a damaged key that is still in order hides no record from a compaction, and is counted", async () => {
  const [sound, other] = [await damaged(332, recordKey(332, 0)), await damaged(332, recordKey(332, 1))];
  assert.deepEqual(rootOf(other.made), rootOf(sound.made));
  assert.deepEqual([sound.engine.damagedCount, other.engine.damagedCount], [0, 1]);
  await Promise.all([sound.close(), other.close()]);
});

test("the process is told to end also where the disk takes no mark for the next start", async () => {
  const { made, dataDir, errors, close } = await damaged(332, recordKey(76, 0));
  mkdirSync(join(dataDir, "state-suspect"));
  assert.throws(() => rootOf(made));
  assert.ok(errors[0] instanceof KeyOrderError);
  await close();
});

test("a bound that is too long for a key is refused before LMDB opens a cursor for it", async () => {
  const { engine, close } = await open(mkdtempSync(join(base, "m")));
  assert.throws(
    () => engine.keys(Table.record, new Uint8Array(5_000), Uint8Array.of(1), 1),
    /bounds of a range/,
  );
  await close();
});
