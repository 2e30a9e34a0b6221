import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeOperation } from "../store/operation.ts";
import { compareOf, op } from "../store/test-kit.ts";
import { Bundling, type BundlingHost } from "./bundling.ts";
import { put } from "./testing/cluster.ts";

/** On a host whose clock stands, and which has no pause, no history and nothing to read, unless it is given that. */
function bundlingWith(host: Pick<BundlingHost, "send" | "failed"> & Partial<BundlingHost>): Bundling {
  return new Bundling({
    nowMs: () => 0,
    pausesUntilMs: () => 0,
    recordsToRead: () => 0,
    historySizeBytes: () => 0,
    workAhead: () => {},
    ...host,
  });
}

test("while decisions pile up without a checkpoint nothing is taken, and then it goes on", () => {
  const failed: string[] = [];
  let historySizeBytes = 600 << 20;
  let sent = 0;
  const bundling = bundlingWith({
    send: () => ++sent,
    failed: (id, reason) => failed.push(`${id} ${reason}`),
    historySizeBytes: () => historySizeBytes,
  });
  bundling.submit(1, put("key", "x"));
  bundling.close();
  assert.deepEqual([failed, sent], [["1 logFull"], 0]);
  historySizeBytes = 100 << 20;
  bundling.submit(2, put("key", "x"));
  bundling.close();
  assert.deepEqual([failed.length, sent], [1, 1]);
});

test("who asks for much waits for itself: others' operations go with the next bundle, and find room", () => {
  const failed: number[] = [];
  let bundles = 0;
  const bundling = bundlingWith({
    send: () => ++bundles,
    failed: (id) => failed.push(id),
  });
  const greedy = {};
  const modest = {};
  const large = put("large", "x".repeat(1 << 20));
  for (let id = 1; id <= 100; id++) bundling.submit(id, large, greedy);
  assert.ok(failed.length > 0, "one client has a bound of its own");
  bundling.close();
  const onTheirWay = bundles;
  assert.ok(onTheirWay <= 4, `${onTheirWay} MiB are sent before anything else can be`);

  failed.length = 0;
  bundling.submit(101, put("small", "x"), modest);
  bundling.submit(102, put("small", "y"), modest);
  const order: number[] = [];
  for (let seq = 1; !order.includes(102); seq++) {
    order.push(...(bundling.arrived(seq)?.ids ?? []));
    bundling.close();
  }
  assert.deepEqual(failed, []);
  assert.deepEqual(
    order.filter((id) => id > 100),
    [101, 102],
    "one client's stay in order",
  );
  assert.ok(order.length <= onTheirWay + 4, `${order.length - 2} large ones came first`);
});

test("transactions whose answers are much to read are executed a few at a time", () => {
  let sent = 0;
  const bundling = bundlingWith({
    send: (operations) => {
      sent += operations.length;
      return sent;
    },
    failed: () => assert.fail("all are taken"),
    recordsToRead: () => 1_000,
  });
  const txn = { compare: [], success: [], failure: [] };
  for (let id = 1; id <= 1_000; id++) bundling.submit(id, { type: "txn", txn });
  bundling.close();
  assert.ok(sent < 20, `${sent} are on their way`);
});

test("under load operations leave with the next vote; the first one, and full bundles, wait for none", () => {
  const sent: number[] = [];
  const bundling = bundlingWith({
    send: (operations) => sent.push(operations.length),
    failed: () => assert.fail(),
  });
  for (let id = 1; id <= 4; id++) {
    bundling.submit(id, put("key", "x"));
    bundling.close(true);
  }
  assert.deepEqual(sent, [1]);
  bundling.release();
  assert.deepEqual(sent, [1, 3]);
  bundling.submit(5, put("large", "x".repeat(1 << 20)));
  bundling.close(true);
  assert.deepEqual(sent, [1, 3, 1]);
});

