/** One origin that asks for all it can, beside others that ask for little, much or nothing. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OPERATION_LOAD_BYTES } from "../base/limits.ts";
import { put, TestCluster, testHasher, testSigner } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { encodeOperation } from "../store/operation.ts";
import { op } from "../store/test-kit.ts";
import type { Bundle } from "./bundle.ts";
import type { Message } from "./messages.ts";
import { Pace } from "./pace.ts";

const paceLoadBytes = 64 * OPERATION_LOAD_BYTES;
const GREEDY = 16;

/** Each member asks for so many puts, again when they are done; of a single one every 25 ms. Gives what each got a second. */
function rates(cluster: TestCluster, counts: readonly number[], durationMs = 1_000): number[] {
  cluster.run(50);
  const last = counts.map(() => 0);
  const done = counts.map(() => 0);
  for (let ms = 0; ms < durationMs; ms++) {
    for (const [member, count] of counts.entries()) {
      if ((last[member]! > 0 && !cluster.results.has(last[member]!)) || (count === 1 && ms % 25 > 0))
        continue;
      for (let i = 0; i < count; i++) last[member] = cluster.submit(member, put("k", ""));
      done[member]! += count;
    }
    cluster.run(1);
  }
  return done.map((count) => (count * 1_000) / durationMs);
}

function accusers(cluster: TestCluster): Set<number> {
  return new Set(cluster.traces.filter(({ event }) => event.kind === "stop").map(({ member }) => member));
}

test("an origin that asks for far more than the others pauses, and nobody holds that against the leader", () => {
  const cluster = new TestCluster(4, { paceLoadBytes });
  const [, modest, , greedy] = rates(cluster, [0, 1, 1, GREEDY], 3_000);
  assert.equal(modest, 40);
  assert.ok(greedy! >= 320 && greedy! < 600, `${greedy} a second`);
  assert.deepEqual(accusers(cluster), new Set());
});

test("nobody pauses for f others alone, nor where more than f ask for as much", () => {
  for (const counts of [
    [0, 0, 1, GREEDY],
    [1, 1, GREEDY, GREEDY],
  ]) {
    const greedy = rates(new TestCluster(4, { paceLoadBytes }), counts, 500)[3]!;
    assert.ok(greedy > 2_000, `${greedy} a second beside ${counts}`);
  }
});

test("a transaction of many small puts is paid for with a pause as long as they are many", () => {
  const cluster = new TestCluster(4, { paceLoadBytes: 2 * OPERATION_LOAD_BYTES });
  const success = Array.from({ length: 48 }, (_, i) => op.put(`${i}`, ""));
  const many = op.txn({ success, failure: success });
  cluster.run(50);
  for (const member of [1, 2]) cluster.submit(member, put("k", ""));
  cluster.submit(3, many);
  cluster.run(20);
  const next = cluster.submit(3, many);
  cluster.run(1_000);
  assert.ok(!cluster.results.has(next));
  cluster.run(500);
  assert.ok(cluster.results.has(next));
  assert.deepEqual(accusers(cluster), new Set());
});

test("a bundle that was left out just as its origin began to pause is not owed meanwhile", () => {
  const many = encodeOperation(op.txn({ failure: new Array(1_000).fill(op.txn({})) }));
  for (let offsetMs = 1; offsetMs <= 6; offsetMs++) {
    const cluster = new TestCluster(4, { paceLoadBytes: paceLoadBytes / 4 });
    const forge = new Forge(cluster.membership, testHasher, testSigner);
    const send = (message: Message, ...to: number[]) => {
      for (const member of to) cluster.send(3, member, message);
    };
    cluster.run(200);
    send(forge.bundle(3, 1, { operations: [many] }).message, 0, 1, 2);
    for (let ms = 0; ms < 600; ms++) {
      if (ms % 200 === 50) send(forge.stop(3, 2, 1), 0, 1, 2);
      if (ms >= 100 && ms % 20 === 0) cluster.submit(1, put("k", ""));
      if (ms === 102) cluster.submit(2, put("k", ""));
      if (ms === 100 + offsetMs) send(forge.bundle(3, 2).message, 1, 2);
      cluster.run(1);
    }
    assert.deepEqual(accusers(cluster), new Set(), `${offsetMs}`);
  }
});

test("large values that go on after a pause get less than their first burst", () => {
  const cluster = new TestCluster(4, { paceLoadBytes });
  const large = put("k", "x".repeat(paceLoadBytes / 20));
  const ids: number[] = [];
  cluster.run(200);
  for (let ms = 0; ms < 2_000; ms++) {
    if (ms % 100 === 0) for (const member of [1, 2]) cluster.submit(member, put("k", ""));
    if (ms === 0 || cluster.results.has(ids.at(-1)!)) ids.push(cluster.submit(3, large));
    cluster.run(1);
  }
  // Ten a period at first.
  assert.ok(ids.length > 40 && ids.length < 70, `${ids.length}`);
  assert.deepEqual(accusers(cluster), new Set());
});

