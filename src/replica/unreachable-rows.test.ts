/** A damaged key that is still in order, but that LMDB's search does not lead to. With one bit that is really flipped. */
import assert from "node:assert/strict";
import { closeSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { readU53 } from "../base/bytes.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { RECORD_KEY_SIZE_BYTES } from "../store/record.ts";
import { op } from "../store/test-kit.ts";
import { BRANCH, LEAF, MasterOnDisk, PAGE_SIZE_BYTES, VICTIM } from "./test-on-disk.test.ts";
import { put, readKey } from "./testing/cluster.ts";
import { writeKeys } from "./testing/writes.ts";

/** The victim, started again where its process would end. */
class Master extends MasterOnDisk {
  async run(seconds: number, eachSecond = () => {}): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      try {
        this.cluster.run(1_000);
        eachSecond();
        await this.state!.engine.flushed();
      } catch (error) {
        if (!this.hasFailed) throw error;
      }
      if (this.hasFailed) await this.restart();
    }
  }

  /** Flips a bit of the revision in a key of such a page, in all copies of that page. Gives the revision that it had. */
  flip(kind: number, place: number, bit: number, isFit: (revision: number) => boolean): number {
    const file = openSync(join(this.dataDir, "state", "data.mdb"), "r+");
    const bytes = readFileSync(file);
    let chosen = 0;
    for (let page = bytes.length - PAGE_SIZE_BYTES; page > PAGE_SIZE_BYTES; page -= PAGE_SIZE_BYTES) {
      if (bytes.readUInt16LE(page + 18) !== kind || bytes.readUInt16LE(page + 20) <= 2 * place) continue;
      const node = page + 24 + bytes.readUInt16LE(page + 24 + 2 * place);
      if (bytes.readUInt16LE(node + 6) !== RECORD_KEY_SIZE_BYTES) continue;
      const revision = readU53(bytes, node + 8);
      if (chosen === 0 && isFit(revision)) chosen = revision;
      if (revision === chosen) writeSync(file, Uint8Array.of(bytes[node + 15]! ^ bit), 0, 1, node + 15);
    }
    closeSync(file);
    assert.ok(chosen > 0, "there is such a key");
    return chosen;
  }

  get damagedCount(): number {
    return this.cluster.traces.filter(({ event }) => event.kind === "damaged").length;
  }
}

/** The key `key<n>` is of revision n, for odd ones; the even ones are compacted away. */
async function written(context: TestContext): Promise<Master> {
  const master = new Master(context);
  const { cluster } = master;
  await master.restart();
  cluster.run(300);
  for (let revision = 2; revision < 600; revision++) {
    cluster.submit(0, put(revision % 2 ? `key${revision}` : "goes", "v".repeat(100)));
    if (revision % 16 === 0) cluster.run(10);
  }
  cluster.submit(0, op.compact(599));
  writeKeys(cluster, 40);
  await master.run(2);
  return master;
}

test("the first key of a page, damaged and still in order, does not bring transfers without end", async (context) => {
  const master = await written(context);
  await master.restart(() => master.flip(LEAF, 0, 1, (at) => at % 2 === 1 && at > 100 && at < 500));
  await master.run(20);
  const before = master.damagedCount;
  let servingCount = 0;
  await master.run(30, () => (servingCount += Number(master.cluster.nodes[VICTIM]!.replica.serving)));
  assert.equal(master.damagedCount, before, "it is mended");
  assert.equal(servingCount, 30);
});

test("a damaged key in a page above the rows does not hide a record for good", async (context) => {
  const master = await written(context);
  const { cluster } = master;
  let revision = 0;
  await master.restart(() => {
    for (let place = 2; revision === 0; place++) {
      try {
        revision = master.flip(BRANCH, place, 2, (at) => at % 4 === 1 && at > 100 && at < 500);
      } catch (error) {
        if (place > 20) throw error;
      }
    }
  });
  let readCount = 0;
  const read = () => {
    const { replica } = cluster.nodes[VICTIM]!;
    try {
      if (replica.serving) readCount += readKey(cluster, VICTIM, `key${revision}`).length;
    } catch (error) {
      // As the door does.
      if (!(error instanceof EngineCorruptError)) throw error;
      replica.store.noteDamage();
    }
  };
  await master.run(20, read);
  readCount = 0;
  await master.run(30, read);
  assert.equal(readCount, 30);
});
