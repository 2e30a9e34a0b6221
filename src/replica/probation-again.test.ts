/** A probation that is over stays so, also where a loss of power takes the state that came by transfer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { LogRecord } from "./contract.ts";
import { TestCluster } from "./testing/cluster.ts";
import { assertGoesOn, change } from "./testing/going-on.ts";
import { losePowerOnceHealthy } from "./testing/lost-disks.ts";
import { transfers } from "./testing/transfers.ts";
import { writeKeys } from "./testing/writes.ts";

const [LEADER, SECOND, FIRST] = [0, 2, 3];

/** The first loses its disk, and its probation ends on a state that its engine has not written yet. */
function endProbation(isInLaterView = false) {
  const cluster = new TestCluster(
    4,
    { certifyInstances: 4, checkpointInstances: 32 },
    [],
    undefined,
    FIRST_RULES,
  );
  cluster.run(1_300);
  writeKeys(cluster, 8);
  // Any master can keep a run of the first instances.
  const { history, pastBodies } = cluster.nodes[SECOND]!.replica.seat as Core;
  const instances = [1, 2, 3, 4]
    .map((cid) => history.get(cid)!)
    .map((kept) => ({ value: kept.encodedValue, bundles: pastBodies.of(kept)! }));
  const certificate = history.certify(4)!;
  const oldRun = encodeMessage({ type: "decisions", first: 1, instances, links: [], certificate }).slice();
  if (isInLaterView) change(cluster, LEADER, [0, 1, 2, 3]);
  writeKeys(cluster, 88);
  let reminder: Uint8Array | undefined;
  // A process cuts its log only when the state is written.
  const log: LogRecord[] = [];
  cluster.observe = (member, output) => {
    if (member === FIRST && output.type === "append") log.push(output);
    if (member !== SECOND || output.type !== "send" || output.to !== FIRST) return;
    if (!isInLaterView && decodeMessage(output.bytes).type === "reminder") reminder ??= output.bytes.slice();
  };
  cluster.kill(FIRST);
  const node = cluster.nodes[FIRST]!;
  Object.assign(node, { log: [], durable: 0, asked: 0, engine: new MemoryEngine({ crashable: true }) });
  cluster.start(FIRST, "uncertain");
  node.engine.sync = () => {};
  for (let ms = 0; ms < 5_000 && node.replica.hasLostPromises; ms += 10) cluster.run(10);
  cluster.run(50);
  assert.ok(!node.replica.hasLostPromises && transfers(cluster, "done", FIRST) === 1);
  const losePower = () => {
    node.log = [...log];
    cluster.crash(FIRST);
    node.engine = node.engine.crash();
    cluster.start(FIRST);
    assert.ok(isInLaterView || !node.replica.hasLostPromises);
  };
  return { cluster, reminder: reminder!, oldRun, losePower };
}

test("what a master forgot with its disk does not stop the cluster when the next one loses its disk, where nobody lies", () => {
  const { cluster, losePower } = endProbation();
  losePower();
  cluster.run(5);
  cluster.kill(SECOND);
  cluster.start(SECOND, "lost");
  assertGoesOn(cluster, LEADER, 60_000);
});

test("nor can a liar that begins later put it on probation again", () => {
  const { cluster, reminder, losePower } = endProbation();
  losePower();
  cluster.drop = (from, _, bytes) => from === SECOND && bytes !== reminder;
  cluster.send(SECOND, FIRST, reminder);
  assertGoesOn(cluster, LEADER, 60_000);
});

test("nor by an old run of decisions before that", () => {
  const { cluster, reminder, oldRun, losePower } = endProbation();
  losePower();
  cluster.drop = (from, _, bytes) => from === SECOND && bytes !== reminder && bytes !== oldRun;
  cluster.send(SECOND, FIRST, oldRun);
  cluster.send(SECOND, FIRST, reminder);
  assertGoesOn(cluster, LEADER, 60_000);
});

test("nor do two losses of power in a later view", () => {
  const { cluster, losePower } = endProbation(true);
  losePower();
  cluster.run(1);
  losePower();
  cluster.kill(SECOND);
  cluster.start(SECOND, "lost");
  assertGoesOn(cluster, LEADER, 60_000);
});

test("a master does not say that it has its vote again before the end of its probation is on its disk", () => {
  const cluster = new TestCluster(4, {}, [], undefined, FIRST_RULES);
  assertGoesOn(cluster, LEADER);
  cluster.kill(FIRST);
  cluster.start(FIRST, "uncertain");
  cluster.run(1);
  cluster.stallDisk(FIRST, true);
  losePowerOnceHealthy(cluster, FIRST);
  cluster.start(FIRST);
  cluster.drop = (from) => from === SECOND;
  assertGoesOn(cluster, LEADER, 60_000);
});
