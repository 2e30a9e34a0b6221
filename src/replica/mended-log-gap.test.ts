/** A master whose history begins behind every checkpoint needs a newer one to mend its state, and an idle cluster makes none unasked. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { Table } from "../store/engine.ts";
import { op } from "../store/test-kit.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";

const VICTIM = 2;
const EVERYTHING = [new Uint8Array(0), new Uint8Array(16).fill(255), 1_000] as const;

function write(cluster: TestCluster, key: string): void {
  cluster.submit(0, put(key, "v"));
  cluster.run(15);
}

function written(checkpointInstances: number): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances }, [], undefined, FIRST_RULES);
  cluster.run(300);
  for (let i = 0; i < 40; i++) write(cluster, `key${i}.`);
  return cluster;
}

/** The last instance comes to the state on disk, and not to the log. */
function losePowerAfterWrite(cluster: TestCluster): void {
  const victim = cluster.nodes[VICTIM]!;
  cluster.stallDisk(VICTIM, true);
  write(cluster, "last");
  cluster.crash(VICTIM);
  victim.asked = victim.durable;
  cluster.stallDisk(VICTIM, false);
}

function assertMended(cluster: TestCluster): void {
  const { replica } = cluster.nodes[VICTIM]!;
  const isFound = ({ event }: (typeof cluster.traces)[number]) =>
    ["damaged", "diverged"].includes(event.kind);
  cluster.run(1_000);
  assert.ok(cluster.traces.some(isFound), "it is found");
  for (let s = 0; s < 30 && !replica.serving; s++) cluster.run(1_000);
  assert.ok(replica.serving, "it serves again");
  assertGoesOn(cluster, VICTIM);
}

for (const checkpointInstances of [32, 4096]) {
  const where = checkpointInstances === 32 ? "behind a checkpoint" : "before there is any checkpoint";

  test(`damage that is met just after a loss of power is mended where nobody writes, ${where}`, () => {
    const cluster = written(checkpointInstances);
    losePowerAfterWrite(cluster);
    cluster.submit(0, op.put("key5.", "", { ignoreValue: true }));
    cluster.run(15);
    cluster.start(VICTIM);
    const { engine } = cluster.nodes[VICTIM]!;
    const records = engine.range(Table.record, ...EVERYTHING);
    engine.delete(Table.record, records.find(({ value }) => toByteString(value).includes("key5."))!.key);
    assertMended(cluster);
  });

  test(`a wrong state whose last instance the log has lost is mended where nobody writes, ${where}`, () => {
    const cluster = written(checkpointInstances);
    const { store } = cluster.nodes[VICTIM]!.replica;
    store.beginBatch(store.timeMs);
    store.execute(put("flipped", "bit"));
    store.endBatch();
    losePowerAfterWrite(cluster);
    cluster.start(VICTIM);
    assertMended(cluster);
  });
}
