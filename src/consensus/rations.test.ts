import assert from "node:assert/strict";
import { test } from "node:test";
import { RATION_BYTES_PER_SECOND, RATION_MS_PER_SECOND } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";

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

test("correct peers earn all their short messages but heartbeats and fences, and not many more", () => {
  const cluster = new TestCluster();
  const { replica } = cluster.nodes[1]!;
  cluster.run(200);
  replica.takeRations(200);
  const sent = [0, 0, 0, 0];
  cluster.drop = (from, to, bytes) => {
    if (to === 1 && !["heartbeat", "fence"].includes(decodeMessage(bytes).type)) sent[from]! += 1;
    return false;
  };
  for (let i = 0; i < 500; i++) {
    if (i < 100) cluster.submit(i % 4, put("k", "x"));
    cluster.fence(1);
    cluster.run(2);
  }
  const messages = replica.takeRations(1_000).get(0)!.messages.vote;
  assert.ok(messages >= Math.max(...sent) && messages < 3 * sent[0]!, `${messages} for ${sent}`);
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
  ration();
  assert.deepEqual(ration(), {
    sizeBytes: 0,
    timeMs: Number.POSITIVE_INFINITY,
    messages: { vote: 0, bulk: 0 },
  });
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
