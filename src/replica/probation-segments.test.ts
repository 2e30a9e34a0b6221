/** What a log says of a probation across a change of members. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { LogRecord } from "./contract.ts";
import { isPlain } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn, change } from "./testing/going-on.ts";
import { losePowerOnceHealthy } from "./testing/lost-disks.ts";
import { writeKeys } from "./testing/writes.ts";

const [LEADER, VICTIM] = [0, 2];

function open(): TestCluster {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  return cluster;
}

test("a master whose oldest segment has the last record of an ended view gives no second WRITE there", () => {
  const [cluster, twin] = [open(), open()];
  const written = new Map<string, Set<string>>();
  const log: LogRecord[] = [];
  cluster.observe = twin.observe = (member, output) => {
    if (member !== VICTIM) return;
    if (output.type === "append") log.push(output);
    if (output.type !== "send" || !isPlain(output.bytes)) return;
    const message = decodeMessage(output.bytes.slice());
    if (message.type !== "write") return;
    const ballot = `${message.regency}:${message.cid}`;
    written.set(ballot, (written.get(ballot) ?? new Set<string>()).add(toByteString(message.digest)));
  };
  writeKeys(cluster, 10);
  // It misses the end of the view, and takes the state of the next one.
  cluster.drop = (_, to) => to === VICTIM;
  cluster.run(1_500);
  writeKeys(cluster, 40);
  change(cluster, 1, [0, 1, 2, 3]);
  writeKeys(cluster, 40);
  cluster.drop = () => false;
  cluster.run(2_000);
  writeKeys(cluster, 40);
  cluster.kill(VICTIM);
  const node = cluster.nodes[VICTIM]!;
  assert.equal(node.succession.membership.viewId, 2);
  assert.ok(!isPlain(node.log[0]!.record), "the first view may be cut off");
  node.log = log.slice(log.findLastIndex(({ record }) => isPlain(record)));
  node.engine = new MemoryEngine();
  cluster.drop = (_, to) => to === VICTIM;
  cluster.start(VICTIM);
  cluster.run(100);
  assert.ok(node.replica.hasLostPromises);
  cluster.kill(VICTIM);
  // The twin stands for a lying leader: it hands out the first decisions, and behind a restart proposes other values.
  twin.kill(VICTIM);
  const { durable, asked, incarnation } = node;
  Object.assign(twin.nodes[VICTIM]!, { log: node.log, durable, asked, incarnation });
  twin.start(VICTIM);
  for (let i = 0; i < 6; i++) {
    twin.submit(LEADER, put("other", `${i}`));
    twin.run(50);
  }
  assert.deepEqual(
    [...written].filter(([, digests]) => digests.size > 1).map(([ballot]) => ballot),
    [],
  );
});

test("a change of members does not make a master say that its probation is over before its disk does", () => {
  const cluster = open();
  assertGoesOn(cluster, LEADER);
  cluster.kill(VICTIM);
  cluster.start(VICTIM, "uncertain");
  const node = cluster.nodes[VICTIM]!;
  cluster.run(1);
  cluster.stallDisk(VICTIM, true);
  writeKeys(cluster, 12);
  cluster.run(500);
  assert.ok(node.replica.hasLostPromises);
  change(cluster, 1, [0, 1, 2, 3]);
  losePowerOnceHealthy(cluster, VICTIM);
  assert.equal(node.succession.membership.viewId, 2);
  cluster.start(VICTIM);
  cluster.drop = (from) => from === 3;
  assertGoesOn(cluster, LEADER, 30_000);
});
