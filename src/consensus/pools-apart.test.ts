/** An origin that does not lead fills the members' pools differently, so that they refuse what correct ones give each other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";

const LEADER = [0];
const FOLLOWERS = [1, 2];
const LIAR = 3;
const POOL_SIZE_BYTES = 100_000;

type Give = (to: readonly number[], incarnation: number, seq: number, sizeBytes?: number) => void;

/** Puts of an honest client that are done while `lie` is called each millisecond. Nobody may ask for another leader. */
function putsBeside(lie: (give: Give, ms: number) => void): number {
  const cluster = new TestCluster(4, { poolSizeBytesPerOrigin: POOL_SIZE_BYTES });
  const forge = new Forge(cluster.membership);
  const give: Give = (to, incarnation, seq, sizeBytes = 1) => {
    const { message } = forge.bundle(LIAR, seq, { incarnation, content: "x".repeat(sizeBytes) });
    for (const member of to) cluster.send(LIAR, member, message);
  };
  cluster.run(100);
  let id = cluster.submit(1, put("key", "x"));
  let done = 0;
  for (let ms = 0; ms < 600; ms++) {
    lie(give, ms);
    cluster.run(1);
    if (!cluster.results.has(id)) continue;
    done += 1;
    id = cluster.submit(1, put("key", "x"));
  }
  const stops = cluster.traces.filter(({ member, event }) => member !== LIAR && event.kind === "stop");
  assert.deepEqual(stops, []);
  return done;
}

test("an origin that shows the leader ever newer incarnations with a large bundle does not depose it", () => {
  putsBeside((give, ms) => {
    if (ms === 0) give(FOLLOWERS, 5, 1);
    if (ms % 50 === 0) give(LEADER, 6 + ms, 1, VOTE_LANE_SIZE_BYTES);
  });
});

test("a member's first request is done at once, however near to the size of a large bundle", () => {
  for (let less = 0; less <= 150; less += 50) {
    const cluster = new TestCluster();
    cluster.run(50);
    const id = cluster.submit(1, put("key", "x".repeat(VOTE_LANE_SIZE_BYTES - less)));
    cluster.run(20);
    assert.equal(typeof cluster.results.get(id), "object");
  }
});

test("an origin that fills the leader's pool with what lies far ahead does not depose it", () => {
  putsBeside((give, ms) => {
    if (ms > 0) return;
    give(LEADER, 5, 4_000, POOL_SIZE_BYTES - 1_000);
    for (let seq = 1; seq <= 8; seq++) give(FOLLOWERS, 5, seq, 500);
  });
});

test("what the leader sends ahead is of use to members that were shown a newer incarnation", () => {
  const puts = (showsNewer: boolean) =>
    putsBeside((give, ms) => {
      if (showsNewer && ms % 50 === 0) give(FOLLOWERS, 10_000 + ms, 1);
      give(LEADER, 5 + ms, 1);
    });
  const [without, attacked] = [puts(false), puts(true)];
  assert.ok(attacked > 0.9 * without, `${attacked} puts instead of ${without}`);
});
