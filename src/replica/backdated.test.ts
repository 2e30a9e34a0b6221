/** A leader has one correct member vote for its write, and wants it decided much later, with the time of then. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { decodeValue, valueDigest } from "../consensus/value.ts";
import { attestationOf } from "../gateway/attestation.ts";
import { encodeOperation } from "../store/operation.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { put, TestCluster, testHasher } from "./testing/cluster.ts";
import { Forge, type ForgedValue, WALL_START_MS } from "./testing/forge.ts";

const LIAR = 0;
const CORRECT = [1, 2, 3];
const KEY = "/names/x";

/** A cluster whose leader falls silent but for its heartbeats, with the value that it would like to keep. */
function setUp(signer = LIAR) {
  const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, EXECUTION_RULES);
  const forge = new Forge(cluster.membership);
  let previous: ForgedValue | undefined;
  cluster.alter = (from, _, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || message.type !== "propose") return undefined;
    const encoded = message.value.slice();
    previous = { encoded, value: decodeValue(encoded), digest: valueDigest(testHasher, encoded) };
    return undefined;
  };
  cluster.run(2_000);
  cluster.submit(1, put("key", "v"));
  cluster.run(500);
  cluster.alter = (from, _, bytes) =>
    from === LIAR && decodeMessage(bytes).type !== "heartbeat" ? [] : undefined;
  // Else the others would vote for it at once (consensus/lone-voters.ts).
  cluster.drop = (_, __, bytes) => decodeMessage(bytes).type === "shown";
  const bundle = forge.bundle(LIAR, 1, {
    incarnation: 2,
    signer,
    operations: [encodeOperation(put(KEY, "mine"))],
  });
  const value = forge.value([bundle], { previous, timestampMs: WALL_START_MS + cluster.now });
  const show = (member: number) => {
    cluster.send(LIAR, member, forge.propose(1, value));
    cluster.send(LIAR, member, bundle.message);
  };
  return { cluster, forge, cid: value.value.cid, show };
}

/** When the correct members say the key was written: before and after the leader shows its value to all, so long after the first. */
function attestedAround(keptMs: number) {
  const { cluster, show } = setUp();
  const question = { clusterId: 1n, challenge: "", key: KEY };
  const attested = () =>
    CORRECT.map((member) => attestationOf(cluster.nodes[member]!.replica.store, question).found?.changedAtMs);
  show(1);
  cluster.run(keptMs);
  const before = attested();
  show(2);
  show(3);
  cluster.run(100);
  return { before, after: attested() };
}

test("a write that is kept for a moment has the time of then", () => {
  const { before, after } = attestedAround(500);
  assert.ok(before.every((atMs) => atMs === undefined) && after.every((atMs) => atMs !== undefined));
});

test("a leader cannot keep a vote for its write and have that dated back", () => {
  const { before, after } = attestedAround(4_500);
  assert.deepEqual(after, before);
});

test("nor can it hand over and keep the vote for a claim in a later leader change", () => {
  // Unsigned, so that no other leader proposes it.
  const { cluster, forge, cid, show } = setUp(1);
  show(2);
  cluster.run(20);
  for (const to of CORRECT) cluster.send(LIAR, to, forge.stop(LIAR, 2, cid - 1));
  cluster.run(4_500);
  assert.deepEqual(
    CORRECT.map((member) => cluster.nodes[member]!.replica.lastDecided),
    [cid, cid, cid],
  );
});
