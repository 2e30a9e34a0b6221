import assert from "node:assert/strict";
import { test } from "node:test";
import { compareOf, op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { Bundling } from "./bundling.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const RANGE = op.txn({ success: [op.put("w", ""), op.range("k", "l")] });

interface Asker {
  readonly operation: Operation;
  readonly inFlight: number;
  /** What each answer takes by the store's measure, and by the clock if that is another. */
  readonly readMs: number;
  readonly tookMs?: number;
}

/** Clients ask without a pause for ten seconds, and a decision takes `tripMs`. Gives how many answers each has got. */
function answersOf(askers: readonly Asker[], tripMs = 1): number[] {
  let [nowMs, sent, arrived] = [1, 0, 0];
  const bundling = new Bundling({
    send: () => ++sent,
    failed: () => assert.fail(),
    nowMs: () => nowMs,
    pausesUntilMs: () => 0,
    recordsToRead: () => 2,
    historySizeBytes: () => 0,
    workAhead: () => {},
  });
  // Each time another object, as of a client that connects anew.
  const ask = (id: number) => bundling.submit(id, askers[id]!.operation, { name: `client ${id}` });
  for (const [id, { inFlight }] of askers.entries()) for (let i = 0; i < inFlight; i++) ask(id);
  const counts = askers.map(() => 0);
  while (nowMs < 10_000) {
    bundling.close();
    nowMs += tripMs;
    while (arrived < sent) {
      for (const id of bundling.arrived(++arrived)!.ids) {
        const { readMs, tookMs = readMs } = askers[id]!;
        bundling.answered(id, readMs);
        nowMs += tookMs;
        counts[id]!++;
        ask(id);
      }
    }
  }
  return counts;
}

test("who has this member read much for few bytes gets a third of its time, and other clients the rest", () => {
  const [dear, writes, ranges] = answersOf([
    { operation: RANGE, inFlight: 8, readMs: 40 },
    { operation: put("other", ""), inFlight: 1, readMs: 0 },
    { operation: RANGE, inFlight: 1, readMs: 0.01 },
  ]) as [number, number, number];
  assert.ok(dear > 70 && dear < 100, `${dear}`);
  assert.ok(writes > 5_500 && ranges > 5_500, `${writes} and ${ranges}`);
});

test("reading is paid for by the clock or by the store's measure, whichever is less", () => {
  const [quick] = answersOf([{ operation: RANGE, inFlight: 8, readMs: 20, tookMs: 1 }]);
  assert.ok(quick! > 2_000, `${quick}`);
  const [far] = answersOf([{ operation: RANGE, inFlight: 1, readMs: 1 }], 50);
  assert.ok(far! > 190, `${far}`);
});

test("the transactions of Kubernetes never wait for that, however large their objects", () => {
  const update = op.txn({ compare: [compareOf("k")], success: [op.put("k", "")], failure: [op.range("k")] });
  const [count] = answersOf([{ operation: update, inFlight: 64, readMs: 1 }]);
  assert.ok(count! > 9_000, `${count}`);
});

test("a member goes by what it has read for a client's answers, and does all of its transactions", () => {
  const cluster = new TestCluster(4);
  cluster.run(1_000);
  for (let i = 0; i < 4; i++) cluster.submit(1, put(`k${i}`, "x".repeat(1 << 20)));
  cluster.run(1_000);
  /** How many of a hundred are done within a few instances. */
  const doneSoon = (): number => {
    const ids = Array.from({ length: 100 }, () => cluster.submit(1, RANGE));
    cluster.run(20);
    const count = ids.filter((id) => cluster.results.has(id)).length;
    cluster.run(1_000);
    assert.ok(ids.every((id) => cluster.results.has(id)));
    return count;
  };
  assert.equal(doneSoon(), 100);
  assert.ok(doneSoon() < 100);
});
