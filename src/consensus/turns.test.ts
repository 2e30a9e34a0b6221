/** Whose turn to lead is passed over, and that liars bring none of it about. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Solo } from "../replica/testing/solo.ts";
import { decodeMessage } from "./messages.ts";
import { BARRED } from "./turns.ts";

const leaderOf = (cluster: TestCluster) => cluster.nodes[2]!.replica.leader;
const barredAt = ({ replica }: Pick<Solo, "replica">) =>
  replica.overview().restraints.flatMap(({ member, from }) => (from === "leading" ? [member] : []));

/** Returns how long it took. */
function write(cluster: TestCluster): number {
  const [id, startMs] = [cluster.submit(2, put("key", "1")), cluster.now];
  while (!cluster.results.has(id) && cluster.now - startMs < 5_000) cluster.run(10);
  return cluster.now - startMs;
}

function started(n = 4): TestCluster {
  const cluster = new TestCluster(n);
  cluster.run(200);
  return cluster;
}

function goRound(cluster: TestCluster): void {
  for (const member of [1, 2, 3]) {
    write(cluster);
    cluster.handOver(member);
    cluster.run(20);
  }
}

function move(cluster: TestCluster, by: number, target: number, regency = cluster.nodes[2]!.replica.regency) {
  const id = cluster.submit(by, { type: "moveLeader", regency, target });
  cluster.run(200);
  return cluster.clusterResults.get(id)!.refusal;
}

test("a leader that held requests back is passed over when its turn comes again", () => {
  const cluster = started();
  cluster.drop = (from, _, bytes) => from === 0 && decodeMessage(bytes).type === "propose";
  assert.ok(write(cluster) > 700);
  goRound(cluster);
  assert.equal(leaderOf(cluster), 1);
  assert.ok(write(cluster) <= 20);
  assert.deepEqual(barredAt(cluster.nodes[2]!), [0]);
});

test("nobody is barred that crashed or handed over, or of whom only others complain", () => {
  const cluster = started();
  cluster.kill(0);
  write(cluster);
  cluster.start(0);
  cluster.run(300);
  goRound(cluster);
  assert.equal(leaderOf(cluster), 0);
  assert.deepEqual(cluster.nodes.flatMap(barredAt), []);

  const solo = new Solo();
  for (const member of [1, 2]) solo.receive(member, solo.forge.stop(member, 2));
  assert.equal(solo.replica.regency, 2);
  assert.deepEqual(barredAt(solo), []);
});

function enter(solo: Solo, regency: number): void {
  solo.forget();
  solo.receive(1, { type: "authority", authority: solo.forge.authority(regency, [0, 1, 2]) });
}

function pass(solo: Solo, durationMs: number): void {
  solo.now += durationMs;
  solo.step({ type: "tick" });
}

/** The leader of this regency keeps silent, and falls. */
function fail(solo: Solo, regency: number): void {
  enter(solo, regency);
  pass(solo, 20_000);
  enter(solo, regency + 1);
}

test("a bar lasts a minute, twice as long each time up to 16, and is forgotten", () => {
  const solo = new Solo();
  for (const [i, minutes] of [1, 2, 4, 8, 16, 16, 1].entries()) {
    if (minutes === 1) pass(solo, 16 * 60_000);
    fail(solo, 4 * i + 1);
    pass(solo, minutes * 60_000 - 1);
    assert.deepEqual(barredAt(solo), [0]);
    pass(solo, 1);
    assert.deepEqual(barredAt(solo), []);
  }
});

test("f are barred at most, and none is passed over where f turns have brought no decision", () => {
  const solo = new Solo();
  for (const regency of [1, 2, 3]) fail(solo, regency);
  assert.deepEqual(barredAt(solo), [2]);
  enter(solo, 7);
  assert.ok(!solo.accusations.includes(BARRED));
});

test("a leader names who follows it; past others once a minute", () => {
  const cluster = started();
  for (const [by, target] of [
    [0, 3],
    [3, 0],
  ] as const) {
    assert.equal(move(cluster, by, target), undefined);
    assert.equal(leaderOf(cluster), target);
    assert.ok(write(cluster) <= 20);
  }
  assert.equal(move(cluster, 0, 2), "tooSoon");
  assert.equal(leaderOf(cluster), 0);
  assert.equal(move(cluster, 0, 1), undefined);
  assert.equal(leaderOf(cluster), 1);
});

test("it gets there past a member that is down", () => {
  const cluster = started();
  cluster.kill(1);
  move(cluster, 0, 3);
  cluster.run(500);
  assert.equal(leaderOf(cluster), 3);
});

test("nobody gives away the lead of another one", () => {
  const cluster = started();
  move(cluster, 0, 1);
  for (const regency of [1, 2, 5]) for (const by of [0, 3]) move(cluster, by, (by + 1) % 4, regency);
  for (const target of [1, 4, 255]) move(cluster, 1, target);
  assert.equal(cluster.nodes[2]!.replica.regency, 2);
});

test("a liar that was named many turns ahead gets no more patience than any leader", () => {
  const cluster = started(7);
  cluster.drop = (from, _, bytes) => from === 6 && decodeMessage(bytes).type === "propose";
  move(cluster, 0, 6);
  assert.equal(leaderOf(cluster), 6);
  assert.ok(write(cluster) < 1_200);
});

test("the leader names the member that keeps it waiting in fast instances, and no longer than that", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(200);
  cluster.drop = (from, _, bytes) => from === 3 && decodeMessage(bytes).type === "write";
  for (let i = 0; i < 4; i++) write(cluster);
  const { overview } = cluster.nodes[0]!.replica;
  assert.deepEqual(overview().restraints, [{ member: 3, from: "fast_path" }]);
  cluster.run(250);
  assert.deepEqual(overview().restraints, []);
});

test("members that all stood still for a while go on with their leader", () => {
  for (let offsetMs = 0; offsetMs < 10; offsetMs++) {
    const cluster = new TestCluster();
    cluster.run(150 + offsetMs);
    cluster.now += 3_000;
    cluster.run(100);
    assert.ok(!cluster.traces.some(({ event }) => event.kind === "stop"), `${offsetMs}`);
  }
});

test("the turns that a leader has had passed over are none that failed, and lift no bar", () => {
  const cluster = started(7);
  cluster.drop = (from, _, bytes) => from === 0 && decodeMessage(bytes).type === "propose";
  write(cluster);
  assert.deepEqual(barredAt(cluster.nodes[2]!), [0]);
  move(cluster, 1, 0);
  assert.equal(leaderOf(cluster), 1);
});
