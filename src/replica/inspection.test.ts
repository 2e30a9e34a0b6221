/** A master whose state was changed behind its back finds that out by itself, serves nothing of it, and mends it. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { concatBytes, fromByteString, toByteString } from "../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { encodeBundleBody } from "../consensus/bundle.ts";
import type { Difference } from "../store/differences.ts";
import { EngineCorruptError, type EngineEntry, Table } from "../store/engine.ts";
import { op, rangeOf } from "../store/test-kit.ts";
import type { TraceEvent } from "./contract.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const VICTIM = 1;
const EVERYTHING = [new Uint8Array(0), new Uint8Array(20).fill(255), 1e6] as const;

function write(cluster: TestCluster, key: string, value = "right"): void {
  cluster.submit(0, put(key, value));
  cluster.run(10);
}

function valueAt(cluster: TestCluster, member: number, key: string): string | undefined {
  const [kv] = cluster.nodes[member]!.replica.store.range(rangeOf(key)).kvs;
  return kv && toByteString(kv.value);
}

function events<K extends TraceEvent["kind"]>(
  cluster: TestCluster,
  kind: K,
): Extract<TraceEvent, { kind: K }>[] {
  return cluster.traces.flatMap(({ event, member }) => {
    if (event.kind !== kind) return [];
    assert.equal(member === VICTIM || kind === "inspected", true, `member ${member} is ${kind}`);
    return [event as Extract<TraceEvent, { kind: K }>];
  });
}

/** The newest record with this key in the engine of the victim. */
function recordOf(cluster: TestCluster, key: string): EngineEntry {
  const found = cluster.nodes[VICTIM]!.engine.range(Table.record, ...EVERYTHING);
  return found.findLast(({ value }) => toByteString(value).includes(key))!;
}

function alter(cluster: TestCluster, key: string): void {
  const { key: at, value } = recordOf(cluster, key);
  const text = toByteString(value).replace("right", "wrong");
  cluster.nodes[VICTIM]!.engine.put(Table.record, at, fromByteString(text));
}

/** Runs until the state is mended; whenever the victim would serve, what it has is right. */
function untilMended(cluster: TestCluster, key: string): void {
  const reads: number[] = [];
  for (let i = 0; i < 20_000 && events(cluster, "mended").length === 0; i++) {
    if (events(cluster, "damaged").length > 0) reads.push(cluster.fence(VICTIM));
    cluster.run(1);
    if (events(cluster, "mended").length === 0) {
      for (const id of reads)
        assert.notEqual(cluster.results.get(id), "fenced", "no read goes to a wrong state");
    }
    if (events(cluster, "damaged").length > 0 && cluster.nodes[VICTIM]!.replica.serving) {
      assert.equal(valueAt(cluster, VICTIM, key), "right");
    }
  }
  assert.equal(events(cluster, "damaged").length, 1);
  cluster.run(1_000);
  assert.ok(cluster.nodes[VICTIM]!.replica.serving);
  assert.equal(valueAt(cluster, VICTIM, key), "right");
  const engines = cluster.nodes.map(({ engine }) => engine.range(Table.record, ...EVERYTHING));
  assert.deepEqual(engines[VICTIM], engines[0]);
  assert.equal(events(cluster, "mended").length, 1);
}

function named({ key, revision, found, right }: Difference): string {
  return `${key} ${revision} ${found?.sizeBytes ?? "-"} ${right?.sizeBytes ?? "-"}`;
}

describe("a record is changed under a running master", () => {
  for (const checkpointInstances of [8, 4096]) {
    const where = checkpointInstances === 8 ? "that a checkpoint covers" : "newer than any checkpoint";
    test(`altered, ${where}`, () => {
      const cluster = new TestCluster(4, { checkpointInstances });
      for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
      const { revision } = cluster.nodes[0]!.replica.store;
      alter(cluster, "k3");
      untilMended(cluster, "k3");
      const [{ differences = [] } = {}] = events(cluster, "mended");
      assert.deepEqual(differences.map(named), ["k3 5 5 5"]);
      assert.notDeepEqual(differences[0]!.found!.hash, differences[0]!.right!.hash);
      const { found, right } = differences[0]!;
      assert.deepEqual([toByteString(found!.excerpt), toByteString(right!.excerpt)], ["wrong", "right"]);
      assert.equal(cluster.nodes[VICTIM]!.replica.store.revision, revision);
    });

    test(`deleted, ${where}`, () => {
      const cluster = new TestCluster(4, { checkpointInstances });
      for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
      cluster.nodes[VICTIM]!.engine.delete(Table.record, recordOf(cluster, "k4").key);
      untilMended(cluster, "k4");
      const [{ differences = [] } = {}] = events(cluster, "mended");
      assert.deepEqual(differences.map(named), ["k4 6 - 5"]);
    });
  }
});

