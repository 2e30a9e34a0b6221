import assert from "node:assert/strict";
import { test } from "node:test";
import { RATION_BYTES_PER_SECOND, RATION_MS_PER_SECOND } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";

test("peers earn what is decided, once", () => {
  const cluster = new TestCluster();
  const earned = () =>
    [...cluster.nodes[0]!.replica.takeRations(20).values()].map(({ sizeBytes }) =>
      Math.round(sizeBytes / 10_000),
    );
  cluster.run(200);
  cluster.submit(1, put("k", "x".repeat(10_000)));
  cluster.run(50);
  assert.deepEqual(earned().slice(1), [1, 2, 2]);
  assert.deepEqual(earned(), [0, 0, 0, 0]);
});

test("a member that does not serve yet gives each other one a part of its time, whatever the bytes", () => {
  const cluster = new TestCluster();
  const ration = () => cluster.nodes[0]!.replica.takeRations(3_000).get(1)!;
  const { sizeBytes, timeMs } = ration();
  assert.deepEqual(
    [sizeBytes, Math.round(timeMs) + 3 * RATION_MS_PER_SECOND],
    [Number.POSITIVE_INFINITY, 1_000],
  );
  cluster.run(200);
  assert.deepEqual(ration(), { sizeBytes: 0, timeMs: Number.POSITIVE_INFINITY });
});

test("an origin cannot have a member hand over more than its ration", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(200);
  let handedBytes = 0;
  cluster.drop = (from, to, { length }) => {
    if (from === 1 && to === 0) handedBytes += length;
    return length > 10_000 && to === 0;
  };
  for (let seq = 1; seq <= 60; seq++) {
    cluster.send(
      3,
      1,
      forge.bundle(3, seq, { operations: [new Uint8Array(seq === 1 ? 1 : 200_000)] }).message,
    );
  }
  cluster.run(2_000);
  assert.ok(handedBytes > 2 << 20 && handedBytes < 2 * RATION_BYTES_PER_SECOND, `${handedBytes}`);
});
