/** Leases hang on agreed time alone: on the times that decided values carry, not on any member's clock. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { replicasWith } from "../../lab/mutants/plant.ts";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { decodeValue, valueDigest } from "../consensus/value.ts";
import { encodeOperation } from "../store/operation.ts";
import type { Operation } from "../store/types.ts";
import { LEASE_GRACE_RULES } from "./cluster-state.ts";
import { put, TestCluster, testHasher } from "./testing/cluster.ts";
import { Forge, type ForgedValue } from "./testing/forge.ts";
import { Solo } from "./testing/solo.ts";

const replicas = await replicasWith("leaseExpiryByLocalClock");

const START_MS = 1_700_000_001_000;

function putWithLease(key: string, lease: bigint): Operation {
  const operation = put(key, "x");
  assert.ok(operation.type === "put");
  return { type: "put", put: { ...operation.put, lease } };
}

/** Decides a value of the given time, with a bundle of member 0 if there are operations. */
function decide(
  solo: Solo,
  timestampMs: number,
  previous: ForgedValue | undefined,
  operations: readonly Operation[] = [],
): ForgedValue {
  const { forge } = solo;
  const bundles =
    operations.length > 0 ? [forge.bundle(0, 1, { operations: operations.map(encodeOperation) })] : [];
  const value = forge.value(bundles, { previous, timestampMs });
  for (const { message } of bundles) solo.receive(0, message);
  const { cid } = value.value;
  for (const member of [0, 1, 2]) solo.receive(member, forge.accept(member, 1, cid, value.digest));
  // A leader need not be right about the time: a quorum of members found it so.
  solo.receive(0, forge.propose(1, value));
  assert.equal(solo.replica.lastExecuted, cid);
  return value;
}

/** The revision after the value of each time; the lease of two seconds is granted with the first. */
function revisions(mutation: string, timesMs: readonly number[]): number[] {
  const solo = new Solo({ self: 3, options: { replica: replicas.get(mutation) } });
  const grant: Operation = { type: "leaseGrant", id: 7n, ttlSeconds: 2 };
  let value = decide(solo, START_MS, undefined, [grant, putWithLease("leased", 7n)]);
  const seen = [solo.replica.store.revision];
  // This member's clock runs ahead of the others'.
  solo.now += 2_500;
  for (const timeMs of timesMs) {
    value = decide(solo, START_MS + timeMs, value);
    seen.push(solo.replica.store.revision);
  }
  return seen;
}

test("a lease expires at the first value whose time is up, whatever the own clock says", () => {
  assert.deepEqual(revisions("", [1, 1_000, 1_999, 2_500]), [2, 2, 2, 2, 3]);
  assert.deepEqual(revisions("leaseExpiryByLocalClock", [1, 1_000, 1_999, 2_500]), [2, 3, 3, 3, 3]);
});

test("an outage longer than its time ends no lease whose client is still there", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  cluster.submit(0, { type: "leaseGrant", id: 7n, ttlSeconds: 5 });
  cluster.submit(0, putWithLease("leased", 7n));
  cluster.run(1_000);
  for (const member of [2, 3]) cluster.kill(member);
  const early = cluster.submit(0, { type: "leaseKeepAlive", id: 7n });
  cluster.run(9_000);
  cluster.start(2);
  cluster.run(1_000);
  const late = cluster.submit(0, { type: "leaseKeepAlive", id: 7n });
  cluster.run(5_500);
  for (const id of [early, late]) {
    const result = cluster.results.get(id);
    assert.ok(typeof result === "object" && result.type === "leaseKeepAlive" && result.ttlSeconds === 5);
  }
  assert.equal(cluster.nodes[0]!.replica.store.leases().length, 0, "and nobody renewed it after that");
});

test("nor where nobody writes in it, and the leader stays: what that has proposed meanwhile is decided afterwards", () => {
  const cluster = new TestCluster(4);
  cluster.upgrade(LEASE_GRACE_RULES);
  cluster.submit(0, { type: "leaseGrant", id: 7n, ttlSeconds: 3 });
  cluster.run(1_000);
  const { drop } = cluster;
  cluster.drop = (from, to) => from >= 2 || to >= 2;
  cluster.run(3_600);
  cluster.drop = drop;
  cluster.run(1_000);
  assert.equal(cluster.nodes[0]!.replica.store.leases().length, 1);
  assert.ok(untilExpired(cluster) < 3_600);
});

test("a leader that proposes nothing at a grace, as of an earlier version, is not blamed", (context) => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  for (const { replica } of cluster.nodes.slice(1))
    context.mock.method(replica.store, "nextGraceMs", () => 1);
  cluster.run(5_000);
  assert.equal(cluster.nodes[1]!.replica.regency, 1);
});

