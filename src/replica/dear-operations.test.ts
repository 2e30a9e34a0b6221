import assert from "node:assert/strict";
import { test } from "node:test";
import { mayTakeLong } from "../store/answer-load.ts";
import { compareOf, op } from "../store/test-kit.ts";
import { CompareTarget, type Operation, type OperationResult } from "../store/types.ts";
import { BROADCAST_RULES, CLIENT_ID_SIZE_BYTES } from "./broadcast-request.ts";
import { Bundling, type BundlingHost, NOBODY } from "./bundling.ts";
import type { AnyOperation } from "./cluster-operation.ts";
import { priceMs } from "./dear-operations.ts";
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

/** Of a member that never pauses, and refuses nothing. */
function bundlingWith(host: Pick<BundlingHost, "send" | "nowMs" | "recordsToRead">): Bundling {
  return new Bundling({
    ...host,
    failed: () => assert.fail(),
    pausesUntilMs: () => 0,
    historySizeBytes: () => 0,
    workAhead: () => {},
  });
}

/** Clients ask for ten seconds, and a decision takes a millisecond. Gives how many answers each has got. */
function answersOf(askers: readonly Asker[]): number[] {
  let [nowMs, sent, arrived] = [1, 0, 0];
  const bundling = bundlingWith({ send: () => ++sent, nowMs: () => nowMs, recordsToRead: () => 2 });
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
        if (bundling.mayTakeLong(id)) bundling.answered(id, readMs);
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
    for (let ms = 0; ms < 6_000 && !ids.every((id) => cluster.results.has(id)); ms++) cluster.run(1);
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

test("what all members do for a client is paid for once for each member that has such clients, and an answer also for being sent", () => {
  const priceOf = (measures: object, tookMs: number, sizeBytes = 0): number => {
    const store = { workMs: 0, answerMs: 0, answersSizeBytes: 1e9, spendingAuthors: 4, ...measures };
    const timed = (work: () => void): number => {
      work();
      return tookMs;
    };
    return priceMs(store, timed, () => void (store.answersSizeBytes += sizeBytes));
  };
  assert.equal(priceOf({ workMs: 10 }, 20), 80);
  assert.equal(priceOf({ workMs: 10, spendingAuthors: 0 }, 20), 20);
  // Another process had the processor.
  assert.equal(priceOf({ workMs: 10 }, 1_000), 160);
  assert.equal(priceOf({ answerMs: 10 }, 20), 60);
  assert.equal(priceOf({ answerMs: 40 }, 0.1, 60e6), 200);
});

const COMPARED = op.txn({
  compare: [compareOf("k", { rangeEnd: "l", result: 3, number: 9 })],
  success: [op.put("w", "")],
});

for (const [what, operationOf] of Object.entries<(cluster: TestCluster, number: number) => AnyOperation>({
  "compares of ranges": () => COMPARED,
  "requests to all masters": ({ now }, number) => ({
    type: "broadcast",
    name: { client: new Uint8Array(CLIENT_ID_SIZE_BYTES), number, sentAtMs: 1_700_000_000_000 + now },
    operation: RANGE,
  }),
})) {
  test(`a client that all masters take gets a third of their time for ${what}, and not of each one's`, () => {
    const sliceMs = 25;
    const cluster = new TestCluster(4, { sliceMs });
    cluster.upgrade(BROADCAST_RULES);
    for (let i = 0; i < 2_000; i++) cluster.submit(0, put(`k${i}`, ""));
    cluster.run(1_000);
    let done = 0;
    const ask = (member: number) => cluster.submit(member, operationOf(cluster, ++done));
    const ids = [0, 1, 2, 3].map(ask);
    const forMs = 6_000;
    for (let ms = 0; ms < forMs; ms++) {
      cluster.run(1);
      for (const [member, id] of ids.entries()) {
        if (!cluster.results.has(id)) continue;
        assert.equal((cluster.results.get(id) as OperationResult).type, "txn");
        ids[member] = ask(member);
      }
    }
    const share = (done * sliceMs) / forMs;
    assert.ok(share > 0.3 && share < 0.42, `${share}`);
  });
}

test("deletions of ranges, puts that keep a value and compares of values may take long, and nothing of Kubernetes or Patroni", () => {
  const ofValue = compareOf("k", { target: CompareTarget.value });
  const dear = [
    op.delete("k", "l"),
    op.put("k", "", { ignoreValue: true }),
    op.txn({ failure: [op.txn({ compare: [ofValue, ofValue] })] }),
  ];
  assert.ok(dear.every(mayTakeLong));
  const usual = [
    op.txn({ compare: [compareOf("k")], success: [op.delete("k")], failure: [op.range("k")] }),
    op.txn({ compare: [ofValue], success: [op.put("k", "")] }),
  ];
  assert.ok(!usual.some(mayTakeLong));
});

/** A member that is asked for so many ranges at once, each of which fills its way and takes 100 ms. Gives when each was done. */
function burstOf(count: number, id: (i: number) => number): number[] {
  let [nowMs, sent, arrived] = [1, 0, 0];
  const bundling = bundlingWith({ send: () => ++sent, nowMs: () => nowMs, recordsToRead: (_, max) => max });
  const client = { name: "one" };
  for (let i = 0; i < count; i++) bundling.submit(id(i), RANGE, client);
  const doneAtMs: number[] = [];
  for (; nowMs < 20_000; nowMs++) {
    bundling.close();
    while (arrived < sent) {
      for (const each of bundling.arrived(++arrived)!.ids) {
        if (bundling.mayTakeLong(each)) bundling.answered(each, 100);
        doneAtMs.push((nowMs += 100));
      }
    }
  }
  assert.equal(doneAtMs.length, count);
  return doneAtMs;
}

test("a burst that came before its client was known as dear waits like what comes later", () => {
  const lastMs = burstOf(30, (i) => i).at(-1)!;
  assert.ok(lastMs > 8_000 && lastMs < 9_500, `${lastMs}`);
});

test("what a learner hands in does not wait for what its other clients have taken", () => {
  assert.ok(burstOf(30, () => NOBODY).at(-1)! < 3_100);
});
