/** Members that change while all goes on: one agreement ends, the next one begins, and nothing is lost between them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { unwrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { change } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";

function viewOf(cluster: TestCluster, node: number): string {
  const { membership, isRemoved } = cluster.nodes[node]!.succession;
  const numbers = membership.members.map((_, place) => membership.numberOf(place));
  return `${membership.viewId}: ${numbers.join(" ")}${isRemoved ? ", without it" : ""}`;
}

function revisions(cluster: TestCluster, members: readonly number[]): number[] {
  return members.map((member) => cluster.nodes[member]!.replica.store.revision);
}

test("a member is replaced while clients write, and the new one votes once it has the state", () => {
  const cluster = new TestCluster(4, { certifyInstances: 8, checkpointInstances: 8 });
  const ids: number[] = [];
  const write = (count: number, members: readonly number[]) => {
    for (let i = 0; i < count; i++) {
      for (const member of members) ids.push(cluster.submit(member, put(`k${member}`, `${i}`)));
      cluster.run(3);
    }
  };
  write(20, [0, 1, 2, 3]);
  const change = changeTo(cluster.membership, [0, 1, 2, 4]);
  const changed = cluster.submit(0, { type: "changeMembers", ...change });
  write(10, [0, 1, 2]);
  assert.deepEqual(cluster.clusterResults.get(changed), { refusal: undefined });
  assert.equal(viewOf(cluster, 0), "2: 0 1 2 4");
  assert.equal(viewOf(cluster, 3), "1: 0 1 2 3, without it");
  const joined = cluster.join(change);
  write(50, [0, 1, 2]);
  cluster.run(500);
  assert.equal(joined, 4);
  assert.ok(cluster.nodes[4]!.replica.serving);
  // Two others and the new one are a quorum.
  cluster.kill(1);
  write(10, [0, 2, 4]);
  cluster.run(2000);
  const [first, ...others] = revisions(cluster, [0, 2, 4]);
  assert.deepEqual(others, [first, first]);
  for (const id of ids) assert.equal(typeof cluster.results.get(id), "object", `request ${id}`);
});

/** Writes for so many rounds by these members, and says how many got no result. */
function load(cluster: TestCluster, rounds: number, members: readonly number[]): number {
  const ids: number[] = [];
  for (let i = 0; i < rounds; i++) {
    for (const member of members) ids.push(cluster.submit(member, put(`k${member}`, `${i}`)));
    cluster.run(3);
  }
  for (let waited = 0; waited < 10 && ids.some((id) => !cluster.results.has(id)); waited++) cluster.run(300);
  return ids.filter((id) => typeof cluster.results.get(id) !== "object").length;
}

test("from four members to seven and back, one at a time", () => {
  const cluster = new TestCluster(4, { certifyInstances: 8, checkpointInstances: 16 });
  const members = [0, 1, 2, 3];
  for (const number of [4, 5, 6]) {
    members.push(number);
    const signed = change(cluster, 0, members);
    assert.equal(cluster.join(signed), number);
    assert.equal(load(cluster, 10, members.slice(0, -1)), 0);
  }
  // Two may be away now.
  cluster.kill(0);
  cluster.kill(5);
  cluster.run(1500);
  assert.equal(load(cluster, 10, [1, 2, 3, 4, 6]), 0);
  cluster.start(0);
  cluster.start(5);
  cluster.run(500);
  for (const gone of [0, 1, 2]) {
    members.splice(members.indexOf(gone), 1);
    change(cluster, 6, members);
    assert.equal(load(cluster, 10, members), 0);
  }
  assert.equal(viewOf(cluster, 6), "7: 3 4 5 6");
  assert.equal(new Set(revisions(cluster, members)).size, 1);
});

test("all four are replaced one after another, and restart", () => {
  const cluster = new TestCluster(4, { certifyInstances: 8, checkpointInstances: 16 });
  let members = [0, 1, 2, 3];
  for (const number of [4, 5, 6, 7]) {
    members = [...members.slice(1), number];
    const signed = change(cluster, members[0]!, members);
    cluster.kill(number - 4);
    cluster.join(signed);
    assert.equal(load(cluster, 10, members.slice(0, -1)), 0);
  }
  for (const member of members) cluster.crash(member);
  for (const member of members) cluster.start(member);
  cluster.run(1000);
  assert.equal(load(cluster, 10, members), 0);
  for (const member of members) assert.equal(viewOf(cluster, member), "5: 4 5 6 7");
  assert.equal(new Set(revisions(cluster, members)).size, 1);
});