test("after a pause of their making heavy operations go one at a time and rest in between, and light ones of the same client pass them", () => {
  let nowMs = 0;
  let seq = 0;
  const bundling = bundlingWith({
    send: () => ++seq,
    failed: () => assert.fail(),
    nowMs: () => nowMs,
    pausesUntilMs: () => 10,
  });
  const sentAt = (atMs: number) => {
    const before = seq;
    nowMs = atMs;
    bundling.release();
    return Array.from({ length: seq - before }, (_, i) => bundling.arrived(before + i + 1)!.ids).flat();
  };
  for (let id = 1; id <= 7; id++) bundling.submit(id, put("large", "x".repeat(1 << 20)));
  assert.deepEqual(sentAt(0), [1, 2, 3]);
  assert.deepEqual([sentAt(0), sentAt(19), sentAt(20), sentAt(70)], [[], [], [4], []]);
  bundling.submit(8, put("small", ""));
  assert.deepEqual([sentAt(71), sentAt(219), sentAt(220)], [[8], [], [5]]);
  assert.deepEqual(sentAt(20_000), [6, 7]);
});

test("operations that wait behind a full bundle keep no memory of what was encoded between them", () => {
  const sent: Uint8Array[] = [];
  const bundling = bundlingWith({
    send: (operations) => sent.push(...operations),
    failed: () => assert.fail("there is room"),
  });
  const refused = put("refused", "x".repeat(8000));
  for (let id = 1; id <= 1000; id++) {
    bundling.submit(id, put("key", "x"));
    for (let i = 0; i < 8; i++) encodeOperation(refused);
  }
  bundling.close();
  assert.equal(sent.length, 1000);
  const heldBytes = [...new Set(sent.map(({ buffer }) => buffer))].reduce(
    (sum, each) => sum + each.byteLength,
    0,
  );
  assert.ok(heldBytes < 20 << 20, `${heldBytes} bytes are held`);
});

test("what was on its way in a view goes on in the next, but for the member's word on its rules", () => {
  const sent: number[] = [];
  const [before, next] = [0, 1].map(() =>
    bundlingWith({
      send: (operations) => sent.push(operations.length),
      failed() {},
    }),
  );
  before!.submit(1, put("key", "x"));
  before!.add(2, { type: "knowRules", rules: 10 });
  before!.close();
  next!.takeOver(before!);
  next!.close();
  assert.deepEqual(sent, [2, 1]);
});

test("a client whose large writes fill their queue still has its small ones taken, and the other way round", () => {
  const [large, small] = [put("large", "x".repeat(1 << 20)), put("small", "x".repeat(16_000))];
  for (const [many, one] of [
    [large, small],
    [small, large],
  ] as const) {
    const failed: number[] = [];
    const bundling = bundlingWith({
      send: () => assert.fail("nothing is closed"),
      failed: (id) => failed.push(id),
      recordsToRead: () => assert.fail("keys are counted for what may be refused"),
    });
    for (let id = 1; id < 5_000 && failed.length === 0; id++) bundling.submit(id, many);
    bundling.submit(0, one);
    assert.ok(failed.length === 1 && failed[0] !== 0, `${failed}`);
    bundling.submit(-1, op.txn({ failure: [op.range("a", "b")] }));
    assert.equal(failed.at(-1), -1);
  }
});

for (const [sizeBytes, count, largeBytes, what] of [
  [40_000, 30, 1 << 20, "megabytes"],
  [500, 900, 31_000, "hundreds of larger ones"],
] as const) {
  test(`a client's write of ${sizeBytes} bytes does not wait behind its ${what}`, () => {
    let bundles = 0;
    const bundling = bundlingWith({
      send: () => ++bundles,
      failed: () => assert.fail(),
      recordsToRead: (operation) => Number(operation.type === "txn"),
    });
    const [apiserver, large] = [{}, put("large", "x".repeat(largeBytes))];
    for (let id = 1; id <= count; id++) bundling.submit(id, large, apiserver);
    bundling.close();
    const success = [op.put("other", "x".repeat(sizeBytes))];
    bundling.submit(
      0,
      op.txn({ compare: [compareOf("other")], success, failure: [op.range("other")] }),
      apiserver,
    );
    const order: number[] = [];
    for (let seq = 1; seq <= bundles; seq++) {
      order.push(...bundling.arrived(seq)!.ids);
      bundling.close();
    }
    assert.equal(order.length, count + 1);
    assert.ok(order.indexOf(0) < count / 4, `${order.indexOf(0)} come before it`);
  });
}

