/** Catching up over a link on which one run takes longer than a member waits at first. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";

const [SLOW, LIAR, AWAY] = [1, 2, 3];
const RUNS = 30;
const FIRST_RUNS = 5;
const HEARD = ["heartbeat", "stop", "sync"];

/** A member has missed so many runs, of one instance each. `delayMs` says how long each takes; undefined for never. */
function late(delayMs: (from: number, nowMs: number) => number | undefined) {
  const cluster = new TestCluster(4, { checkpointInstances: 100_000 });
  const agenda = new Agenda(cluster);
  cluster.run(50);
  cluster.drop = (from, to) => from === AWAY || to === AWAY;
  for (let i = 0; i < RUNS; i++) {
    cluster.submit(0, put("key", "value"));
    cluster.run(10);
  }
  cluster.drop = () => false;
  cluster.alter = (from, to, bytes) => {
    if (to !== AWAY) return undefined;
    const run = decodeMessage(bytes.slice());
    if (run.type !== "decisions") return HEARD.includes(run.type) ? undefined : [];
    const certificate = (cluster.nodes[from]!.replica.seat as Core).history.certify(run.first)!;
    const one = { ...run, instances: run.instances.slice(0, 1), certificate };
    const ms = delayMs(from, cluster.now);
    if (ms !== undefined) agenda.after(ms, () => cluster.send(from, to, one));
    return [];
  };
  const catchUpMs = (limitMs: number) => {
    const since = cluster.now;
    const { lastDecided } = cluster.nodes[0]!.replica;
    while (cluster.nodes[AWAY]!.replica.lastDecided < lastDecided && cluster.now - since < limitMs)
      agenda.run(10);
    return cluster.now - since;
  };
  return { cluster, catchUpMs };
}

for (const runMs of [1_500, 3_000]) {
  for (const liar of [undefined, LIAR]) {
    test(`behind the first few, decisions are sent once where a run takes ${runMs} ms${liar ? ", beside a silent liar" : ""}`, () => {
      let [freeAtMs, sent] = [0, 0];
      const { cluster, catchUpMs } = late((from, nowMs) => {
        if (from === liar) return undefined;
        // Until the first runs have come, a slow link looks like one that loses them.
        if (cluster.nodes[AWAY]!.replica.lastDecided >= FIRST_RUNS) sent += 1;
        freeAtMs = Math.max(freeAtMs, nowMs) + runMs;
        return freeAtMs - nowMs;
      });
      const limitMs = 2.5 * RUNS * runMs;
      const tookMs = catchUpMs(limitMs);
      assert.ok(tookMs < limitMs && sent <= RUNS - FIRST_RUNS, `${sent} runs in ${tookMs} ms`);
    });
  }
}

test("a liar and a slow member together do not stretch the wait while another one is quick", () => {
  const { catchUpMs } = late((from) => (from === LIAR || from === SLOW ? 5_000 : 50));
  assert.ok(catchUpMs(10_000) < 3 * RUNS * 55 + 400);
});

test("an outage leaves a silent liar no longer wait", () => {
  const { cluster, catchUpMs } = late((from) => (from === LIAR ? undefined : 1));
  while (cluster.nodes[AWAY]!.replica.behind === 0) cluster.run(1);
  cluster.drop = (from, to) => to === AWAY && from !== LIAR;
  catchUpMs(20_000);
  cluster.drop = () => false;
  assert.ok(catchUpMs(10_000) < 1_500);
});

test("runs that are lost, of members that are heard, stretch no wait", () => {
  let isLost = true;
  const { catchUpMs } = late((from) => (isLost || from === LIAR ? undefined : 1));
  catchUpMs(30_000);
  isLost = false;
  assert.ok(catchUpMs(10_000) < 600);
});

test("a leader change puts no copies of a run on a slow link", () => {
  let [freeAtMs, sent] = [0, 0];
  const { cluster, catchUpMs } = late((_, nowMs) => {
    sent += 1;
    freeAtMs = Math.max(freeAtMs, nowMs) + 400;
    return freeAtMs - nowMs;
  });
  const { replica } = cluster.nodes[AWAY]!;
  while (replica.lastDecided <= FIRST_RUNS) catchUpMs(10);
  const lacked = RUNS - replica.lastDecided;
  sent = 0;
  cluster.handOver(0);
  catchUpMs(30_000);
  assert.equal(replica.regency, 2);
  assert.ok(replica.lastDecided >= RUNS && sent <= lacked, `${sent} runs for ${lacked}`);
});