test("a stream of large values that stays just below what is free in each period gets no more than one that pauses", () => {
  const cluster = new TestCluster(4, { paceLoadBytes });
  const large = put("k", "x".repeat(paceLoadBytes / 20));
  const ids: number[] = [];
  cluster.run(200);
  for (let ms = 0; ms < 3_000; ms++) {
    if (ms % 100 === 0) for (const member of [1, 2]) cluster.submit(member, put("k", ""));
    if (ms % 25 === 0 && (ms === 0 || cluster.results.has(ids.at(-1)!))) ids.push(cluster.submit(3, large));
    cluster.run(1);
  }
  // Eight a period are asked for; four are what lasts.
  assert.ok(ids.length > 55 && ids.length < 85, `${ids.length}`);
  assert.deepEqual(accusers(cluster), new Set());
});

/** Of an origin, with one operation of so many bytes, which count twice. */
function bundleOf(origin: number, sizeBytes: number): Bundle {
  return { origin, encoded: new Uint8Array(sizeBytes) } as Bundle;
}
const newPace = () => new Pace(4, 1, paceLoadBytes, ({ encoded }) => 2 * encoded.length);

test("an origin pauses also where each of its values takes longer than a period, and few others get into one", () => {
  for (const tookMs of [250, 450]) {
    const pace = newPace();
    const pauses = Array.from({ length: 9 }, (_, i) => {
      pace.note([bundleOf(3, 0.6 * paceLoadBytes), bundleOf(i % 3, 10)], i * tookMs, (i + 1) * tookMs);
      return pace.pausesUntilMs(3) > (i + 1) * tookMs;
    });
    assert.deepEqual(pauses.slice(2), new Array(7).fill(true), `${tookMs} ms`);
  }
});

test("a leader gains nothing for its own stream by dating all values at the end of their period", () => {
  const pace = newPace();
  let sizeBytes = 0;
  for (let ms = 0; ms < 4_000; ms += 10) {
    const bundles = [bundleOf(1, 10), bundleOf(2, 10)];
    if (pace.pausesUntilMs(0) <= ms) bundles.push(bundleOf(0, 0.21 * paceLoadBytes));
    pace.note(bundles, ms - (ms % 200) + 180 + (ms % 200) / 10, ms);
    if (ms >= 1_000) sizeBytes += bundles[2]?.encoded.length ?? 0;
  }
  assert.ok(
    sizeBytes / 3 < 1.5 * paceLoadBytes,
    `${sizeBytes / 3 / paceLoadBytes} of the free load a second`,
  );
});

test("where three write much, the first one after a stall is not taken for the only one", () => {
  const pace = newPace();
  for (let i = 0; i < 60; i++) {
    const ms = 50 * i + (i < 40 ? 0 : 400);
    pace.note([bundleOf(i % 3, 0.4 * paceLoadBytes)], ms, ms);
    for (const origin of [0, 1, 2]) assert.ok(pace.pausesUntilMs(origin) <= ms, `${origin} at ${ms} ms`);
  }
});

test("objects of a quarter of the free load, three a second, meet no pause", () => {
  const pace = newPace();
  for (let ms = 0; ms < 3_000; ms += 110) {
    const large = ms % 330 === 0 ? [bundleOf(3, paceLoadBytes / 4)] : [];
    pace.note([bundleOf(1, 10), bundleOf(2, 10), ...large], ms, ms);
    assert.equal(pace.pausesUntilMs(3), 0, `at ${ms} ms`);
  }
});

test("a member that starts in a stream of large values reckons its pauses as the others do two seconds later", () => {
  const [old, restarted] = [newPace(), newPace()];
  let pauses = 0;
  for (let ms = 0; ms < 6_000; ms += 50) {
    const bundles = [bundleOf(1, 10), bundleOf(2, 10)];
    if (old.pausesUntilMs(3) <= ms) bundles.push(bundleOf(3, 0.48 * paceLoadBytes));
    for (const pace of ms < 2_000 ? [old] : [old, restarted]) pace.note(bundles, ms, ms);
    if (ms >= 4_000) assert.equal(restarted.pausesUntilMs(3), old.pausesUntilMs(3), `at ${ms} ms`);
    if (old.pausesUntilMs(3) > ms) pauses++;
  }
  assert.ok(pauses > 60);
});

test("a leader that lets its own flood through is replaced", () => {
  const cluster = new TestCluster(4, (member) => (member === 0 ? {} : { paceLoadBytes }));
  rates(cluster, [GREEDY, 1, 1, 0]);
  assert.ok([1, 2, 3].every((member) => accusers(cluster).has(member)));
  assert.ok(rates(cluster, [GREEDY, 1, 1, 0])[0]! < 700);
});
