/** Leases that end together, and long transactions, take a bounded part of all masters' time, under rules. */
import assert from "node:assert/strict";
import test from "node:test";
import { op, rangeOf } from "./test-kit.ts";
import { open } from "./testing/four-parties.ts";

/** m4 has leases with so many keys each, and m1 a lock; all are due in a millisecond. */
function withLeases(sizes: readonly number[]) {
  const cluster = open("/locks/ claim\n");
  for (const [i, size] of sizes.entries()) {
    const lease = BigInt(i + 1);
    cluster.run(4, op.grant(lease, 2));
    const puts = Array.from({ length: size }, (_, k) => op.put(`/locks/${i}/${k}`, "", { lease }));
    for (let at = 0; at < size; at += 128)
      assert.equal(cluster.run(4, op.txn({ success: puts.slice(at, at + 128) })), "ok");
  }
  cluster.run(1, op.grant(100_000n, 2));
  cluster.run(1, op.put("/locks/honest", "", { lease: 100_000n }));
  cluster.wait(1, 2_499);
  return cluster;
}

const SIZES = {
  large: new Array<number>(8).fill(4096),
  small: new Array<number>(2000).fill(8),
  mixed: Array.from({ length: 40 }, (_, i) => 2048 >> (i % 8)),
};

for (const [name, sizes] of Object.entries(SIZES)) {
  test(`${name} leases of one party end at a bounded pace, and another one's lock on time`, () => {
    const { store, wait, get } = withLeases(sizes);
    const [keyCount, beganMs] = [store.keyCount, store.timeMs];
    const total = sizes.reduce((sum, size) => sum + size);
    wait(1, 1);
    assert.equal(get("/locks/honest"), undefined);
    // As a leader does that has nothing else to propose.
    for (let nextMs = store.nextExpiryMs(); nextMs !== undefined; nextMs = store.nextExpiryMs()) {
      const before = store.keyCount;
      wait(1, Math.max(nextMs - store.timeMs, 1));
      assert.ok(store.keyCount < before, "no batch is asked for in vain");
      const [ended, tookMs] = [keyCount - 1 - store.keyCount, store.timeMs - beganMs];
      assert.ok(ended <= sizes[0]! + 16 * tookMs, `${ended} keys in ${tookMs} ms`);
    }
    assert.equal(store.keyCount, keyCount - 1 - total);
    assert.ok(store.timeMs - beganMs <= total / 2);
  });
}

test("while a large lease waits, a value is asked for within the grace of any that comes due", () => {
  const { store, wait } = withLeases([4096, 4096]);
  wait(1, 1);
  assert.equal(store.leases().length, 2);
  assert.equal(store.nextGraceMs(), store.timeMs + 500);
});

test("by earlier rules of execution large leases end one after the other, at once", () => {
  const { store, wait } = withLeases([4096, 4096]);
  store.permits.executionRules = 12;
  wait(2, 1);
  assert.equal(store.nextExpiryMs(), undefined);
});

test("long keys count for the pace by their bytes", () => {
  const { store, run, wait } = open("/locks/ claim\n");
  for (let lease = 1n; lease <= 10n; lease++) {
    run(4, op.grant(lease, 2));
    assert.equal(run(4, op.put(`/locks/${lease}`.padEnd(500_000, "x"), "", { lease })), "ok");
  }
  const { keyCount } = store;
  wait(1, 2_499);
  wait(100, 1);
  assert.ok(keyCount - store.keyCount <= 2);
  wait(1_000, 1);
  assert.equal(keyCount - store.keyCount, 10);
});

test("keys of a kilobyte count twice for the pace", () => {
  const { store, run, wait } = open("/locks/ claim\n");
  for (let lease = 1n; lease <= 100n; lease++) {
    run(4, op.grant(lease, 2));
    run(4, op.put(`/locks/${lease}`.padEnd(1_400, "x"), "", { lease }));
  }
  const { keyCount } = store;
  wait(1, 2_499);
  wait(10, 1);
  assert.equal(keyCount - store.keyCount, 40);
});

test("under rules long transactions use up their party's share of time, also refused ones, and short ones go on", () => {
  const { run, wait } = open("/locks/ claim\n");
  const putting = (prefix: string, length: number) =>
    op.txn({ success: Array.from({ length }, (_, i) => op.put(`${prefix}${i}`, "")) });
  const long = op.txn({
    success: Array.from({ length: 16 }, (_, i) => putting(`/other/${i}/`, 63)),
  } as never);
  const answers = Array.from({ length: 400 }, () => run(4, long));
  assert.deepEqual([answers[0], answers.at(-1)], ["permissionDenied", "tooManyRequests"]);
  assert.deepEqual([run(4, putting("/locks/", 3)), run(1, long)], ["ok", "permissionDenied"]);
  wait(1);
  assert.equal(run(4, long), "permissionDenied");
});

test("a party whose share of time is used up still takes locks", () => {
  const { store, run } = open("/locks/ claim\n");
  const long = op.txn({ success: Array.from({ length: 128 }, (_, i) => op.put(`/other/${i}`, "")) });
  const longer = op.txn({ success: Array.from({ length: 7 }, () => long) } as never);
  for (let i = 0; i < 500; i++) run(4, longer);
  // As etcd's client asks, but for a read in place of its compare.
  const get = { type: "range", range: rangeOf("/locks/a") } as const;
  const lock = op.txn({ success: [op.put("/locks/a", ""), get, get], failure: [get, get] } as never);
  store.beginBatch(store.timeMs);
  store.setAuthor(4n);
  const types = [long, long, long, long, long, lock].map((each) => store.execute(each));
  store.endBatch();
  assert.deepEqual(types.at(-2), { type: "error", error: "tooManyRequests" });
  assert.equal(types.at(-1)!.type, "txn");
});
