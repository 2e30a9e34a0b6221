/** What no watch over leaders can prevent, as long as correct ones may be far away (docs/protocol.md, "What a lying leader can cost"). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Links } from "../replica/testing/links.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";

const [LEADER, WRITER, FAR] = [0, 2, 3];
const ROUND_TRIP_MS = 40;

/** It denies having the writer's bundles, and takes all the time for them that the writer allows. */
function drag({ pool }: Core, writer: Core): void {
  const [held, take] = [pool.held.bind(pool), pool.take.bind(pool)];
  pool.held = () => held().map((run) => ({ ...run, seq: 0 }));
  pool.take = (...asked) => {
    const { watch, monotonicMs: now } = writer;
    const waitedMs = now + 4 - (pool.next(WRITER)?.arrivedAtMs ?? Infinity);
    return waitedMs >= watch.wayMs + watch.usualMs(now) ? take(...asked) : [];
  };
}

/** What one client writes in three seconds, after as many before. The leader stays. */
function writes(leader: "correct and far" | "answers never" | "answers late"): number {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const far = leader === "correct and far" ? [LEADER, FAR] : [FAR];
  const links = new Links(cluster, (from, to) =>
    far.includes(from) || far.includes(to) ? ROUND_TRIP_MS / 2 : 1,
  );
  const cores = cluster.nodes.map(({ replica }) => replica.seat as Core);
  if (leader !== "correct and far") {
    drag(cores[LEADER]!, cores[WRITER]!);
    links.keepsBack = (from, to, bytes) => {
      const type = from === LEADER ? decodeMessage(bytes).type : "";
      if (type === "fenceReply" && leader === "answers late")
        links.agenda.after(5 * ROUND_TRIP_MS, () => cluster.send(from, to, bytes));
      return ["fenceReply", "write", "accept", "decided", "decisions"].includes(type);
    };
  }
  links.agenda.run(300);
  let id: number | undefined;
  let count = 0;
  for (let ms = 0; ms < 6_000; ms++, links.agenda.run(1)) {
    if (id !== undefined && !cluster.results.has(id)) continue;
    id = cluster.submit(WRITER, put("key", "v"));
    if (ms >= 3_000) count++;
  }
  assert.equal(cores[WRITER]!.leader, LEADER);
  return count;
}

test("a leader that feigns distance, drags and does not vote costs little more than a correct one as far as the farthest member", () => {
  const correct = writes("correct and far");
  for (const lying of [writes("answers never"), writes("answers late")])
    assert.ok(lying > 0.7 * correct, `${lying} writes against ${correct}`);
});
