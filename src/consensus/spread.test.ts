/** Followers must not take a large bundle for one that could be proposed, while a correct leader cannot know that. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";

const INCARNATION = 9_000;
const SMALL = { incarnation: INCARNATION };
const LARGE = { ...SMALL, content: "x".repeat(VOTE_LANE_SIZE_BYTES) };

/** What a leader may say that it holds. */
const NOTHING = Array.from({ length: 7 }, () => ({ incarnation: 0, seq: 0 }));

function stopsIn({ traces }: TestCluster, members: readonly number[]): string[] {
  return traces.flatMap(({ member, event }) =>
    event.kind === "stop" && members.includes(member) ? [event.reason] : [],
  );
}

test("a follower that comes to hold a large bundle by the one before does not blame the leader until it has said so", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  let seq = 0;
  cluster.observe = (member, output) => {
    if (member !== 1 || output.type !== "send" || output.to !== 3 || cluster.now % 10 !== 0) return;
    if (decodeMessage(output.bytes).type !== "heartbeat") return;
    const pair = [SMALL, LARGE].map((kind) => forge.bundle(3, ++seq, kind).message);
    for (const message of pair) cluster.send(3, 0, message);
    for (const message of pair.toReversed()) cluster.send(3, 1, message);
  };
  let id = cluster.submit(2, put("k", "v"));
  for (let ms = 0; ms < 2_000; ms++) {
    cluster.run(1);
    if (cluster.results.has(id)) id = cluster.submit(2, put("k", "v"));
  }
  assert.ok(seq > 10);
  assert.deepEqual(stopsIn(cluster, [0, 1, 2]), []);
});

for (const holders of [
  [0, 2, 3],
  [0, 2, 3, 4],
]) {
  const isSure = holders.length > 3;
  test(`of seven, a liar tells followers alone that it holds a bundle: the leader ${isSure ? "owes it all the same" : "has time"}`, () => {
    const cluster = new TestCluster(7);
    const forge = new Forge(cluster.membership);
    cluster.run(300);
    for (let to = 0; to < 6; to++) cluster.send(6, to, forge.bundle(6, 1, SMALL).message);
    cluster.run(50);
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      // It gets nowhere with the bundle.
      if (from === 0 && message.type !== "heartbeat") return [];
      if (from === 0 && message.type === "heartbeat") return [encodeMessage({ ...message, held: NOTHING })];
      if (from !== 5 || to === 0 || message.type !== "heartbeat") return undefined;
      return [
        encodeMessage({ ...message, held: message.held.with(6, { incarnation: INCARNATION, seq: 2 }) }),
      ];
    };
    for (const to of holders) cluster.send(6, to, forge.bundle(6, 2, LARGE).message);
    cluster.run(1_200);
    assert.equal(stopsIn(cluster, [2, 3]).length > 0, isSure);
  });
}