test("members that were away while the members changed come to the newest view", () => {
  const cluster = new TestCluster(4, { certifyInstances: 8, checkpointInstances: 16 });
  load(cluster, 5, [0, 1, 2, 3]);
  // One misses the end of its view by a few instances, and one two whole views.
  cluster.kill(0);
  const first = change(cluster, 1, [0, 1, 2, 3, 4]);
  cluster.join(first);
  cluster.run(500);
  const second = change(cluster, 1, [0, 1, 2, 3, 4, 5]);
  cluster.join(second);
  load(cluster, 40, [1, 2, 3]);
  cluster.start(0);
  cluster.run(3000);
  assert.equal(viewOf(cluster, 0), "3: 0 1 2 3 4 5");
  assert.ok(cluster.nodes[0]!.replica.serving);
  assert.equal(load(cluster, 10, [0, 1, 2, 3, 4, 5]), 0);
  cluster.run(500);
  assert.equal(new Set(revisions(cluster, [0, 1, 2, 3, 4, 5])).size, 1);
});

test("a read that waits for the end of a view is answered in the next one only", () => {
  const cluster = new TestCluster(4);
  const read = (bytes: Uint8Array) => {
    const envelope = unwrap(bytes);
    return envelope.type === "ofView" ? decodeMessage(envelope.bytes) : envelope;
  };
  load(cluster, 2, [0, 1, 2, 3]);
  // Member 1 hears how far the others are, and not what they decide.
  const silent = ["accept", "decided", "decisions"];
  cluster.drop = (_from, to, bytes) => to === 1 && silent.includes(read(bytes).type);
  const id = cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 4]) });
  while (!cluster.clusterResults.has(id)) cluster.run(1);
  let nonce = 0;
  cluster.observe = (member, output) => {
    if (member !== 1 || output.type !== "send") return;
    const message = read(output.bytes);
    if (message.type === "fence") nonce = message.nonce;
  };
  const asked = cluster.fence(1);
  // A liar may answer in the old view when the others are in the next, and have acknowledged writes there.
  const named = cluster.nodes[0]!.replica.lastDecided;
  cluster.run(1);
  for (const from of [0, 2])
    cluster.send(from, 1, { type: "fenceReply", nonce, accepted: named, regency: 1 });
  cluster.run(2);
  cluster.drop = (_from, to, bytes) => to === 1 && read(bytes).type === "fenceReply";
  cluster.run(1000);
  assert.equal(viewOf(cluster, 1), "2: 0 1 2 4");
  assert.equal(cluster.results.get(asked), undefined);
  cluster.drop = () => false;
  cluster.run(1000);
  assert.equal(cluster.results.get(asked), "fenced");
});

test("a member that was removed, and alone has seen its view end, tells the others", () => {
  const cluster = new TestCluster(4);
  load(cluster, 2, [0, 1, 2, 3]);
  cluster.drop = (_from, to, bytes) => {
    const envelope = unwrap(bytes);
    return to !== 3 && envelope.type === "ofView" && decodeMessage(envelope.bytes).type === "accept";
  };
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  const id = cluster.submit(3, { type: "changeMembers", ...signed });
  while (!cluster.clusterResults.has(id)) cluster.run(1);
  // Without it those that are left are no quorum, neither in this view nor in the next.
  cluster.kill(2);
  cluster.crash(3);
  cluster.drop = () => false;
  cluster.start(3);
  cluster.run(3000);
  assert.equal(viewOf(cluster, 3), "1: 0 1 2 3, without it");
  assert.equal(viewOf(cluster, 0), "2: 0 1 2 4");
  cluster.join(signed);
  cluster.run(1000);
  assert.equal(load(cluster, 5, [0, 1, 4]), 0);
});
