import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { recordKey } from "../store/record.ts";
import { Store } from "../store/store.ts";
import { op, weakHasher } from "../store/test-kit.ts";
import { LmdbEngine } from "./lmdb-engine.ts";

/** Makes it 256 revisions less, in place. In its page a key stands behind its length. */
function flipKey(file: string, revision: number): void {
  const bytes = readFileSync(file);
  bytes[bytes.indexOf(Buffer.of(12, 0, ...recordKey(revision, 0))) + 2 + 6]! ^= 1;
  writeFileSync(file, bytes, { flag: "r+" });
}

test("a flipped bit in the key of garbage hides no record from a compaction, and is noticed", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-compaction-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const compacted = async (flipped?: number) => {
    const path = join(folder, `flipped-${flipped}`);
    const engine = new LmdbEngine({ path });
    const store = new Store({ engine, hasher: weakHasher });
    store.beginBatch(1);
    for (let revision = 2; revision < 400; revision++)
      store.execute(op.put(revision % 2 ? `stays${revision}` : "goes", "v"));
    store.execute(op.compact(store.revision));
    store.endBatch();
    await engine.flushed();
    if (flipped !== undefined) flipKey(join(path, "data.mdb"), flipped);
    store.captureCheckpoint(1, new Uint8Array(0));
    while (store.work(256));
    await engine.close();
    return { root: store.computedCheckpoint(1)!.root, damaged: engine.damagedCount };
  };
  const { root } = await compacted();
  for (let revision = 330; revision <= 340; revision += 2)
    assert.deepEqual(await compacted(revision), { root, damaged: 1 });
});