/** Runs until no lease is left, writing nothing; gives how long that took. */
function untilExpired(cluster: TestCluster): number {
  const from = cluster.now;
  while (cluster.nodes[0]!.replica.store.leases().length > 0 && cluster.now - from < 60_000) cluster.run(100);
  return cluster.now - from;
}

test("leases end in time though all clocks are set back by an hour, also over a restart of all", () => {
  const cluster = new TestCluster(4);
  cluster.run(200);
  cluster.submit(0, { type: "leaseGrant", id: 7n, ttlSeconds: 5 });
  cluster.run(100);
  cluster.clockAheadMs.fill(-3_600_000);
  const first = untilExpired(cluster);
  assert.ok(first > 4_000 && first < 7_000, `${first} ms`);
  for (const member of [0, 1, 2, 3]) cluster.kill(member);
  for (const member of [0, 1, 2, 3]) cluster.start(member);
  cluster.run(2_000);
  cluster.submit(0, { type: "leaseGrant", id: 8n, ttlSeconds: 5 });
  cluster.run(100);
  const second = untilExpired(cluster);
  assert.ok(second > 4_000 && second < 7_000, `${second} ms`);
});

for (const offMs of [-10_000, 10_000]) {
  test(`a member whose clock is ${offMs} ms off votes all the same, and knows how far it is off`, () => {
    const cluster = new TestCluster(4);
    cluster.clockAheadMs[3] = offMs;
    cluster.run(1_000);
    cluster.kill(2);
    // Started anew while no vote can be spared.
    cluster.kill(3);
    cluster.start(3);
    cluster.run(1_000);
    const id = cluster.submit(0, put("key", "v"));
    // It may not vote in the ballot that it was started in: the leader changes once.
    cluster.run(4_000);
    assert.equal((cluster.results.get(id) as { type?: string } | undefined)?.type, "put");
    assert.ok(Math.abs(cluster.nodes[3]!.replica.clockBehindMs + offMs) < 100);
    assert.ok(Math.abs(cluster.nodes[0]!.replica.clockBehindMs) < 100);
  });
}

test("members whose clocks are ahead replace no leader while leases expire all the time", () => {
  const cluster = new TestCluster();
  for (const member of [2, 3]) cluster.clockAheadMs[member] = 900;
  for (let i = 1; i <= 60; i++) {
    cluster.submit(1, { type: "leaseGrant", id: BigInt(i), ttlSeconds: 2 });
    cluster.run(100);
  }
  const reasons = cluster.traces.flatMap(({ event }) => (event.kind === "stop" ? [event.reason] : []));
  assert.deepEqual(reasons, []);
});

test("one wrong clock and a faulty member that helps it neither end leases nor stop the others", () => {
  const hourMs = 3_600_000;
  // The one with the wrong clock leads, or its vote is needed, for the faulty one gives none.
  for (const [wrong, wrongByMs] of [
    [0, hourMs],
    [2, -hourMs],
  ] as const) {
    const cluster = new TestCluster();
    const forge = new Forge(cluster.membership);
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (from === 3 && message.type === "heartbeat") {
        // With that the one finds its clock in the middle.
        return to === wrong
          ? [encodeMessage({ ...message, timeMs: message.timeMs + 2 * wrongByMs })]
          : undefined;
      }
      if (from === 3) return [];
      if (from === 0 && message.type === "propose" && wrongByMs > 0) {
        const digest = valueDigest(testHasher, message.value);
        cluster.send(3, to, forge.write(3, message.regency, decodeValue(message.value).cid, digest));
      }
      return undefined;
    };
    cluster.run(200);
    cluster.submit(1, put("key", "before"));
    cluster.run(200);
    cluster.clockAheadMs[wrong] = wrongByMs;
    for (let i = 0; i < 10; i++) {
      const id = cluster.submit(1, put("key", `${i}`));
      cluster.run(1_000);
      assert.ok(cluster.results.has(id), `put ${i} with a clock off by ${wrongByMs} ms`);
    }
    const aheadMs = cluster.nodes[1]!.replica.store.timeMs - START_MS + 1_000 - cluster.now;
    assert.ok(aheadMs < 4_000, `${aheadMs} ms`);
  }
});

test("one wrong clock and a faulty member that asks for other leaders do not depose them all", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  cluster.run(200);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== 3 || to !== 2 || message.type !== "heartbeat") return undefined;
    return [encodeMessage({ ...message, timeMs: message.timeMs + 20_000 })];
  };
  cluster.run(200);
  cluster.clockAheadMs[2] = 3_000;
  for (let i = 0; i < 500; i++) {
    if (i % 10 === 0) cluster.submit(1, put("key", `${i}`));
    const { regency } = cluster.nodes[0]!.replica;
    for (const to of [0, 1, 2]) cluster.send(3, to, forge.stop(3, regency + 1));
    cluster.run(1);
  }
  assert.equal(cluster.nodes[0]!.replica.regency, 1);
});

