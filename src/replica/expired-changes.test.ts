/** A change of members can be done until the time that it names, and is followed for ever once it was. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Bundle } from "../consensus/bundle.ts";
import { encodeClusterOperation } from "./cluster-operation.ts";
import { wrapAnnouncement } from "./envelope.ts";
import { type SignedChange, soleOperator } from "./signed-change.ts";
import { OPERATOR, OPERATOR_KEY, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { signWith, viewChange } from "./testing/operator.ts";
import { writeKeys } from "./testing/writes.ts";
import { decodeViewChange, encodeViewChange } from "./view-change.ts";
import { EXPIRY_RULES } from "./view-rules.ts";

const VALID_MS = 1_000;

/** With a change that puts master 4 in the place of master 3. */
function started(rules = EXPIRY_RULES) {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, rules);
  cluster.run(300);
  const expiresAtMs = 1_700_000_000_000 + cluster.now + VALID_MS;
  const view = decodeViewChange(viewChange(cluster.membership, [0, 1, 2, 4]));
  const signed = signWith([OPERATOR], encodeViewChange({ ...view, expiresAtMs }), soleOperator(OPERATOR_KEY));
  return { cluster, view, signed, expiresAtMs };
}

function order(cluster: TestCluster, signed: SignedChange): string {
  const id = cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(100);
  return cluster.clusterResults.get(id)!.refusal ?? "done";
}

test("a change that was kept until it has expired is refused, also where nothing was ordered in that time", () => {
  const { cluster, signed } = started();
  cluster.run(VALID_MS);
  assert.equal(order(cluster, signed), "expired");
  // With the change two of four would be missing now.
  cluster.kill(0);
  assertGoesOn(cluster, 1);
});

test("its time cannot be moved or taken off", () => {
  const { cluster, view, signed, expiresAtMs } = started();
  cluster.run(VALID_MS);
  for (const other of [undefined, expiresAtMs + 60_000]) {
    const change = encodeViewChange({ ...view, expiresAtMs: other });
    assert.equal(order(cluster, { ...signed, change }), "badSignature");
  }
});

test("nor does a liar lead anybody into its view", () => {
  const { cluster, signed } = started();
  cluster.run(VALID_MS);
  for (const to of [1, 2, 3]) cluster.send(0, to, wrapAnnouncement([signed]));
  cluster.run(200);
  assertGoesOn(cluster, 3);
  assert.ok(cluster.nodes.every(({ succession }) => succession.membership.viewId === 1));
});

test("one that was done in time is followed afterwards, by a master that was away and by the new one", () => {
  const { cluster, signed } = started();
  cluster.kill(2);
  writeKeys(cluster, 40);
  assert.equal(order(cluster, signed), "done");
  cluster.run(2 * VALID_MS);
  cluster.join(signed);
  cluster.run(2_000);
  writeKeys(cluster, 40);
  cluster.kill(3);
  cluster.start(2);
  cluster.run(3_000);
  assert.ok(cluster.traces.some(({ member, event }) => member === 2 && event.kind === "announced"));
  cluster.kill(0);
  assertGoesOn(cluster, 2);
});

test("whether an instance ends the view is foreseen by its own time, to the millisecond", () => {
  const { cluster, signed, expiresAtMs } = started();
  const { cluster: state, store } = cluster.nodes[0]!.replica;
  const operations = [encodeClusterOperation({ type: "changeMembers", ...signed })];
  const bundles = [{ origin: 1, operations } as unknown as Bundle];
  assert.deepEqual(
    [state.endsView(bundles, expiresAtMs - 1), state.endsView(bundles, expiresAtMs)],
    [true, false],
  );
  store.beginBatch(expiresAtMs);
  assert.equal(state.changeMembers(signed, 99), "expired");
});

test("by earlier rules it is malformed, as it is to earlier versions", () => {
  const { cluster, signed } = started(EXPIRY_RULES - 1);
  assert.equal(order(cluster, signed), "malformed");
});
