/** A member whose state went wrong, as by a flipped bit in its memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { checkpointStatement } from "../consensus/statements.ts";
import { Table } from "../store/engine.ts";
import { rangeOf } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { put, TestCluster } from "./testing/cluster.ts";

function write(cluster: TestCluster, member: number, key: string): void {
  cluster.submit(member, put(key, "right"));
  cluster.run(10);
}

/** Changes what a member holds behind the protocol's back. */
function flip(cluster: TestCluster, member: number): void {
  const { store } = cluster.nodes[member]!.replica;
  store.beginBatch(store.timeMs);
  store.execute(put("k3", "wrong"));
  store.endBatch();
}

/** Changes a record of k3 on the disk of a member that is down for a moment: no vote shows that. */
function damage(cluster: TestCluster, member: number): void {
  const { engine } = cluster.nodes[member]!;
  const everything = [new Uint8Array(0), new Uint8Array(16).fill(255), 100] as const;
  const [record] = engine.range(Table.record, ...everything).slice(-1);
  const text = toByteString(record!.value);
  assert.ok(text.includes("k3") && text.includes("right"));
  cluster.kill(member);
  engine.put(Table.record, record!.key, fromByteString(text.replace("right", "wrong")));
  cluster.start(member);
}

function isDiverged(cluster: TestCluster, member: number): boolean {
  return cluster.traces.some((trace) => trace.member === member && trace.event.kind === "diverged");
}

function valueAt(cluster: TestCluster, member: number, key: string): string {
  const { store } = cluster.nodes[member]!.replica;
  return String.fromCharCode(...(store.range(rangeOf(key)).kvs[0]?.value ?? []));
}

function assertRight(cluster: TestCluster): void {
  const { revision } = cluster.nodes[0]!.replica.store;
  cluster.nodes.forEach(({ replica }, member) => {
    assert.ok(replica.serving, `member ${member} serves`);
    assert.equal(valueAt(cluster, member, "k3"), "right");
    assert.equal(replica.store.revision, revision);
  });
}

/** Runs until a member has found out, and no longer: it does something about it at once. */
function untilFound(cluster: TestCluster, member: number, limitMs: number): void {
  for (let i = 0; i < limitMs && !isDiverged(cluster, member); i++) cluster.run(1);
}

/** Damages member 1, and writes until it has found that out at a checkpoint. */
function damageUntilFound(cluster: TestCluster): void {
  for (let i = 0; i < 4; i++) write(cluster, 0, `k${i}`);
  damage(cluster, 1);
  for (let i = 4; i < 12 && !isDiverged(cluster, 1); i++) {
    cluster.submit(0, put(`k${i}`, "right"));
    untilFound(cluster, 1, 10);
  }
}

for (const checkpointInstances of [8, 4096]) {
  const where = checkpointInstances === 8 ? "behind a checkpoint" : "before there is any checkpoint";
  test(`a wrong state is not served after a restart, and put right without a further write, ${where}`, () => {
    const cluster = new TestCluster(4, { checkpointInstances });
    cluster.run(50);
    for (let i = 0; i < 20; i++) write(cluster, 0, `k${i}`);
    flip(cluster, 1);
    write(cluster, 0, "last");
    untilFound(cluster, 1, 500);
    const found = cluster.traces.flatMap(({ event }) => (event.kind === "diverged" ? event.operations : []));
    assert.deepEqual(found, ["put last"], "the instance in which it showed is named");
    cluster.kill(1);
    cluster.start(1);
    for (let i = 0; i < 3_000; i++) {
      cluster.run(1);
      if (cluster.nodes[1]!.replica.serving) assert.equal(valueAt(cluster, 1, "k3"), "right");
    }
    assertRight(cluster);
  });

  test(`nor is one that came out wrong once more, ${where}`, (context) => {
    const cluster = new TestCluster(4, { checkpointInstances });
    cluster.run(50);
    for (let i = 0; i < 20; i++) write(cluster, 0, `k${i}`);
    const { store } = cluster.nodes[1]!.replica;
    const execute = store.execute.bind(store);
    context.mock.method(store, "execute", (operation: Operation) =>
      execute(operation.type === "put" && operation.put.key === "last" ? put("k3", "wrong") : operation),
    );
    write(cluster, 0, "last");
    cluster.run(1_000);
    assert.ok(cluster.traces.some(({ event }) => event.kind === "mended"));
    assert.equal(valueAt(cluster, 1, "k3"), "wrong");
    cluster.kill(1);
    cluster.start(1);
    assert.equal(cluster.nodes[1]!.replica.isWhole, false);
    cluster.run(3_000);
    assertRight(cluster);
  });

  test(`where two of four went wrong each its own way, all come back to one state, ${where}`, () => {
    const cluster = new TestCluster(4, { checkpointInstances });
    cluster.run(50);
    for (let i = 0; i < 20; i++) write(cluster, 0, `k${i}`);
    for (const member of [1, 2]) flip(cluster, member);
    write(cluster, 0, "last");
    cluster.run(3_000);
    assert.ok(isDiverged(cluster, 1) && isDiverged(cluster, 2));
    assertRight(cluster);
    write(cluster, 1, "more");
    assertRight(cluster);
  });
}

test("a record that went wrong where no vote shows it is found at the checkpoint, and not served after a restart", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  cluster.run(50);
  damageUntilFound(cluster);
  assert.ok(isDiverged(cluster, 1));
  cluster.kill(1);
  cluster.start(1);
  assert.equal(valueAt(cluster, 1, "k3"), "wrong");
  for (let i = 0; i < 3_000; i++) {
    cluster.run(1);
    if (cluster.nodes[1]!.replica.serving) assert.equal(valueAt(cluster, 1, "k3"), "right");
  }
  assertRight(cluster);
});

test("a member that starts with a state nobody marked as wrong does not serve before another one has the same", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  for (let i = 0; i < 10; i++) write(cluster, 0, `k${i}`);
  cluster.kill(1);
  flip(cluster, 1);
  write(cluster, 0, "last");
  cluster.start(1);
  for (let i = 0; i < 1_000; i++) {
    cluster.run(1);
    if (cluster.nodes[1]!.replica.serving) assert.equal(valueAt(cluster, 1, "k3"), "right");
  }
  assertRight(cluster);
});

test("a member whose memory or disk went wrong is convicted by nobody once it is right again", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  const { digest } = cluster.membership;
  const roots = new Map<string, { readonly statement: Uint8Array; readonly signature: Uint8Array }>();
  cluster.observe = (member, output) => {
    if (member !== 1 || output.type !== "send") return;
    const message = decodeMessage(output.bytes);
    if (message.type !== "checkpoint") return;
    const statement = checkpointStatement(digest, message.cid, message.root).slice();
    roots.set(`${message.cid} ${message.root}`, { statement, signature: message.signature });
  };
  cluster.run(50);
  damageUntilFound(cluster);
  cluster.kill(1);
  cluster.start(1);
  cluster.run(3_000);
  assertRight(cluster);
  const signed = [...roots.values()];
  assert.ok(signed.length > 1);
  for (const first of signed) {
    for (const second of signed)
      cluster.submit(3, { type: "convict", evidence: { member: 1, first, second } });
    cluster.run(10);
  }
  for (const { replica } of cluster.nodes) assert.deepEqual(replica.cluster.convictions.records, []);
});
