/** A probation that needs a leader change gets one, and a liar gets little by saying that it does. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { HAS_ASKED, WAITS } from "../consensus/needed-change.ts";
import { stopStatement } from "../consensus/statements.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster, testSigner } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { disturb, loseDisks } from "./testing/lost-disks.ts";

const [LEADER, LIAR] = [0, 3];

function masters(n: number): TestCluster {
  const cluster = new TestCluster(n, {}, [], undefined, FIRST_RULES);
  assertGoesOn(cluster, LEADER);
  return cluster;
}

const regencyOf = (cluster: TestCluster) => cluster.nodes[LEADER]!.replica.regency;
const doAllVote = (cluster: TestCluster) => cluster.nodes.every(({ replica }) => !replica.hasLostPromises);

for (const [n, free] of [
  [4, 2],
  [6, 3],
  [7, 3],
  [10, 4],
] as const) {
  test(`of ${n}, ${free} that lose their disks in turn vote under the same leader, and the next one under another`, () => {
    const cluster = masters(n);
    for (let member = n - 1; member >= n - free; member--) assert.ok(loseDisks(cluster, member));
    assert.ok(!loseDisks(cluster, n - 1 - free));
    assert.equal(regencyOf(cluster), 1);
    cluster.run(500);
    assert.ok(doAllVote(cluster));
    cluster.run(5_000);
    // The next leader of four is the one that waited, and may have led already.
    assert.equal(regencyOf(cluster), n === 4 ? 3 : 2);
  });
}

test("behind two old disturbances a master votes again by itself, though nobody writes, and nobody is barred", () => {
  const cluster = masters(4);
  for (const member of [1, 2]) disturb(cluster, member);
  cluster.kill(3);
  cluster.start(3, "lost");
  cluster.run(2_000);
  assert.ok(doAllVote(cluster));
  assert.deepEqual(
    cluster.nodes.flatMap(({ replica }) => replica.overview().restraints),
    [],
  );
});

test("writes hardly wait for that change", () => {
  const cluster = masters(4);
  for (const member of [1, 2]) disturb(cluster, member);
  assert.ok(!loseDisks(cluster, 3));
  for (const end = cluster.now + 1_000; cluster.now < end;) {
    const [id, start] = [cluster.submit(2, put("k", "v")), cluster.now];
    while (!cluster.results.has(id)) cluster.run(1);
    assert.ok(cluster.now - start < 100, `a write took ${cluster.now - start} ms`);
  }
  assert.ok(doAllVote(cluster));
});

/** For five seconds the liar says that it waits, and asks for the next leader. */
function claimToWait(cluster: TestCluster): void {
  for (let ms = 0; ms < 5_000; ms += 100) {
    const { regency, lastDecided: decided } = cluster.nodes[LIAR]!.replica;
    cluster.submit(LIAR, { type: "moveLeader", regency, target: ms % 200 === 0 ? WAITS : HAS_ASKED });
    const signature = testSigner(LIAR).sign(stopStatement(cluster.membership.digest, regency + 1, decided));
    const stop = { type: "stop", regency: regency + 1, decided, mayNotVote: false, signature } as const;
    for (const to of [0, 1, 2]) cluster.send(LIAR, to, stop);
    cluster.run(100);
  }
}

test("a liar that says it waits gets one leader change, and only where it would have to wait", () => {
  const cluster = masters(4);
  claimToWait(cluster);
  for (const member of [1, 2]) {
    cluster.run(1_500);
    disturb(cluster, member);
    assert.equal(regencyOf(cluster), 1);
    claimToWait(cluster);
  }
  assert.equal(regencyOf(cluster), 2);
});

test("of seven, a liar that answers no probe and joins no STOP keeps nobody on probation", () => {
  const cluster = masters(7);
  for (const member of [1, 2]) disturb(cluster, member);
  cluster.drop = (from, _, bytes) =>
    from === LIAR && ["fenceReply", "stop"].includes(decodeMessage(bytes).type);
  assert.ok(!loseDisks(cluster, 4));
  cluster.run(1_000);
  assert.ok(doAllVote(cluster));
});
