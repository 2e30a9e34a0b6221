/** Correct members get two signed statements that contradict each other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, type Message } from "./messages.ts";

const forge = new Forge(new TestCluster().membership);
const digest = (byte: number) => new Uint8Array(32).fill(byte);
const signature = new Uint8Array(64);

function started(): TestCluster {
  const cluster = new TestCluster();
  cluster.run(200);
  return cluster;
}
const next = (cluster: TestCluster) => cluster.nodes[1]!.replica.lastDecided + 1;

function tellAll(cluster: TestCluster, liar: number, ...messages: Message[]): void {
  for (const message of messages)
    for (const to of [0, 1, 2, 3]) if (to !== liar) cluster.send(liar, to, message);
}

function assertConvicted(cluster: TestCluster, liar: number): void {
  cluster.run(5);
  cluster.drop = (from) => from === liar;
  const id = cluster.submit(1, put("k", ""));
  cluster.run(3_000);
  assert.ok(cluster.results.has(id), "the others go on");
  assert.deepEqual([...cluster.nodes[1]!.replica.cluster.convictions.shutOut], [liar]);
}

for (const isShielded of [false, true]) {
  for (const [kind, make] of Object.entries({
    WRITE: (cid: number, i: number) => forge.write(0, 1, cid, digest(i)),
    ACCEPT: (cid: number, i: number) => forge.accept(0, 1, cid, digest(i)),
    DECIDED: (cid: number, i: number) => forge.decided(0, cid, digest(i)),
    PROPOSE: (cid: number, i: number) =>
      forge.propose(1, forge.value([forge.bundle(0, 1, { content: `${i}` })], { cid })),
  })) {
    test(`two ${kind}s ${isShielded ? "behind an unsigned one convict" : "convict"}`, () => {
      const cluster = started();
      const cid = next(cluster);
      if (isShielded) tellAll(cluster, 0, { ...make(cid, 1), signature });
      tellAll(cluster, 0, make(cid, 1), make(cid, 2));
      assertConvicted(cluster, 0);
    });
  }

  test(`a leader that splits the others ${isShielded ? "behind an unsigned WRITE is convicted" : "is convicted"}`, () => {
    const cluster = started();
    for (const to of [1, 2, 3]) {
      const value = forge.value([], { timestampMs: forge.value([]).value.timestampMs + to });
      if (isShielded) cluster.send(0, to, { ...forge.write(0, 1, 1, value.digest), signature });
      cluster.send(0, to, forge.propose(1, value));
    }
    assertConvicted(cluster, 0);
  });
}

test("a PROPOSE against the leader's own WRITE convicts where the value came from the voters", () => {
  const cluster = started();
  cluster.drop = (from, to, bytes) => from !== 0 && to !== 3 && decodeMessage(bytes).type === "write";
  const one = forge.value([]);
  const other = forge.value([], { timestampMs: one.value.timestampMs + 1 });
  cluster.send(0, 1, forge.propose(1, one));
  cluster.send(0, 3, forge.write(0, 1, 1, one.digest));
  cluster.send(0, 3, { type: "value", cid: 1, value: one.encoded });
  cluster.run(2);
  cluster.send(0, 3, forge.propose(1, other));
  assertConvicted(cluster, 0);
});
