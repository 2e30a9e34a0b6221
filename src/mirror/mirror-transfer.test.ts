/** The mirror reads its snapshot between the master's turns, also while that one puts another state in place. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "../store/engine.ts";
import { recordKey } from "../store/record.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";
import { fetchAll, op } from "../store/test-kit.ts";
import { checkpointOf, execute, open, PROOF } from "../store/test-states.test.ts";
import { Mirror } from "./mirror.ts";

const KEYS = 3_000;

function written(engine: MemoryEngine, times: number): Store {
  const store = open(engine);
  const puts = Array.from({ length: KEYS }, (_, i) => op.put(`key${i}`, "v"));
  for (let i = 0; i < times; i++) execute(store, 1, puts);
  return store;
}

test("a state that is put in place while the mirror's snapshot is planned is not taken for damaged", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const engine = new MemoryEngine();
  const [late, other] = [written(engine, 1), written(new MemoryEngine(), 2)];
  execute(other, 1, [op.compact(other.revision)]);
  const { root } = checkpointOf(other, 1);
  let isWhole = true;
  let isEnded = false;
  let isPlanning = false;
  const leasesById = late.leasesById.bind(late);
  late.leasesById = () => {
    isPlanning = true;
    return leasesById();
  };
  const mirror = new Mirror({
    program: join(folder, "none"),
    folder,
    store: () => (isWhole ? late : undefined),
    logger: { info: () => {}, warn: () => (isEnded = true) },
  });
  context.after(() => mirror.stop());
  mirror.start();
  while (!isPlanning) await nextTurn();

  isWhole = false;
  const installer = new StateInstaller(late, root);
  fetchAll(installer, other);
  for (const _ of installer.finish(1, PROOF)) {
    // The first old records are gone: here a master waits for its disk, or lets others have their turn.
    while (engine.get(Table.record, recordKey(2, 0)) === undefined && !isEnded) await nextTurn();
  }
  assert.ok(isEnded);
  assert.equal(late.revision, other.revision);
  assert.ok(!late.isDamaged);
});
