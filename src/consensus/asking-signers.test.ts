/** The questions to the signers after a leader change must not hold up a member that needs more than one run. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { decodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [LEADER, NEXT, WRITER] = [0, 1, 2];

test("a new leader that lacks two runs loses no question to a signer that it has just asked", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS);
  const write = () => {
    const [id, since] = [cluster.submit(WRITER, put("key", "value")), cluster.now];
    while (!cluster.results.has(id) && cluster.now - since < 1_000) cluster.run(1);
    return cluster.now - since;
  };
  cluster.run(300);
  cluster.drop = (_, to, bytes) => to === NEXT && decodeMessage(bytes).type !== "heartbeat";
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (to !== NEXT || message.type !== "heartbeat") return undefined;
    cluster.send(from, to, { ...message, decided: 0 });
    return [];
  };
  for (let i = 0; i < 300; i++) write();
  cluster.run(5);
  cluster.drop = () => false;
  cluster.alter = () => undefined;
  cluster.handOver(LEADER);
  const tookMs = write();
  assert.ok(tookMs < 60, `${tookMs} ms`);
});
