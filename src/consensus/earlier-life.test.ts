/** A bundle that a member signed before its restart, and that only a liar has got. No leader owes it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { CHECKPOINT_ASKED_MS } from "../replica/cluster-state.ts";
import { put, TestCluster, testSigner } from "../replica/testing/cluster.ts";
import { assertGoesOn } from "../replica/testing/going-on.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { stopStatement } from "./statements.ts";

const [WRITER, RESTARTED, LIAR] = [1, 2, 3];
const DURATION_MS = 5_000;

/** The liar gives the bundle back to its origin, and always asks for the next leader. Returns how many have fallen. */
function leadersFallen(sizeBytes: number): number {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  assertGoesOn(cluster, RESTARTED);
  for (let i = 0; i < DEFAULT_OPTIONS.certifyInstances; i++) assertGoesOn(cluster, WRITER);
  cluster.run(CHECKPOINT_ASKED_MS);
  // Else the restarted one would ask for it, in a bundle that displaces the old one.
  cluster.submit(LIAR, { type: "askCheckpoint" });
  cluster.run(100);
  let undecided: Uint8Array | undefined;
  cluster.drop = (from, _, bytes) => {
    if (from !== RESTARTED || decodeMessage(bytes).type !== "bundle") return false;
    undecided = bytes.slice();
    return true;
  };
  cluster.submit(RESTARTED, put("last", "x".repeat(sizeBytes)));
  cluster.run(3);
  cluster.crash(RESTARTED);
  cluster.drop = () => false;
  cluster.start(RESTARTED);
  for (let i = 0; i < DEFAULT_OPTIONS.certifyInstances; i++) assertGoesOn(cluster, WRITER);
  const restarted = cluster.nodes[RESTARTED]!.replica;
  const liar = cluster.nodes[LIAR]!.replica;
  // A large one is owed once a quorum holds it. As leader its origin would propose it then, and that would be the end of it.
  cluster.alter = (from, to, bytes) => {
    if (from !== LIAR || to !== RESTARTED || restarted.isLeading) return undefined;
    const message = decodeMessage(bytes);
    if (message.type !== "heartbeat") return undefined;
    const held = message.held.with(RESTARTED, { incarnation: 1, seq: 100 });
    return [encodeMessage({ ...message, held }).slice()];
  };
  cluster.send(LIAR, RESTARTED, undecided!);
  const before = liar.regency;
  for (let ms = 0; ms < DURATION_MS; ms += 100) {
    const [regency, decided] = [liar.regency + 1, liar.lastDecided];
    const signature = testSigner(LIAR).sign(stopStatement(cluster.membership.digest, regency, decided));
    for (let to = 0; to < LIAR; to++)
      cluster.send(LIAR, to, { type: "stop", regency, decided, mayNotVote: false, signature });
    cluster.submit(WRITER, put("key", "v"));
    cluster.run(100);
  }
  assertGoesOn(cluster, RESTARTED);
  return liar.regency - before;
}

test("a member blames no leader for a bundle of its earlier life that a liar gives back to it", () => {
  assert.deepEqual([leadersFallen(1), leadersFallen(17_000)], [0, 0]);
});
