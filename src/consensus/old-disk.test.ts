/** A master comes back with less than it has promised, and only the others can tell it (reminder.ts). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, readKey, TestCluster } from "../replica/testing/cluster.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { decodeMessage } from "./messages.ts";

function write(cluster: TestCluster, through: number, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(through, put("key", `${cluster.now}`));
    cluster.run(20);
  }
}

/** Who of the members has traced this kind of event, each once. */
function tracing(cluster: TestCluster, kind: string): number[] {
  return [...new Set(cluster.traces.filter(({ event }) => event.kind === kind).map(({ member }) => member))];
}

function comesBack(member: number, disk: "old" | "fresh"): void {
  const cluster = new TestCluster(4);
  const node = cluster.nodes[member]!;
  const other = (member + 1) % 4;
  cluster.run(50);
  write(cluster, other, 2);
  const copy = disk === "old" ? node.log.filter(({ sequence }) => sequence <= node.durable) : [];
  write(cluster, other, 5);
  cluster.kill(member);
  node.log = copy;
  node.durable = copy.at(-1)?.sequence ?? 0;
  node.asked = node.durable;
  // The log has all that was executed.
  node.engine = new MemoryEngine();
  cluster.start(member, disk === "old" ? "clean" : "fresh");
  // The others' word is slow.
  const held: [from: number, bytes: Uint8Array][] = [];
  // But for bundles, which have another lane.
  cluster.drop = (from, to, bytes) =>
    to === member && decodeMessage(bytes).type !== "bundle" && held.push([from, bytes]) > 0;
  cluster.submit((member + 3) % 4, put("first of its origin", "value"));
  cluster.run(50);
  assert.equal(node.replica.serving, false, "the door takes no write that it could propose meanwhile");
  cluster.drop = () => false;
  for (const [from, bytes] of held) cluster.send(from, member, bytes);
  cluster.submit(other, put("meanwhile", "value"));
  cluster.run(3_000);
  assert.deepEqual(tracing(cluster, "convicted"), []);
  assert.deepEqual(tracing(cluster, "forgotten"), [member]);
  write(cluster, other, 5);
  cluster.run(1_000);

  // Its probation has ended: without another one nothing is decided but by its votes.
  cluster.kill((member + 2) % 4);
  cluster.submit(other, put("key", "last"));
  cluster.run(8_000);
  assert.equal(readKey(cluster, member, "key")[0]?.[0], "last");
  assert.deepEqual([...tracing(cluster, "convicted"), ...tracing(cluster, "refused")], []);
}

for (const [role, member] of [
  ["the leader", 0],
  ["a follower", 2],
] as const) {
  test(`${role} with an old copy of its disk goes on probation, and is not convicted`, () =>
    comesBack(member, "old"));
  test(`${role} with a fresh log, as if first-start was copied again, goes on probation, and is not convicted`, () =>
    comesBack(member, "fresh"));
}

test("a vote of its own from hundreds of regencies ago puts nobody on probation", () => {
  const [liar, victim] = [3, 2];
  const cluster = new TestCluster(4);
  cluster.run(200);
  const accepts = new Map<number, Uint8Array>();
  cluster.drop = (from, _, bytes) => {
    const message = decodeMessage(bytes.slice());
    if (message.type === "accept" && from === victim) accepts.set(message.regency, bytes.slice());
    return message.type === "accept";
  };
  cluster.submit(0, put("k", "v"));
  cluster.run(10);
  for (let i = 0; i < 1_500 && accepts.size < 260; i++) {
    cluster.handOver((cluster.nodes[0]!.replica.regency - 1) % 4);
    cluster.run(10);
  }
  assert.equal(accepts.size, 260);
  cluster.send(liar, victim, { type: "reminder", said: [...accepts.values()].slice(0, 1) });
  cluster.run(5);
  assert.equal(cluster.nodes[victim]!.replica.hasLostPromises, false);
});