test("a record that is gone when an operation needs it: the batch is left in the middle, and done again", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
  // What it has written before is not in its memory any more.
  cluster.kill(VICTIM);
  cluster.start(VICTIM);
  cluster.run(500);
  cluster.nodes[VICTIM]!.engine.delete(Table.record, recordOf(cluster, "k5").key);
  const success = [op.put("k6", "new"), op.put("k5", "", { ignoreValue: true })];
  cluster.submit(0, op.txn({ success }));
  untilMended(cluster, "k5");
  assert.match(events(cluster, "damaged")[0]!.what, /is missing/);
  assert.equal(valueAt(cluster, VICTIM, "k6"), "new");
});

test("a record that is none when a master starts", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
  const { key } = recordOf(cluster, "k6");
  cluster.kill(VICTIM);
  cluster.nodes[VICTIM]!.engine.put(Table.record, key, fromByteString("no record"));
  cluster.start(VICTIM);
  untilMended(cluster, "k6");
});

test("a whole pass is told of, and one that is asked for comes at once", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
  cluster.run(11_000);
  const { inspection } = cluster.nodes[VICTIM]!.replica;
  const before = inspection.report.passes;
  assert.ok(before > 0);
  inspection.ask();
  assert.ok(inspection.report.isAsked);
  cluster.run(100);
  assert.equal(inspection.report.passes, before + 1);
  assert.equal(events(cluster, "damaged").length, 0);
});

test("at a rate of 0 nothing is looked at until somebody asks, and then once", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8, inspectionRateMib: 0 });
  for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
  const { inspection } = cluster.nodes[VICTIM]!.replica;
  cluster.run(11_000);
  assert.deepEqual([inspection.report.passes, inspection.report.checkedBytes], [0, 0]);
  inspection.ask();
  cluster.run(100);
  assert.equal(inspection.report.passes, 1);
  cluster.run(11_000);
  assert.equal(inspection.report.passes, 1);
});

test("after the first pass each master reads its state at the rate that is set for it", () => {
  const ratesMib = [0.5, 1, 2, 4];
  const cluster = new TestCluster(4, (member) => ({
    checkpointInstances: 8,
    inspectionRateMib: ratesMib[member]!,
  }));
  for (let i = 0; i < 64; i++) write(cluster, `k${i}`, "v".repeat(16 * 1024));
  const passes = () => cluster.nodes.map(({ replica }) => replica.inspection.report.passes);
  cluster.run(2_000);
  assert.deepEqual(passes(), [1, 1, 1, 1]);
  // Counted at the engine, where nothing else reads now: a pass reads some records more than once.
  const reads = cluster.nodes.map(({ engine, replica }) => {
    const read = { sizeBytes: 0, firstAtMs: 0, lastAtMs: 0 };
    const count = (value: Uint8Array | undefined) => {
      if (replica.inspection.report.passes > 1) return;
      read.sizeBytes += value?.length ?? 0;
      read.firstAtMs ||= cluster.now;
      read.lastAtMs = cluster.now;
    };
    const [get, range] = [engine.get.bind(engine), engine.range.bind(engine)];
    engine.get = (...asked) => {
      const value = get(...asked);
      count(value);
      return value;
    };
    engine.range = (...asked) => {
      const entries = range(...asked);
      for (const { value } of entries) count(value);
      return entries;
    };
    return read;
  });
  for (let i = 0; i < 300 && passes().includes(1); i++) cluster.run(100);
  assert.ok(!passes().includes(1));
  for (const [member, { sizeBytes, firstAtMs, lastAtMs }] of reads.entries()) {
    const rateMib = sizeBytes / 2 ** 20 / ((lastAtMs - firstAtMs) / 1000);
    assert.ok(Math.abs(rateMib / ratesMib[member]! - 1) < 0.2, `${rateMib} for ${ratesMib[member]}`);
  }
});

