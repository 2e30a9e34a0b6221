/** Members that keep the others waiting for what is proposed, without ever being silent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";

/**
 * Puts of honest clients that are done while `liar` has one request of its own after the other, and gives the others its
 * bundles so much later than the leader, or never.
 */
function putsBeside(liar: number, lateMs: number): { readonly done: number; readonly regency: number } {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(100);
  let held: { readonly atMs: number; readonly to: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    if (from !== liar || lateMs === 0 || decodeMessage(bytes).type !== "bundle") return undefined;
    if (to === cluster.nodes[to]!.replica.leader) return undefined;
    held.push({ atMs: cluster.now + lateMs, to, bytes });
    return [];
  };
  const waiting = new Map<number, number>();
  let done = 0;
  for (let ms = 0; ms < 3_000; ms++) {
    const due = held.filter(({ atMs }) => atMs <= cluster.now);
    held = held.filter(({ atMs }) => atMs > cluster.now);
    for (const { to, bytes } of due) cluster.send(liar, to, bytes);
    for (let member = 0; member < 4; member++) {
      const id = waiting.get(member);
      if (id !== undefined && !cluster.results.has(id)) continue;
      if (id !== undefined && member !== liar) done += 1;
      waiting.set(member, cluster.submit(member, put(`of${member}`, "x")));
    }
    cluster.run(1);
  }
  return { done, regency: cluster.nodes[1]!.replica.regency };
}

test("an origin that gives its bundles to the leader alone, or late to the others, holds nobody up", () => {
  const calm = putsBeside(3, 0);
  for (const lateMs of [Number.POSITIVE_INFINITY, 18]) {
    const { done, regency } = putsBeside(3, lateMs);
    assert.equal(regency, 1);
    assert.ok(done > 0.9 * calm.done, `${done} puts instead of ${calm.done}`);
  }
});

test("a leader whose own bundles come late to the others is replaced", () => {
  assert.equal(putsBeside(0, 18).regency, 2);
});

test("a leader that offers fast instances and keeps its own WRITE back holds nobody up", () => {
  const puts = (lies: boolean) => {
    const cluster = new TestCluster(4, { certifyInstances: 32 });
    cluster.run(100);
    cluster.alter = (from, _to, bytes) => {
      const message = decodeMessage(bytes);
      if (!lies || from !== 0) return undefined;
      if (message.type === "propose") return [encodeMessage({ ...message, fast: true })];
      return message.type === "write" || message.type === "accept" ? [] : undefined;
    };
    let id = cluster.submit(1, put("key", "x"));
    let done = 0;
    for (let ms = 0; ms < 3_000; ms++) {
      cluster.run(1);
      if (!cluster.results.has(id)) continue;
      done += 1;
      id = cluster.submit(1, put("key", "x"));
    }
    return done;
  };
  const [calm, attacked] = [puts(false), puts(true)];
  // Five steps instead of four, and some tries of the fast way that end only with a tick.
  assert.ok(attacked > (2 / 3) * calm, `${attacked} puts instead of ${calm}`);
});

test("an origin that hides many small bundles from one member makes no correct ones look as if they caused the work", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  const [victim, liar] = [2, 3];
  cluster.run(50);
  cluster.alter = (from) => (from === liar ? [] : undefined);
  let id = cluster.submit(victim, put("key", "x"));
  let done = 0;
  for (let seq = 0; seq < 10_000;) {
    for (let i = 0; i < 20; i++) {
      const { message } = forge.bundle(liar, ++seq, { incarnation: 5 });
      for (const to of [0, 1]) cluster.send(liar, to, message);
    }
    cluster.run(1);
    if (!cluster.results.has(id)) continue;
    done += 1;
    id = cluster.submit(victim, put("key", "x"));
  }
  const blamed = cluster.traces.flatMap(({ event }) => (event.kind === "misbehaviour" ? [event.member] : []));
  assert.deepEqual(
    blamed.filter((member) => member !== liar),
    [],
  );
  assert.ok(done > 50, `${done} puts`);
});

