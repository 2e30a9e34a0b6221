/** What is kept of messages for instances to come. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_VALUE_SIZE_BYTES } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { Links } from "../replica/testing/links.ts";
import type { Core } from "./core.ts";
import { expectState, onInstanceMessage } from "./incoming.ts";
import { decodeMessage } from "./messages.ts";

const FAR = 3;

test("a member 10 ms away that was late once votes again under full load", () => {
  const cluster = new TestCluster(4, { certifyInstances: 16, checkpointInstances: 100_000 });
  cluster.run(100);
  const links = new Links(cluster, (from, to) => (from === FAR || to === FAR ? 11 : 1));
  const load = (durationMs: number) => {
    for (let ms = 0; ms < durationMs; ms += 2) {
      cluster.submit(1, put("key", "value"));
      links.agenda.run(2);
    }
  };
  links.keepsBack = (_from, to) => to === FAR;
  load(200);
  links.keepsBack = () => false;
  load(500);
  const said = new Set<string>();
  cluster.observe = (member, output) => {
    if (member === FAR && output.type === "send") said.add(decodeMessage(output.bytes).type);
  };
  load(200);
  assert.ok(said.has("write") && !said.has("decisionsRequest"), [...said].join());
});

test("a liar leaves 160 messages at most, and large ones for the next 8 instances only", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  const { replica } = cluster.nodes[FAR]!;
  const core = replica.seat as Core;
  const flood = (sizeBytes: number) => {
    const value = new Uint8Array(sizeBytes);
    for (let cid = 1; cid < 200; cid++)
      for (let i = 0; i < 10; i++) onInstanceMessage(core, 1, { type: "value", cid, value });
    return replica.holdings().messagesAhead;
  };
  assert.equal(flood(MAX_VALUE_SIZE_BYTES), 64);
  assert.equal(flood(100), 160);
  for (const cid of [20, 0, 30, 0, 100, 0]) {
    expectState(core, cid);
    assert.equal(flood(100), cid === 0 ? 160 : 128, `beside a state of ${cid}`);
  }
});

test("votes that are shown take none of a member's few places far ahead", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  const { replica } = cluster.nodes[FAR]!;
  const vote = new Forge(cluster.membership).write(1, 1, 20, new Uint8Array(32));
  for (const isShown of [true, false]) onInstanceMessage(replica.seat as Core, 1, vote, isShown);
  assert.equal(replica.holdings().messagesAhead, 1);
});
