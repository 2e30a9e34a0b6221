/** A leader chooses agreed time within the bound, and so the periods in which load is counted. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { OPERATION_LOAD_BYTES } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { WALL_START_MS } from "../replica/testing/forge.ts";
import { op } from "../store/test-kit.ts";
import { Consensus } from "./consensus.ts";

/** Member 0 puts this time into its values, and is correct otherwise. */
function chooseTime(t: TestContext, timeMs: () => number): void {
  const { settle } = Consensus.prototype;
  Consensus.prototype.settle = function (this: Consensus) {
    if (this.core.self === 0) this.core.timeMs = WALL_START_MS + timeMs();
    settle.call(this);
  };
  t.after(() => {
    Consensus.prototype.settle = settle;
  });
}

const stops = ({ traces }: TestCluster) => traces.filter(({ event }) => event.kind === "stop").length;

for (const lies of [false, true]) {
  const leader = lies ? "a leader that chooses the time" : "a leader with the right time";

  test(`${leader} pays for its flood`, (t) => {
    const cluster = new TestCluster(4, { paceLoadBytes: 64 * OPERATION_LOAD_BYTES });
    const puts = Array.from({ length: 64 }, () => op.put("k", ""));
    const many = op.txn({ failure: new Array(128).fill(op.txn({ success: puts })) });
    cluster.run(200);
    let timeMs = cluster.now;
    if (lies) chooseTime(t, () => timeMs);
    const floods: number[] = [];
    for (let ms = 0; ms < 6_000; ms++) {
      if (ms % 50 === 0) for (const member of [1, 2, 3]) cluster.submit(member, put("k", ""));
      // Alone in its period, behind an empty one.
      if (ms % 600 === 120) {
        timeMs += 400;
        floods.push(cluster.submit(0, many));
      }
      if (ms % 600 === 145) timeMs += 200;
      cluster.run(1);
    }
    const done = floods.filter((id) => cluster.results.has(id)).length;
    t.diagnostic(`${done} of ${floods.length} floods, ${stops(cluster)} STOPs`);
    assert.ok(done <= 4 || stops(cluster) > 0);
  });

  test(`${leader} cannot silence a master that writes 4,000 a second`, (t) => {
    const cluster = new TestCluster();
    cluster.run(200);
    const standsAtMs = cluster.now + 1_800;
    let stands = lies;
    chooseTime(t, () => (stands ? standsAtMs : cluster.now));
    // Each value moves agreed time by a millisecond, and the period must not end.
    for (let ms = 0; ms < 3_500 && cluster.nodes[0]!.replica.lastDecided < 190; ms += 50) {
      if (ms % 200 === 0) cluster.submit(1, put("k", ""));
      for (let i = 0; i < 200; i++) cluster.submit(2, put("k", ""));
      cluster.run(50);
    }
    cluster.submit(0, put("k", ""));
    cluster.run(20);
    stands = false;
    const accused = stops(cluster);
    // The pause outlasts the liar's lead.
    cluster.handOver(0);
    const [id, startMs] = [cluster.submit(2, put("k", "")), cluster.now];
    while (!cluster.results.has(id) && cluster.now - startMs < 30_000) cluster.run(10);
    const waitedMs = cluster.now - startMs;
    t.diagnostic(`waited ${waitedMs} ms for ${typeof cluster.results.get(id)}, ${accused} STOPs before`);
    assert.ok(waitedMs < 1_000);
  });
}
