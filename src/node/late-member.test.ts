/** What the process of a master makes of a change of members: its links, and what it says once it is no member. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { wrapAnnouncement } from "../replica/envelope.ts";
import { soleOperator } from "../replica/signed-change.ts";
import { OPERATOR, OPERATOR_KEY, put, TestCluster } from "../replica/testing/cluster.ts";
import { changeTo, fingerprintOf, signWith } from "../replica/testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "../replica/view-change.ts";
import type { Genesis } from "./genesis.ts";
import { viewOf } from "./replica-view.ts";
import { Roster } from "./roster.ts";

test("a change that was signed and never ordered does not keep a late master from the real newcomer", () => {
  const [liar, late] = [1, 2];
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  const write = () => {
    for (let i = 0; i < 40; i++) {
      cluster.submit(0, put("k", `${i}`));
      cluster.run(10);
    }
  };
  cluster.run(300);
  const real = changeTo(cluster.membership, [0, liar, late, 4]);
  // The operator's first try, which the liar kept: other keys under the same number.
  const view = decodeViewChange(real.change);
  const other = {
    name: "first",
    id: 99n,
    publicKey: new Uint8Array(32).fill(99),
    tlsKeyFingerprint: fingerprintOf(99),
  };
  const members = view.members.map((member) => (member.number === 4 ? { ...member, ...other } : member));
  const lie = wrapAnnouncement([
    signWith([OPERATOR], encodeViewChange({ ...view, members }), soleOperator(OPERATOR_KEY)),
  ]);
  cluster.kill(late);
  write();
  cluster.submit(0, { type: "changeMembers", ...real });
  cluster.run(200);
  cluster.join(real);
  cluster.run(1_000);
  cluster.kill(3);
  write();
  cluster.start(late);
  const { succession } = cluster.nodes[late]!;
  const first = [0, 1, 2, 3].map((number) => ({
    peerHost: "host",
    tlsKeyFingerprint: fingerprintOf(number),
  }));
  const roster = new Roster({ members: first } as unknown as Genesis, succession);
  // As the process does: links change when the replica says so.
  let peers = roster.peersOf(late);
  const pinned = new Set<string | undefined>();
  cluster.observe = (member, output) => {
    if (member !== late || output.type !== "trace" || !["announced", "view"].includes(output.event.kind))
      return;
    peers = roster.peersOf(late);
    pinned.add(peers.find(({ index }) => index === 4)?.tlsKeyFingerprint);
  };
  const isLinked = (peer: number) =>
    peers.some(({ index, tlsKeyFingerprint }) => index === peer && tlsKeyFingerprint === fingerprintOf(peer));
  cluster.drop = (from, to, bytes) =>
    (from === liar && bytes !== lie) || (from === late && !isLinked(to)) || (to === late && !isLinked(from));
  cluster.send(liar, late, lie);
  cluster.run(8_000);
  assert.deepEqual([...pinned], [fingerprintOf(99), fingerprintOf(4)]);
  assert.deepEqual([succession.membership.viewId, succession.replica.serving], [2, true]);
});

test("a master that was removed answers no read from what it has, and knows no leader", () => {
  const cluster = new TestCluster(5);
  cluster.run(300);
  const view = viewOf(cluster.nodes[4]!.succession);
  assert.deepEqual([view.isWhole(), view.leader()], [true, 0]);
  cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  cluster.run(300);
  assert.deepEqual([view.isRemoved(), view.isWhole(), view.leader()], [true, false, undefined]);
});
