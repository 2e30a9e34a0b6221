/** To copy, encrypt and write a part of a state takes longer than it is charged for: that is for those who need it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { STATE_PART_SIZE_BYTES } from "../base/limits.ts";
import type { Core } from "../consensus/core.ts";
import { DEAR_BYTES_PER_UNIT } from "../consensus/costs.ts";
import { encodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const [SERVER, ASKER] = [1, 3];
const MIB = 2 ** 20;

/** With a checkpoint whose first chunk has several parts. */
function serving() {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  const { replica } = cluster.nodes[SERVER]!;
  const { budget, logBudget } = replica.seat as Core;
  const write = (value: string) => {
    cluster.submit(0, put("k", value));
    cluster.run(50);
  };
  cluster.run(50);
  write("x".repeat(900_000));
  for (let i = 0; i < 100; i++) write("x");
  const ask = (offsetBytes: number) => {
    const request = encodeRequest({ type: "chunkPart", chunk: 0, offsetBytes });
    cluster.send(ASKER, SERVER, { type: "stateRequest", cid: replica.store.checkpoint()!.cid, request });
  };
  return { cluster, budget, logBudget, replica, write, ask };
}

test("the same part of a state is given again no faster than what is read from the log", () => {
  const { cluster, budget, logBudget, ask } = serving();
  for (const each of [budget, logBudget]) each.charge(ASKER, each.left(ASKER, cluster.now));
  let sizeBytes = 0;
  cluster.drop = (_from, to) => to === ASKER;
  cluster.observe = (member, output) => {
    if (member === SERVER && output.type === "send" && output.to === ASKER) sizeBytes += output.bytes.length;
  };
  for (let turn = 0; turn < 500; turn++) {
    // Another offset makes no other part.
    ask(turn);
    cluster.run(2);
  }
  assert.ok(sizeBytes > 10 * MIB && sizeBytes < 40 * MIB, `${Math.round(sizeBytes / MIB)} MiB a second`);
  const leftBytes = logBudget.left(ASKER, cluster.now) * DEAR_BYTES_PER_UNIT;
  assert.ok(sizeBytes + leftBytes < 40 * MIB, "and not beside that");
});

test("a part is cheap the first time, dear also in the next checkpoint, and cheap again after a minute", (context) => {
  const { cluster, budget, replica, write, ask } = serving();
  const isDear = (part: number) => {
    const { mock } = context.mock.method(budget, "charge");
    // It is read for somebody else.
    replica.store.chunkPart(0, 0, 1);
    ask(part * STATE_PART_SIZE_BYTES);
    cluster.run(10);
    const units = mock.calls.reduce((sum, call) => sum + call.arguments[1], 0);
    mock.restore();
    assert.ok(units > 1, "it is answered");
    return units > 5;
  };
  assert.deepEqual([0, 1, 0].map(isDear), [false, false, true]);
  const { cid } = replica.store.checkpoint()!;
  for (let i = 0; i < 8; i++) write("y");
  assert.ok(replica.store.checkpoint()!.cid > cid);
  assert.deepEqual([1, 2].map(isDear), [true, false]);
  cluster.now += 60_000;
  assert.equal(isDear(0), false);
});
