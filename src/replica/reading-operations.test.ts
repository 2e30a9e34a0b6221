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
  /** What each answer takes. */
  readonly readMs: number;
  /** Of its client, where that has several. */
  readonly name?: string;
  /** Between an answer and the next request. */
  readonly pauseMs?: number;
}

/** Clients ask for ten seconds, and a decision takes a millisecond. Gives how many answers each has got. */
function answersOf(askers: readonly Asker[]): number[] {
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
  const ask = (id: number) =>
    bundling.submit(id, askers[id]!.operation, { name: askers[id]!.name ?? `client ${id}` });
  for (const [id, { inFlight }] of askers.entries()) for (let i = 0; i < inFlight; i++) ask(id);
  const counts = askers.map(() => 0);
  const due: { id: number; atMs: number }[] = [];
  while (nowMs < 10_000) {
    for (const one of due.splice(0)) {
      if (one.atMs <= nowMs) ask(one.id);
      else due.push(one);
    }
    bundling.close();
    nowMs += 1;
    while (arrived < sent) {
      for (const id of bundling.arrived(++arrived)!.ids) {
        const { readMs } = askers[id]!;
        if (bundling.mayReadMuch(id)) bundling.answered(id, readMs);
        nowMs += readMs;
        counts[id]!++;
        due.push({ id, atMs: nowMs + (askers[id]!.pauseMs ?? 0) });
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

test("a client's short answers are as quick as ever beside a long one now and then", () => {
  const short = { operation: RANGE, inFlight: 64, readMs: 0.001, name: "one" };
  const [alone] = answersOf([short]);
  const [beside] = answersOf([
    short,
    { operation: RANGE, inFlight: 1, readMs: 60, name: "one", pauseMs: 2_000 },
  ]);
  assert.ok(beside! > 0.9 * alone!, `${beside} of ${alone}`);
});

test("the transactions of Kubernetes never wait for that, however large their objects", () => {
  const update = op.txn({ compare: [compareOf("k")], success: [op.put("k", "")], failure: [op.range("k")] });
  const [count] = answersOf([{ operation: update, inFlight: 64, readMs: 1 }]);
  assert.ok(count! > 9_000, `${count}`);
});

test("nor is any other get spared, which may have a long value read for a short answer", () => {
  for (const more of [{ keysOnly: true }, { revision: 1 }, { minModRevision: 9 }]) {
    const operation = op.txn({ success: [op.put("w", ""), op.range("k", "", more)] });
    const [count] = answersOf([{ operation, inFlight: 64, readMs: 1 }]);
    assert.ok(count! < 4_000, `${count}`);
  }
});

test("a member goes by how long it has read for a client's answers, and does all of its transactions", () => {
  const cluster = new TestCluster(4, { sliceMs: 10 });
  cluster.run(1_000);
  for (let i = 0; i < 4; i++) cluster.submit(1, put(`k${i}`, "x".repeat(1 << 20)));
  cluster.run(1_000);
  /** How many of thirty are done within a few instances. */
  const doneSoon = (operation: Operation): number => {
    const ids = Array.from({ length: 30 }, () => cluster.submit(1, operation));
    cluster.run(20);
    const count = ids.filter((id) => cluster.results.has(id)).length;
    for (let ms = 0; ms < 2_000 && !ids.every((id) => cluster.results.has(id)); ms++) cluster.run(1);
    assert.ok(ids.every((id) => cluster.results.has(id)));
    return count;
  };
  // As slow by the clock, but not for what it reads.
  const ofNothing = op.txn({ success: [op.put("w", ""), op.range("x", "y")] });
  assert.deepEqual(
    [doneSoon(ofNothing), doneSoon(ofNothing), doneSoon(RANGE), doneSoon(RANGE)],
    [30, 30, 30, 0],
  );
});