test("while requests come without a pause a pass takes four times as long, and ends", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8, inspectionRateMib: 2 });
  for (let i = 0; i < 32; i++) write(cluster, `k${i}`, "v".repeat(16 * 1024));
  cluster.run(2_000);
  const { inspection } = cluster.nodes[0]!.replica;
  const passMs = (isLoaded: boolean) => {
    const { passes } = inspection.report;
    cluster.run(7_000);
    let lastedMs = 0;
    for (let i = 0; i < 2_000 && inspection.report.passes === passes; i++) {
      if (isLoaded) cluster.fence(0);
      cluster.run(5);
      const { checkedBytes, totalBytes } = inspection.report;
      if (checkedBytes < totalBytes) lastedMs += 5;
    }
    assert.equal(inspection.report.passes, passes + 1);
    return lastedMs;
  };
  const ratio = passMs(true) / passMs(false);
  assert.ok(ratio > 3 && ratio < 5, `${ratio}`);
});

test("a request that waits for slow disks is load, and a bundle that nobody can propose is none", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8, inspectionRateMib: 4 });
  for (let i = 0; i < 64; i++) write(cluster, `k${i}`, "v".repeat(128 * 1024));
  const { inspection } = cluster.nodes[0]!.replica;
  cluster.run(2_000);
  for (let i = 0; i < 2_000 && inspection.report.checkedBytes >= inspection.report.totalBytes; i++)
    cluster.run(10);
  const checkedBytes = () => {
    const before = inspection.report.checkedBytes;
    cluster.run(600);
    return inspection.report.checkedBytes - before;
  };
  const atRest = checkedBytes();

  const behindGap = concatBytes([encodeBundleBody(3, 1, 1_000, []), new Uint8Array(SIGNATURE_SIZE_BYTES)]);
  cluster.send(3, 0, { type: "bundle", bundle: behindGap });
  const liedTo = checkedBytes();
  assert.ok(liedTo > atRest / 2, `${liedTo} and ${atRest}`);

  for (const member of cluster.nodes.keys()) cluster.stallDisk(member, true);
  cluster.submit(0, put("waits", "v"));
  const waiting = checkedBytes();
  assert.ok(waiting > 0 && waiting < atRest / 2, `${waiting} and ${atRest}`);
});

test("a pass that begins while a snapshot keeps garbage on the disk waits, and does not call all right", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  for (let i = 0; i < 30; i++) write(cluster, `k${i}`);
  const { store, inspection } = cluster.nodes[VICTIM]!.replica;
  const snapshot = store.fixHistory();
  write(cluster, "k0");
  cluster.submit(0, op.compact(store.revision));
  // The altered record is no longer among the newest, and its chunk is not hashed again.
  for (let i = 0; i < 10; i++) write(cluster, `large${i}`, "v".repeat(900_000));
  for (let i = 0; i < 20; i++) write(cluster, `later${i}`);
  cluster.run(2_000);
  alter(cluster, "k3");
  const { passes } = inspection.report;
  inspection.ask();
  cluster.run(1_000);
  assert.equal(inspection.report.passes, passes);
  snapshot.release();
  untilMended(cluster, "k3");
});

test("a write whose own execution meets the damage is given up, like all that are on their way", () => {
  const cluster = new TestCluster();
  write(cluster, "key");
  cluster.run(200);
  const { store } = cluster.nodes[VICTIM]!.replica;
  const { executeBytes } = store;
  let count = 0;
  store.executeBytes = (...args) => {
    if (++count === 2) throw new EngineCorruptError("a record is missing");
    return executeBytes.apply(store, args);
  };
  const ids = ["a", "b", "c"].map((key) => cluster.submit(VICTIM, put(key, "right")));
  cluster.run(200);
  assert.equal(events(cluster, "damaged").length, 1);
  const [first, ...rest] = ids.map((id) => cluster.results.get(id));
  assert.equal(typeof first, "object");
  assert.deepEqual(rest, ["timeout", "timeout"]);
});