test("heartbeats that were long on their way set no clock back", () => {
  const cluster = new TestCluster();
  cluster.run(500);
  cluster.alter = (_from, _to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "heartbeat") return undefined;
    return [
      encodeMessage({ ...message, timeMs: message.timeMs - 3_000, machineMs: message.machineMs - 3_000 }),
    ];
  };
  cluster.run(1_000);
  cluster.alter = () => undefined;
  cluster.run(1_000);
  const id = cluster.submit(1, put("key", "x"));
  cluster.run(100);
  assert.ok(cluster.results.has(id));
  const aheadMs = cluster.nodes[1]!.replica.store.timeMs - START_MS + 1_000 - cluster.now;
  assert.ok(Math.abs(aheadMs) < 500, `${aheadMs} ms`);
});

for (const liar of [undefined, 1]) {
  const also = liar === undefined ? "" : ", though a liar goes on confirming them";
  test(`two of four that start and follow late heartbeats come back to their own clocks${also}`, () => {
    const cluster = new TestCluster();
    const timesMs: number[] = [];
    let late = [0, 1];
    cluster.run(500);
    cluster.alter = (from, _to, bytes) => {
      const message = decodeMessage(bytes);
      if (message.type !== "heartbeat") return undefined;
      timesMs[from] = message.timeMs - cluster.now;
      if (!late.includes(from)) return undefined;
      const { timeMs, machineMs } = message;
      return [encodeMessage({ ...message, timeMs: timeMs - 3_000, machineMs: machineMs - 3_000 })];
    };
    for (const member of [2, 3]) cluster.kill(member);
    for (const member of [2, 3]) {
      cluster.start(member);
      cluster.run(500);
    }
    const spreadMs = () => Math.max(...timesMs) - Math.min(...timesMs);
    assert.ok(spreadMs() > 2_900, "they were misled");
    late = liar === undefined ? [] : [liar];
    cluster.run(2_000);
    assert.ok(spreadMs() < 100, `${timesMs}`);
  });
}

/** By how much the clocks of these members are ahead of the true time. */
function clocksAheadMs(cluster: TestCluster, members: readonly number[]): number[] {
  return members.map((member) => cluster.nodes[member]!.replica.nowMs - START_MS + 1_000 - cluster.now);
}

for (const lieMs of [3_600_000, -3_600_000]) {
  test(`two liars of seven move no clock by ${lieMs} ms, though a member hears nobody else`, () => {
    const cluster = new TestCluster(7);
    cluster.run(300);
    cluster.alter = (from, to, bytes) => {
      if (from < 5) return to === 1 || to === 2 ? [] : undefined;
      const message = decodeMessage(bytes);
      if (message.type !== "heartbeat") return undefined;
      return [encodeMessage({ ...message, timeMs: message.timeMs + lieMs })];
    };
    // One that starts knows of no time that others have passed.
    cluster.kill(2);
    cluster.start(2);
    cluster.run(1_500);
    for (const aheadMs of clocksAheadMs(cluster, [0, 1, 2]))
      assert.ok(Math.abs(aheadMs) < 100, `${aheadMs} ms`);
  });
}

test("a machine's clock that was behind is set right, and its member does not go ahead by as much", () => {
  const cluster = new TestCluster();
  cluster.clockAheadMs[2] = -3_600_000;
  cluster.kill(2);
  cluster.start(2);
  cluster.run(2_000);
  cluster.clockAheadMs[2] = 0;
  for (let i = 0; i < 50; i++) {
    cluster.run(10);
    const [aheadMs] = clocksAheadMs(cluster, [2]);
    assert.ok(Math.abs(aheadMs!) < 100, `${aheadMs} ms`);
  }
});

test("a member whose machine's clock jumps ahead does not follow what it has heard before, too", () => {
  const cluster = new TestCluster();
  let lieMs = -3_600_000;
  let isCut = false;
  cluster.alter = (from, to, bytes) => {
    if (to !== 2) return undefined;
    if (from !== 3) return isCut ? [] : undefined;
    const message = decodeMessage(bytes);
    if (message.type !== "heartbeat") return undefined;
    return [encodeMessage({ ...message, timeMs: message.timeMs + lieMs })];
  };
  // By a tie the liar keeps it from following.
  isCut = true;
  cluster.clockAheadMs[2] = -3_600_000;
  cluster.kill(2);
  cluster.start(2);
  cluster.run(300);
  isCut = false;
  cluster.run(500);
  assert.ok(clocksAheadMs(cluster, [2])[0]! < -3_000_000, "it is still behind");
  [isCut, lieMs, cluster.clockAheadMs[2]] = [true, 7_200_000, 0];
  cluster.run(400);
  assert.ok(Math.abs(clocksAheadMs(cluster, [2])[0]!) < 100);
});
