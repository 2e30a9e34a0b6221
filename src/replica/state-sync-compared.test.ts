/** State transfer to a member that has most of the state: comparing it must not take longer than checkpoints last. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import { noteCompared } from "../store/test-kit.ts";
import { decodeRequest } from "./state-requests.ts";
import { TestCluster } from "./testing/cluster.ts";
import { transfers } from "./testing/transfers.ts";
import { overwriteKeys } from "./testing/writes.ts";

const VICTIM = 3;
/** Instances between checkpoints. */
const EVERY = 4;

/** The victim has some chunks, and is back after so long that only a state helps. */
function withVictimBack(): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  overwriteKeys(cluster, 2 * EVERY, 40);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 4 * EVERY);
  cluster.start(VICTIM);
  return cluster;
}

test("what was compared for one checkpoint is not compared again for those that take its place", () => {
  const cluster = withVictimBack();
  const compared = noteCompared(cluster.nodes[VICTIM]!.replica.store);
  cluster.drop = (_from, _to, bytes) => {
    const message = decodeMessage(bytes);
    return message.type === "stateReply" && decodeRequest(message.request)?.type === "chunkPart";
  };
  for (let i = 0; i < 3; i++) {
    cluster.run(600);
    overwriteKeys(cluster, EVERY);
  }
  cluster.drop = () => false;
  cluster.run(1_000);
  assert.ok(transfers(cluster, "start") >= 3);
  assert.equal(transfers(cluster, "done"), 1);
  assert.equal(compared.filter((chunk) => chunk === 1).length, 1, "a chunk that has not changed");
});

test("a long comparison goes on in each turn of work, and waits for no tick", (context) => {
  const slices = 100;
  const cluster = withVictimBack();
  const { requests } = StateInstaller.prototype;
  const slicedAtMs: number[] = [];
  // As with a large state, most of which is here: there is nothing to ask for, again and again.
  context.mock.method(
    StateInstaller.prototype,
    "requests",
    function (this: StateInstaller, countMax: number) {
      if (slicedAtMs.length === slices) return requests.call(this, countMax);
      slicedAtMs.push(cluster.now);
      return [];
    },
  );
  // A test cluster gives each member a turn every millisecond, a master only one that asks for it.
  const askedAtMs = new Set<number>();
  cluster.observe = (member, { type }) => {
    if (member === VICTIM && type === "moreWork") askedAtMs.add(cluster.now);
  };
  cluster.run(1_500);
  assert.equal(transfers(cluster, "done"), 1);
  const tookMs = slicedAtMs.at(-1)! - slicedAtMs[0]!;
  assert.ok(tookMs <= slices, `${tookMs} ms`);
  assert.ok(
    slicedAtMs.every((atMs) => askedAtMs.has(atMs)),
    "each slice asks for the next turn",
  );
});
