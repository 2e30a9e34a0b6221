/** Decisions that too few members know of: whoever can prove one, and be it a faulty member, proves it to all. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge, type ForgedValue, WALL_START_MS } from "../replica/testing/forge.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { decodeMessage } from "./messages.ts";

/**
 * Member 0 leads, is Byzantine and leaves member 3 out of instance `cid`. Members 1 and 2 accept its value, and it keeps
 * its own ACCEPT back: it alone can prove the decision. From here on it sends nothing but what a test makes it send.
 */
function leaderHidesDecision(cluster: TestCluster, forge: Forge, previous?: ForgedValue): ForgedValue {
  cluster.alter = (from) => (from === 0 ? [] : undefined);
  const bundle = forge.bundle(0, 1, { incarnation: 2 });
  const value = forge.value([bundle], { previous });
  for (const to of [1, 2]) {
    cluster.send(0, to, bundle.message);
    cluster.send(0, to, forge.propose(1, value));
  }
  cluster.run(10);
  return value;
}

/** The leader shows its certificate to each next leader and is silent otherwise. */
function showCertificate(
  cluster: TestCluster,
  forge: Forge,
  { value, digest }: ForgedValue,
  ms: number,
): void {
  const decided = forge.decision([0, 1, 2], 1, value.cid, digest);
  for (let i = 0; i < ms; i += 10) {
    const regency = Math.max(...cluster.nodes.slice(1).map(({ replica }) => replica.regency));
    for (const next of [regency, regency + 1]) {
      const leader = cluster.membership.leaderOf(next);
      if (next > 1 && leader !== 0) cluster.send(0, leader, forge.stopData(0, next, { decided }));
    }
    cluster.run(10);
  }
}

function decided(cluster: TestCluster): number[] {
  return cluster.nodes.slice(1).map(({ replica }) => replica.lastDecided);
}

test("a decision that only a faulty leader can prove is everybody's once it has shown the certificate", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  const hidden = leaderHidesDecision(cluster, forge);
  assert.deepEqual(decided(cluster), [0, 0, 0]);
  const id = cluster.submit(3, put("key", "of a client"));
  showCertificate(cluster, forge, hidden, 2_000);
  assert.ok(cluster.results.has(id));
  assert.deepEqual(decided(cluster), [2, 2, 2]);
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
});

test("so it is when those who accepted it have restarted", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  const hidden = leaderHidesDecision(cluster, forge);
  for (const member of [1, 2]) cluster.crash(member);
  for (const member of [1, 2]) cluster.start(member);
  const id = cluster.submit(3, put("key", "of a client"));
  showCertificate(cluster, forge, hidden, 4_000);
  assert.ok(cluster.results.has(id));
  assert.deepEqual(decided(cluster), [2, 2, 2]);
});

/** Writes until so many instances are decided; returns what the next value has to follow. */
function decideSome(cluster: TestCluster, forge: Forge, count: number): ForgedValue {
  for (let i = 0; i < count; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(10);
  }
  const last = cluster.traces.findLast(({ event }) => event.kind === "decided")!.event;
  assert.ok(last.kind === "decided" && last.cid === count);
  const { value, encoded } = forge.value([], { cid: count, timestampMs: WALL_START_MS + cluster.now });
  return { value, encoded, digest: last.digest };
}

test("and what was decided before it, by a member that missed that, too", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  cluster.drop = (_from, to) => to === 3;
  const hidden = leaderHidesDecision(cluster, forge, decideSome(cluster, forge, 5));
  assert.deepEqual(decided(cluster), [5, 5, 0]);
  cluster.drop = () => false;
  const id = cluster.submit(3, put("key", "of a client"));
  showCertificate(cluster, forge, hidden, 2_000);
  assert.ok(cluster.results.has(id));
  assert.deepEqual(decided(cluster), [7, 7, 7]);
});

test("and where those who accepted it have lost the newest state that came to them by transfer", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  const hidden = leaderHidesDecision(cluster, forge, decideSome(cluster, forge, 16));
  for (const member of [1, 2]) {
    cluster.crash(member);
    const node = cluster.nodes[member]!;
    node.engine = new MemoryEngine();
    // Of the decisions before it the log holds nothing.
    node.log = node.log.slice(-2);
  }
  for (const member of [1, 2]) cluster.start(member);
  assert.deepEqual(decided(cluster), [0, 0, 16]);
  const id = cluster.submit(3, put("key", "of a client"));
  showCertificate(cluster, forge, hidden, 6_000);
  assert.ok(cluster.results.has(id));
  assert.deepEqual(decided(cluster), [18, 18, 18]);
});

test("what one correct member alone knows to be decided, the others ask it for", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  cluster.alter = (from) => (from === 0 ? [] : undefined);
  const bundle = forge.bundle(0, 1);
  const value = forge.value([bundle]);
  for (const to of [1, 3]) {
    cluster.send(0, to, bundle.message);
    cluster.send(0, to, forge.propose(1, value));
  }
  cluster.run(10);
  cluster.send(0, 3, forge.accept(0, 1, 1, value.digest));
  cluster.run(1);
  assert.deepEqual(decided(cluster), [0, 0, 1]);
  // Given no value, member 2 would soon vote as the others did, and nobody would have to ask (left-out.test.ts).
  cluster.send(0, 2, bundle.message);
  cluster.send(0, 2, forge.propose(1, forge.value([bundle], { timestampMs: value.value.timestampMs + 1 })));
  // The reports of member 3 come too late for every leader change.
  cluster.drop = (from, _to, bytes) => from === 3 && decodeMessage(bytes).type === "stopData";
  cluster.run(500);
  assert.deepEqual(decided(cluster), [1, 1, 1]);
});
