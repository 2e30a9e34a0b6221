/** A value is claimed in an instance to which one correct member alone has come. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge, type ForgedValue } from "../replica/testing/forge.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { decodeMessage, decodeStopDataBody } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LEADER = 0;
const HELPER = 5;
const LIARS = [LEADER, HELPER];
/** Its turn to lead comes last. */
const AHEAD = 6;
const CORRECT = [1, 2, 3, 4, AHEAD];

/** One member decides the first instance and cannot prove it. Gives the value of its logged WRITE in the second. */
function leadAhead(cluster: TestCluster, forge: Forge): ForgedValue {
  const first = forge.value([]);
  for (const to of [3, 4, AHEAD]) {
    cluster.send(LEADER, to, forge.propose(1, first));
    cluster.send(HELPER, to, forge.write(HELPER, 1, 1, first.digest));
  }
  for (const liar of LIARS)
    cluster.send(liar, AHEAD, { ...forge.accept(liar, 1, 1, first.digest), signature: new Uint8Array(64) });
  const second = forge.value([], { previous: first });
  cluster.send(LEADER, AHEAD, forge.propose(1, second, { fast: true }));
  cluster.run(5);
  return second;
}

test("a liar's claim does not cost the next leaders the report of a member that has only logged that value", () => {
  const cluster = new TestCluster(7, DEFAULT_OPTIONS);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  cluster.alter = (from) => (LIARS.includes(from) ? [] : undefined);
  const { digest } = leadAhead(cluster, forge);
  assert.deepEqual(
    CORRECT.map((member) => cluster.nodes[member]!.replica.lastDecided),
    [0, 0, 0, 0, 1],
  );
  const { signature, logged } = forge.loggedWrite(AHEAD, 1, 2, digest);
  const writes = [...forge.writes(LIARS, 1, 2, digest), { member: AHEAD, signature, logged }];
  const claims = [{ cid: 2, regency: 1, digest, writes }];
  // Its report is there before the last one of the correct members.
  cluster.observe = (member, output) => {
    if (member !== AHEAD || output.type !== "send") return;
    const message = decodeMessage(output.bytes);
    if (message.type !== "stopData") return;
    const { regency } = decodeStopDataBody(message.body);
    cluster.send(HELPER, output.to, forge.stopData(HELPER, regency, { claims }));
  };
  // It hands over before the two that it has left out ask for the first value.
  for (const to of CORRECT) cluster.send(LEADER, to, forge.stop(LEADER, 2));
  const id = cluster.submit(2, put("key", "of a client"));
  cluster.run(1_000);
  assert.equal(typeof cluster.results.get(id), "object");
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
});

/** The voters decide the first instance without a proof, and the last of them accepts in the second. The others lose that decision. */
function acceptAhead(cluster: TestCluster, liars: readonly number[], voters: readonly number[]): void {
  const forge = new Forge(cluster.membership);
  const first = forge.value([]);
  const second = forge.value([], { previous: first });
  for (const to of voters) {
    cluster.send(LEADER, to, forge.propose(1, first));
    for (const liar of liars) {
      cluster.send(liar, to, forge.write(liar, 1, 1, first.digest));
      cluster.send(liar, to, { ...forge.accept(liar, 1, 1, first.digest), signature: new Uint8Array(64) });
    }
  }
  cluster.run(4);
  for (const to of voters) cluster.send(LEADER, to, forge.propose(1, second));
  for (const liar of liars) cluster.send(liar, voters.at(-1)!, forge.write(liar, 1, 2, second.digest));
  const crashing = voters.slice(0, -1);
  for (const member of crashing) cluster.stallDisk(member, true);
  cluster.run(3);
  for (const member of crashing) {
    const node = cluster.nodes[member]!;
    cluster.crash(member);
    node.engine = new MemoryEngine();
    node.asked = node.durable;
    cluster.stallDisk(member, false);
    cluster.start(member);
    assert.equal(node.replica.lastDecided, 0);
  }
  for (let to = 1; to < cluster.nodes.length; to++) cluster.send(LEADER, to, forge.stop(LEADER, 2));
}

for (const [n, liars, voters] of [
  [4, [LEADER], [2, 3]],
  [7, LIARS, [3, 4, AHEAD]],
] as const) {
  test(`the next leader of ${n} goes on where one member alone has accepted in an instance ahead`, () => {
    const cluster = new TestCluster(n, DEFAULT_OPTIONS);
    cluster.run(50);
    cluster.alter = (from) => (liars.some((liar) => liar === from) ? [] : undefined);
    acceptAhead(cluster, liars, voters);
    const id = cluster.submit(1, put("key", "of a client"));
    cluster.run(1_000);
    assert.equal(typeof cluster.results.get(id), "object");
    assert.equal(cluster.nodes[1]!.replica.regency, 2);
  });
}
