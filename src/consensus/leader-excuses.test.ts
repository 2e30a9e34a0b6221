/** Ways in which a leader could be slow, and have an excuse. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster, testHasher } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { encodeOperation } from "../store/operation.ts";
import { op } from "../store/test-kit.ts";
import { decodeBundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { keepBundle } from "./kept-values.ts";
import { decodeMessage, type Message } from "./messages.ts";
import { valueDigest } from "./value.ts";

const CORRECT = [1, 2, 3];

/** Member 0 leads, and will lie; each of `writers` has a client that writes without a pause. */
function open(writers = CORRECT) {
  const cluster = new TestCluster(4, { certifyInstances: 32, keptCheckpoints: 4 });
  cluster.run(300);
  const cores = cluster.nodes.map(({ replica }) => replica.seat as Core);
  const waiting = new Map<number, number>();
  const run = (durationMs: number, each = () => {}) => {
    for (let ms = 0; ms < durationMs; ms++) {
      each();
      for (const member of writers) {
        const id = waiting.get(member);
        if (id !== undefined && !cluster.results.has(id)) continue;
        waiting.set(member, cluster.submit(member, put(`of${member}`, "v")));
      }
      cluster.run(1);
    }
  };
  run(200);
  const liar = cores[0]!;
  liar.accuse = () => {};
  return { cluster, cores, liar, take: liar.pool.take.bind(liar.pool), run };
}

/** The liar puts so many full values of its own before each right one, each when `isDue`. */
function floodFirst({ cluster, liar, take }: ReturnType<typeof open>, count: number, isDue: () => boolean) {
  const forge = new Forge(cluster.membership);
  const operations = new Array(256).fill(encodeOperation({ type: "noop" }));
  let [fullCount, seq] = [0, 0];
  liar.pool.take = (...asked) => {
    if (fullCount === count) {
      fullCount = 0;
      return take(...asked);
    }
    if (!isDue()) return [];
    fullCount++;
    return [++seq, ++seq].map((each) => {
      const { message, encoded, reference } = forge.bundle(0, each, { incarnation: 5, operations });
      for (const member of CORRECT) cluster.send(0, member, message);
      keepBundle(liar, decodeBundle(testHasher, cluster.membership.digest, encoded));
      return reference;
    });
  };
}

test("a leader that waits, and then proposes full values of its own, is replaced", () => {
  const opened = open();
  const { cluster, cores, liar, run } = opened;
  floodFirst(opened, 8, () => cluster.now - liar.timers.lastDecidedAtMs >= 600);
  run(1_500);
  assert.equal(cores[1]!.leader, 1);
});

test("a leader that puts many full values of its own before each write of a lone writer is replaced", () => {
  const opened = open([1]);
  const { cores, run } = opened;
  floodFirst(opened, 7, () => true);
  for (let ms = 0; ms < 4_000 && cores[1]!.leader === 0; ms += 100) run(100);
  assert.equal(cores[1]!.leader, 1);
});

test("a leader that floods alone answers for leaving a heavy bundle out of ten values", () => {
  const opened = open([]);
  const { cluster, cores, run } = opened;
  for (let i = 0; i < 50; i++) {
    cluster.submit(1, put("warm", "v"));
    run(5);
  }
  floodFirst(opened, 14, () => true);
  for (let i = 0; i < 400; i++) cluster.submit(1, put(`k${i}`, "v"));
  let isHeldAgainstIt = false;
  run(150, () => {
    const { fullValues, passedOverMs } = cores[1]!.watch;
    const isHeavy = (cores[1]!.pool.next(1)?.bundle.operations.length ?? 0) > 128;
    isHeldAgainstIt ||= isHeavy && fullValues[1]! <= 10 && passedOverMs[1]! > 0;
  });
  assert.ok(isHeldAgainstIt);
});

