/** A member trails because large messages reach it late. That is not the leader's doing, and a liar must make no leader change of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { writeKeys } from "../replica/testing/writes.ts";
import type { Core } from "./core.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [LEADER, WRITER, TRAILING, OTHER] = [0, 1, 2, 3];

interface Scene {
  /** What a large message to the member that trails takes. */
  readonly lateMs: number;
  /** Whether the other follower lies, and asks for another leader. */
  readonly isAsked?: boolean;
  /** For how long a lying leader leaves each bundle of that member out. */
  readonly leftOutMs?: number;
}

/** One member has large writes for two seconds, and the one that trails small ones in turn. Ends with the first leader. */
function run({ lateMs, isAsked = false, leftOutMs = 0 }: Scene) {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS);
  const [agenda, forge] = [new Agenda(cluster), new Forge(cluster.membership)];
  cluster.run(300);
  writeKeys(cluster, 40);
  let lane = "vote";
  cluster.observe = (_, output) => {
    if (output.type === "send") lane = output.lane;
  };
  cluster.alter = (from, to, bytes) => {
    if (to !== TRAILING || lane !== "bulk") return undefined;
    agenda.after(lateMs, () => cluster.send(from, to, bytes));
    return [];
  };
  const leader = cluster.nodes[LEADER]!.replica.seat as Core;
  if (leftOutMs > 0) leavesOut(leader, leftOutMs);
  const trailing = cluster.nodes[TRAILING]!.replica.seat as Core;
  let [id, ms, lag, heldBackMs] = [0, 0, 0, 0];
  for (; ms < 3_000 && leader.isLeader; ms++, agenda.run(1)) {
    if (id === 0 || cluster.results.has(id)) id = cluster.submit(TRAILING, put("small", "v"));
    if (ms < 2_000 && ms % 20 === 0) cluster.submit(WRITER, put("large", "x".repeat(20_000)));
    if (isAsked && ms % 200 === 0)
      for (const to of [LEADER, WRITER, TRAILING])
        cluster.send(OTHER, to, forge.stop(OTHER, 2, leader.lastDecided));
    lag = Math.max(lag, leader.lastDecided - trailing.lastDecided);
    heldBackMs = Math.max(heldBackMs, trailing.watch.heldBackMs);
  }
  const stops = cluster.traces.flatMap(({ event }) => (event.kind === "stop" ? [event.reason] : []));
  return { ledMs: ms, lag, heldBackMs, stops };
}

function leavesOut(leader: Core, forMs: number): void {
  leader.accuse = () => {};
  const take = leader.pool.take.bind(leader.pool);
  leader.pool.take = (count, sizeBytes, isReady) =>
    take(count, sizeBytes, (bundle) => {
      const isDue = () => leader.monotonicMs - leader.pool.next(TRAILING)!.arrivedAtMs >= forMs;
      return (bundle.origin !== TRAILING || isDue()) && isReady?.(bundle) !== false;
    });
}

test("a member that has trailed does not hold that time against the leader", () => {
  const { lag, stops } = run({ lateMs: 200, isAsked: true });
  assert.ok(lag > 8);
  assert.deepEqual(stops, []);
});

test("nor does it miss votes in an instance that the others have long decided", () => {
  assert.deepEqual(run({ lateMs: 400, isAsked: true }).stops, []);
});

test("it still counts the time for which the leader did leave its bundles out", () => {
  const { heldBackMs } = run({ lateMs: 200, leftOutMs: 90 });
  assert.ok(heldBackMs > 200, `${heldBackMs} ms`);
});

for (const [lateMs, leftOutMs, withinMs] of [
  [20, 30, 2_100],
  [20, 90, 500],
  [200, 90, 1_500],
  [200, Infinity, 200],
] as const) {
  test(`a leader that leaves out its bundles for ${leftOutMs} ms while it is ${lateMs} ms late is replaced all the same`, () => {
    const { ledMs } = run({ lateMs, leftOutMs });
    assert.ok(ledMs < withinMs, `${ledMs} ms`);
  });
}