for (const [tookMs, count] of [
  [2, 24],
  [100, 165],
] as const) {
  test(`after a pause little is on its way before a small write, unless bundles take long: ${tookMs} ms`, () => {
    let [bundles, nowMs] = [0, 1_000];
    const bundling = bundlingWith({
      send: () => ++bundles,
      failed: (id) => assert.equal(id, 0),
      nowMs: () => nowMs,
      pausesUntilMs: () => 1_200,
    });
    // One that is given up says nothing of how long bundles take.
    bundling.submit(0, put("key", "x"));
    bundling.close();
    bundling.giveUp(() => true);
    for (let id = 1; id <= 900; id++) bundling.submit(id, put("key", "x".repeat(31_000)));
    let seq = bundles;
    const onTheirWay = (): number => {
      bundling.close();
      nowMs += tookMs;
      let count = 0;
      while (seq < bundles) count += bundling.arrived(++seq)!.ids.length;
      return count;
    };
    onTheirWay();
    assert.equal(onTheirWay(), count);
    nowMs = 3_200;
    assert.equal(onTheirWay(), 165);
  });
}

test("a client that has no room left has its largest writes refused, and not the others", () => {
  let bundles = 0;
  const refused: number[] = [];
  const bundling = bundlingWith({ send: () => ++bundles, failed: (id) => refused.push(id) });
  const [apiserver, large, small] = [{}, put("large", "x".repeat(900_000)), put("other", "x".repeat(40_000))];
  let count = 0;
  while (refused.length === 0) bundling.submit(++count, large, apiserver);
  for (const id of [-1, -2]) {
    bundling.submit(id, small, apiserver);
    for (let i = 0; i < 3; i++) bundling.submit(++count, large, apiserver);
  }
  const done: number[] = [];
  bundling.close();
  for (let seq = 1; seq <= bundles; seq++) {
    done.push(...bundling.arrived(seq)!.ids);
    bundling.close();
  }
  assert.ok(done.includes(-1) && done.includes(-2));
  assert.equal(new Set([...done, ...refused]).size, count + 2);
  assert.equal(done.length + refused.length, count + 2);
});

test("a small write passes where its client has filled both queues", () => {
  const refused: number[] = [];
  const bundling = bundlingWith({ send: () => assert.fail(), failed: (id) => refused.push(id) });
  const apiserver = {};
  for (const sizeBytes of [900_000, 31_000]) {
    const large = put("large", "x".repeat(sizeBytes));
    for (refused.length = 0; refused.length === 0;) bundling.submit(1, large, apiserver);
  }
  bundling.submit(2, put("lease", "x"), apiserver);
  assert.deepEqual(refused, [1, 1]);
});

test("heavy operations that were given up do not hold up the next one for a tick each", () => {
  let [sent, wantsWork] = [0, true];
  const bundling = bundlingWith({
    send: () => ++sent,
    failed: () => {},
    recordsToRead: (_, max) => max,
    workAhead: () => (wantsWork = true),
  });
  const heavy = op.txn({ success: [op.range("a", "b")] });
  for (let id = 0; id <= 100; id++) bundling.submit(id, heavy, bundling, { isAwaited: (one) => one === 100 });
  while (wantsWork) {
    wantsWork = false;
    bundling.close();
  }
  assert.deepEqual(bundling.arrived(1)?.ids, [100]);
});