test("a leader whose times are just too far ahead does not stretch the measure of agreement, and answers for the wait", () => {
  const { cores, liar, take, run } = open();
  const { watch } = cores[1]!;
  let [agreementMs, heldBackMs] = [0, 0];
  liar.pool.take = (...asked) => {
    agreementMs = Math.max(agreementMs, watch.agreementMs);
    heldBackMs = Math.max(heldBackMs, watch.heldBackMs);
    const bundles = take(...asked);
    if (bundles.length > 0) liar.timeMs += liar.options.clockBoundMs + 2 + Math.floor(watch.agreementMs);
    return bundles;
  };
  run(2_000);
  assert.ok(agreementMs < 4, `${agreementMs}`);
  assert.ok(cores[1]!.leader === 1 || heldBackMs > 20, `${heldBackMs}`);
});

test("a leader does not keep the measure of agreement stretched by times that are too far ahead", () => {
  const { cores, liar, take, run } = open();
  for (const member of CORRECT) cores[member]!.watch.agreementMs = 100;
  liar.pool.take = (...asked) => {
    const bundles = take(...asked);
    if (bundles.length > 0) liar.timeMs += liar.options.clockBoundMs + 2;
    return bundles;
  };
  run(1_000);
  assert.ok(cores[1]!.watch.agreementMs < 10, `${cores[1]!.watch.agreementMs}`);
});

test("a leader that gives one member its PROPOSE, and the others only a late WRITE, is replaced", () => {
  const { cluster, cores, run } = open();
  const forge = new Forge(cluster.membership);
  const late = new Map<number, { readonly atMs: number; readonly write: Message }>();
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    // As from a member of an earlier version: else the others would follow at once (lone-voters.ts).
    if (message.type === "shown" || (from === 0 && message.type === "write")) return [];
    if (from !== 0 || message.type !== "propose" || to === 1) return undefined;
    const write = forge.write(0, message.regency, message.cid, valueDigest(testHasher, message.value));
    if (!late.has(message.cid)) late.set(message.cid, { atMs: cluster.now + 600, write });
    return [];
  };
  run(2_000, () => {
    for (const { atMs, write } of late.values()) {
      if (atMs === cluster.now) for (const to of [2, 3]) cluster.send(0, to, write);
    }
  });
  assert.equal(cores[1]!.leader, 1);
});

for (const [what, smallCount, sizeBytes] of [
  ["behind small bundles that make up for it", 8, 0],
  ["and large ones", 1, 1_000_000],
] as const) {
  test(`a leader that gives bodies to one member alone, ${what}, does not stretch the measure of agreement`, () => {
    const { cluster, cores, liar, take, run } = open();
    const forge = new Forge(cluster.membership);
    let seq = 0;
    const give = (members: readonly number[], valueSizeBytes: number) => {
      const operations = [encodeOperation(op.put("k", new Uint8Array(valueSizeBytes)))];
      const { message, encoded, reference } = forge.bundle(0, ++seq, { incarnation: 5, operations });
      keepBundle(liar, decodeBundle(testHasher, cluster.membership.digest, encoded));
      for (const member of members) cluster.send(0, member, message);
      return reference;
    };
    liar.pool.take = (...asked) => {
      const bundles = take(...asked);
      if (bundles.length === 0) return bundles;
      const isHidden = seq > 0 && (sizeBytes === 0 || seq === smallCount);
      for (let i = 0; i < smallCount; i++) bundles.push(give(CORRECT, 0));
      return isHidden ? [...bundles, give([3], sizeBytes)] : bundles;
    };
    cluster.drop = (from, _to, bytes) => {
      const message = from === 0 ? decodeMessage(bytes) : undefined;
      return ["accept", "decided", "decisions"].includes(message?.type ?? "");
    };
    cluster.alter = (from, _to, bytes) =>
      from === 0 && decodeMessage(bytes).type === "bundle" ? [] : undefined;
    let agreementMs = 0;
    run(1_500, () => {
      agreementMs = Math.max(agreementMs, cores[1]!.watch.agreementMs);
    });
    assert.ok(agreementMs < 10, `${agreementMs}`);
    assert.ok(cores[1]!.lastDecided > 200, `${cores[1]!.lastDecided}`);
  });
}
