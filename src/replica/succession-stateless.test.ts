/**
 * The liar helps to end a view while member 2 is away, and signs nothing in the next. Only member 1 has the first state of that, and
 * the newcomer takes none with one signature: member 2 has to finish the view before, with what member 1 alone can give it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { isPlain, wrapAnnouncement } from "./envelope.ts";
import type { SignedChange } from "./signed-change.ts";
import { encodeRequest } from "./state-requests.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";

const LIAR = 0;

interface Missed {
  /** Each is an instance. */
  readonly writes: number;
  readonly sizeBytes?: number;
  readonly checkpointInstances?: number;
}

function endView(missed: Missed): { cluster: TestCluster; signed: SignedChange } {
  const { writes, sizeBytes = 1, checkpointInstances = 8 } = missed;
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances });
  cluster.run(300);
  cluster.kill(2);
  for (let i = 0; i < writes; i++) {
    const id = cluster.submit(1, put(`k${i}`, "v".repeat(sizeBytes)));
    while (!cluster.results.has(id)) cluster.run(1);
  }
  cluster.alter = (from, _to, bytes) => (from === LIAR && !isPlain(bytes) ? [] : undefined);
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(200);
  assert.equal(cluster.nodes[1]!.succession.membership.viewId, 2);
  cluster.join(signed);
  cluster.kill(3);
  cluster.alter = (from) => (from === LIAR ? [] : undefined);
  return { cluster, signed };
}

function restart(cluster: TestCluster): void {
  cluster.crash(1);
  cluster.start(1);
  cluster.run(100);
}

const CASES: Record<string, Missed> = {
  "a few decisions": { writes: 2 },
  "more decisions than are kept": { writes: 100 },
  "more decisions than a message holds": { writes: 170, sizeBytes: 12_000, checkpointInstances: 1024 },
};

for (const [what, missed] of Object.entries(CASES)) {
  for (const restarts of [false, true]) {
    test(`who has missed ${what} finishes the view, however late${restarts ? ", after a restart of the other" : ""}`, () => {
      const { cluster } = endView(missed);
      if (restarts) restart(cluster);
      cluster.now += 120_000;
      cluster.run(100);
      cluster.start(2);
      assertGoesOn(cluster, 1);
    });
  }
}

test("nobody is led into a view of which there is no state to take", () => {
  const { cluster, signed } = endView({ writes: 2 });
  restart(cluster);
  cluster.start(2);
  // The liar's word, and a question that member 1 cannot answer from its log.
  cluster.send(LIAR, 2, wrapAnnouncement([signed]));
  cluster.send(2, 1, { type: "acceptRequest", cid: 1_000 });
  assertGoesOn(cluster, 1);
});

test("questions for the state of the view before are answered within a budget", () => {
  const { cluster } = endView({ writes: 100 });
  restart(cluster);
  const { cid } = cluster.nodes[1]!.succession.store.checkpoint()!;
  const request = encodeRequest({ type: "manifest" });
  let answers = 0;
  cluster.observe = (member, output) => {
    if (member === 1 && output.type === "send" && isPlain(output.bytes)) answers += 1;
  };
  // Few at a time, so that it is the budget that refuses them, and not the length of the queue.
  for (let ms = 0; ms < 200; ms++) {
    for (let i = 0; i < 50; i++) cluster.send(LIAR, 1, { type: "stateRequest", cid, request });
    cluster.run(1);
  }
  assert.ok(answers > 0 && answers < 10_000, `${answers} answers`);
});

for (const restarts of [false, true]) {
  test(`a gap in the log of the only member with the new state is closed by who voted there${restarts ? ", after a restart" : ""}`, () => {
    const cluster = new TestCluster(4, { checkpointInstances: 1024 });
    cluster.run(300);
    // Member 2 votes and never hears what came of it. Member 1 executes that, and its log does not get it.
    const isOutcome = (bytes: Uint8Array) =>
      ["accept", "decided", "decisions"].includes(decodeMessage(bytes).type);
    cluster.drop = (_from, to, bytes) => to === 2 && isOutcome(bytes);
    cluster.stallDisk(1, true);
    cluster.submit(3, put("gap", "v"));
    cluster.run(30);
    const executed = [1, 2].map((member) => cluster.nodes[member]!.replica.lastExecuted);
    assert.deepEqual(executed, [1, 0]);
    cluster.crash(2);
    cluster.crash(1);
    cluster.nodes[1]!.asked = cluster.nodes[1]!.durable;
    cluster.stallDisk(1, false);
    cluster.drop = () => false;
    cluster.start(1);
    cluster.run(300);
    cluster.alter = (from, _to, bytes) => (from === LIAR && !isPlain(bytes) ? [] : undefined);
    const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
    cluster.submit(1, { type: "changeMembers", ...signed });
    cluster.run(3_000);
    assert.equal(cluster.nodes[1]!.succession.membership.viewId, 2);
    cluster.join(signed);
    cluster.kill(3);
    cluster.alter = (from) => (from === LIAR ? [] : undefined);
    if (restarts) restart(cluster);
    cluster.start(2);
    assertGoesOn(cluster, 1);
    assert.deepEqual(readKey(cluster, 4, "gap"), [["v", 1]]);
  });
}