test("a leader whose large bundles come long after it has proposed them is replaced", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  let late: { readonly atMs: number; readonly to: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    if (from === 0 && bytes.length > 100_000) {
      late.push({ atMs: cluster.now + 1_400, to, bytes });
      return [];
    }
    const message = decodeMessage(bytes);
    if (to !== 0 || message.type !== "heartbeat") return undefined;
    // It proposes as if the others had them.
    return [encodeMessage({ ...message, held: [{ incarnation: 1, seq: 1_000 }] })];
  };
  const large = put("large", "");
  assert.ok(large.type === "put");
  const operation = { ...large, put: { ...large.put, value: new Uint8Array(1_500_000) } };
  const ids = [cluster.submit(0, operation), cluster.submit(1, put("key", "x"))];
  for (let ms = 0; ms < 6_000; ms++) {
    const due = late.filter(({ atMs }) => atMs <= cluster.now);
    late = late.filter(({ atMs }) => atMs > cluster.now);
    for (const { to, bytes } of due) cluster.send(0, to, bytes);
    cluster.run(1);
    if (cluster.results.has(ids[0]!)) ids[0] = cluster.submit(0, operation);
  }
  assert.ok(cluster.results.has(ids[1]!));
  assert.ok(cluster.nodes[1]!.replica.regency > 1);
});

test("a leader and an origin that play together hold nobody up with large bundles", () => {
  const cluster = new TestCluster(7);
  const [leader, origin] = [0, 1];
  cluster.run(50);
  let late: {
    readonly atMs: number;
    readonly from: number;
    readonly to: number;
    readonly bytes: Uint8Array;
  }[] = [];
  cluster.alter = (from, to, bytes) => {
    if (from <= origin && to > origin && bytes.length > 100_000) {
      late.push({ atMs: cluster.now + 1_400, from, to, bytes });
      return [];
    }
    if (to !== leader) return undefined;
    const message = decodeMessage(bytes);
    // It proposes as if the others had them.
    const held = new Array(7).fill({ incarnation: 1, seq: 1_000 });
    return message.type === "heartbeat" ? [encodeMessage({ ...message, held })] : undefined;
  };
  const large = put("large", "");
  assert.ok(large.type === "put");
  const operation = { ...large, put: { ...large.put, value: new Uint8Array(1_500_000) } };
  let id = cluster.submit(origin, operation);
  for (let ms = 0; ms < 5_000 && cluster.nodes[3]!.replica.regency === 1; ms++) {
    const due = late.filter(({ atMs }) => atMs <= cluster.now);
    late = late.filter(({ atMs }) => atMs > cluster.now);
    for (const { from, to, bytes } of due) cluster.send(from, to, bytes);
    cluster.run(1);
    if (cluster.results.has(id)) id = cluster.submit(origin, operation);
  }
  assert.ok(cluster.nodes[3]!.replica.regency > 1);
});

test("large bundles that their origin can give to the leader alone are handed on", () => {
  for (const n of [4, 7]) {
    const cluster = new TestCluster(n);
    cluster.run(50);
    cluster.drop = (from, to, bytes) => from === 1 && to !== 0 && bytes.length > 100_000;
    const tookMs: number[] = [];
    for (let i = 0; i < 6; i++) {
      const id = cluster.submit(1, put("large", "x".repeat(1 << 18)));
      const since = cluster.now;
      while (!cluster.results.has(id) && cluster.now < since + 3_000) cluster.run(1);
      tookMs.push(cluster.now - since);
    }
    assert.ok(Math.max(...tookMs) < 200, `${tookMs}`);
    assert.ok(tookMs.at(-1)! < 30, `${tookMs}`);
    assert.equal(cluster.nodes[0]!.replica.regency, 1);
  }
});
