/** A liar gives no votes, so that all wait for a member that catches up, and gives that one true decisions as late as it will bear. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const [LIAR, LATE] = [2, 3];
const VOTES: ReadonlySet<string> = new Set(["write", "accept", "decided", "propose"]);
const WAIT_MS = DEFAULT_OPTIONS.resendIntervalMs;

/** The first writes have values of these sizes. */
function afterMissed(missedCount: number, firstSizesBytes: readonly number[] = []): TestCluster {
  const cluster = new TestCluster();
  for (const node of cluster.nodes) node.read = (sequence) => node.log[sequence - node.firstSequence]?.record;
  cluster.run(50);
  cluster.kill(LATE);
  for (const sizeBytes of firstSizesBytes) {
    cluster.submit(0, put("large", "x".repeat(sizeBytes)));
    cluster.run(10);
  }
  while (cluster.nodes[0]!.replica.lastDecided < missedCount) {
    cluster.submit(0, put("key", "value"));
    cluster.run(2);
  }
  cluster.run(100);
  return cluster;
}

test("a member that has read a peer's share of its log answers before that one gives it up", () => {
  const cluster = afterMissed(300);
  cluster.start(LATE);
  cluster.run(500);
  let answers = 0;
  cluster.alter = (from, to, bytes) => {
    if (from === 0 && to === LATE && decodeMessage(bytes).type === "decisions") answers++;
    return undefined;
  };
  let longestMs = 0;
  for (let asked = 1; asked <= 20; asked++) {
    const fromMs = cluster.now;
    cluster.send(LATE, 0, { type: "decisionsRequest", from: 1 });
    while (answers < asked && cluster.now - fromMs < WAIT_MS) cluster.run(6);
    assert.equal(answers, asked);
    longestMs = Math.max(longestMs, cluster.now - fromMs);
  }
  assert.ok(longestMs > WAIT_MS / 2, "its share was used up");
});

/** From the late member's start to the first write. The first answer of each correct member takes `firstMs`. */
function withoutWriteMs(cluster: TestCluster, firstMs: number): number {
  const answered = new Set<number>();
  const held: { readonly from: number; readonly atMs: number; readonly bytes: Uint8Array }[] = [];
  let delayMs = 0;
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from === LATE && to !== LIAR && type === "decisionsRequest") delayMs = 0;
    // It keeps out of sight until the correct ones have been asked.
    if (from === LIAR && (VOTES.has(type) || (to === LATE && answered.size < 2))) return [];
    if (type !== "decisions" || to !== LATE || answered.has(from)) return undefined;
    // The wait is twice what the last answer took.
    if (from === LIAR) delayMs = Math.min(Math.max(WAIT_MS, 2 * delayMs), 2_000) - 20;
    else answered.add(from);
    held.push({ from, atMs: cluster.now + (from === LIAR ? delayMs : firstMs), bytes: bytes.slice() });
    return [];
  };
  cluster.start(LATE);
  const fromMs = cluster.now;
  const id = cluster.submit(0, put("probe", "value"));
  while (!cluster.results.has(id)) {
    cluster.run(1);
    for (const { from, atMs, bytes } of held) if (atMs === cluster.now) cluster.send(from, LATE, bytes);
  }
  return cluster.now - fromMs;
}

test("correct members whose answers were lost once are soon asked again", () => {
  const ms = withoutWriteMs(afterMissed(2_560), Number.POSITIVE_INFINITY);
  assert.ok(ms < 2_500, `${ms} ms without a write`);
});

test("so are those that seemed slow for a single large decision", () => {
  const ms = withoutWriteMs(afterMissed(2_560, [1_100_000]), 120);
  assert.ok(ms < 1_000, `${ms} ms without a write`);
});
