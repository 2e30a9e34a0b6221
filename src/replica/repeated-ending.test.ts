/** The last instance of a view may be large, and is kept for as long as the next view lasts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isPlain } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const [VICTIM, ASKER] = [1, 3];

/** Gives a way to ask how the first view ended, every 10 ms for a while, which tells after how long the answers left. */
function ended() {
  const cluster = new TestCluster(4, {}, [], undefined, 10);
  cluster.run(300);
  cluster.submit(0, put("small", "x"));
  cluster.run(50);
  cluster.submit(0, put("large", "x".repeat(900_000)));
  cluster.run(1);
  cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  cluster.run(500);
  const from = cluster.nodes[VICTIM]!.replica.cluster.views.startOf(2);
  const ask = (durationMs: number) => {
    const sinceMs = cluster.now;
    const answers: number[] = [];
    cluster.drop = (sender, to, bytes) => {
      if (sender === VICTIM && to === ASKER && isPlain(bytes) && bytes.length > 900_000)
        answers.push(cluster.now - sinceMs);
      return isPlain(bytes) && to === ASKER;
    };
    while (cluster.now - sinceMs < durationMs) {
      cluster.send(ASKER, VICTIM, { type: "decisionsRequest", from });
      cluster.run(10);
    }
    return answers;
  };
  return { cluster, ask };
}

test("a large last instance of a view is given at once, soon again, and then as often as a slow link carries it", () => {
  const { ask } = ended();
  const [first, second] = ask(2_000);
  assert.ok(first! < 20 && second! < 150, `${first} ${second}`);
  const { length } = ask(4_000);
  assert.ok(length >= 4 && length <= 5, `${length} times`);
});

test("and at once to a member whose link has come up", () => {
  const { cluster, ask } = ended();
  ask(2_000);
  for (let turn = 0; ask(10).length === 0; turn++) assert.ok(turn < 200);
  cluster.kill(ASKER);
  cluster.run(100);
  cluster.start(ASKER);
  assert.equal(ask(50).length, 1);
});
