/** What its own signature on a root is worth to a member whose state went wrong. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import type { Operation } from "../store/types.ts";
import { decodeRequest, replyTo } from "./state-requests.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";
import { transfers } from "./testing/transfers.ts";
import { writeKeys } from "./testing/writes.ts";

const [LIAR, VICTIM] = [2, 3];

/** These members have written a wrong value, once, right before a checkpoint. No offer has reached the victim since. */
function wrongAt(members: readonly number[]): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  writeKeys(cluster, 8);
  while (cluster.nodes[0]!.replica.lastDecided % 4 !== 3) writeKeys(cluster, 1);
  for (const member of members) {
    const { store } = cluster.nodes[member]!.replica;
    const execute = store.execute.bind(store);
    store.execute = (_operation: Operation) => {
      store.execute = execute;
      return execute(put("last", "wrong"));
    };
  }
  cluster.drop = (_from, to, bytes) => to === VICTIM && decodeMessage(bytes).type === "checkpointCertificate";
  cluster.submit(1, put("last", "right"));
  cluster.run(300);
  cluster.drop = () => false;
  return cluster;
}

function tellVictim(cluster: TestCluster, instead: (from: number, message: Message) => Message[]): void {
  cluster.alter = (from, to, bytes) =>
    to === VICTIM
      ? instead(from, decodeMessage(bytes)).map((each) => encodeMessage(each).slice())
      : undefined;
}

function assertMended(cluster: TestCluster): void {
  cluster.run(1_500);
  assert.deepEqual(readKey(cluster, VICTIM, "last"), [["right", 1]]);
  assert.ok(cluster.nodes[VICTIM]!.replica.serving);
}

for (const when of ["at once", "after a restart"]) {
  test(`a liar that alone is heard cannot give a member its own wrong state back, ${when}`, () => {
    const cluster = wrongAt([VICTIM]);
    const wrong = wrongAt([0, 1, 2, 3]).nodes[LIAR]!.replica.store;
    const { cid, root } = wrong.checkpoint()!;
    const own = cluster.traces.findLast(
      ({ member, event }) => member === VICTIM && event.kind === "checkpoint",
    );
    assert.deepEqual(own?.event, { kind: "checkpoint", cid, root, stable: false });
    const certificate = new Forge(cluster.membership).checkpoint([LIAR, VICTIM], cid, root);
    tellVictim(cluster, (from, message) => {
      if (message.type === "checkpointCertificate") return from === LIAR ? [{ ...message, certificate }] : [];
      if (message.type !== "stateReply" || message.cid === 0) return [message];
      return [{ ...message, reply: replyTo(wrong, decodeRequest(message.request)!)! }];
    });
    if (when === "after a restart") {
      cluster.kill(VICTIM);
      cluster.start(VICTIM);
    }
    cluster.run(6_000);
    assert.ok(transfers(cluster, "start") > 0);
    assert.equal(transfers(cluster, "done"), 0);
    cluster.alter = () => undefined;
    assertMended(cluster);
  });
}

test("a root that it has signed with one other member is taken where a further one offers it", () => {
  const cluster = wrongAt([]);
  const forge = new Forge(cluster.membership);
  tellVictim(cluster, (from, message) => {
    if (message.type !== "checkpointCertificate") return [message];
    const { cid, root } = message.certificate;
    return from === LIAR ? [] : [{ ...message, certificate: forge.checkpoint([0, VICTIM], cid, root) }];
  });
  cluster.nodes[VICTIM]!.replica.store.noteDamage();
  assertMended(cluster);
  assert.equal(transfers(cluster, "done"), 1);
});
