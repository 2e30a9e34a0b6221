/** The operators' keys are those that the view in force names, for all that they sign, and for who learns of it late. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { unwrap, wrapAnnouncement } from "./envelope.ts";
import { encodeExecutionChoice } from "./execution-choice.ts";
import { encodeSettingsChange } from "./settings.ts";
import { type Operators, type SignedChange, shortened, soleOperator } from "./signed-change.ts";
import { OPERATOR, OPERATOR_KEY, put, TestCluster, testHasher, testOperator } from "./testing/cluster.ts";
import { operatorsOf, signWith, viewChange } from "./testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "./view-change.ts";
import { RESCUE_RULES, SHORTENED_RULES } from "./view-rules.ts";

const FIRST = soleOperator(OPERATOR_KEY);
const NEXT = operatorsOf(2, [201, 202, 203]);

type Order = "changeMembers" | "changeSettings" | "chooseExecution";

function order(cluster: TestCluster, by: number, type: Order, signed: SignedChange): string | undefined {
  const id = cluster.submit(by, { type, ...signed });
  for (let waited = 0; waited < 20 && !cluster.clusterResults.has(id); waited++) cluster.run(100);
  cluster.run(100);
  return cluster.clusterResults.get(id)!.refusal;
}

function settings(keys: readonly number[], inForce: Operators, version: number): SignedChange {
  const change = encodeSettingsChange({ clusterId: 1n, version, values: { quotaBytes: 1 << 24 } });
  return signWith(keys, change, inForce);
}

/** The members stay, the operators are others. */
function hand(cluster: TestCluster, by: number, keys: readonly number[], from: Operators, to: Operators) {
  const { membership } = cluster.nodes[by]!.succession;
  const members = membership.members.map((_, place) => membership.numberOf(place));
  return order(cluster, by, "changeMembers", signWith(keys, viewChange(membership, members, to), from, to));
}

test("operators hand over to others, and what the first one signs counts for nothing from then on", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 8 });
  cluster.run(50);
  const written = cluster.submit(1, put("key", "value"));
  assert.equal(hand(cluster, 0, [OPERATOR], FIRST, NEXT), "badSignature");
  assert.equal(hand(cluster, 0, [201, 202], FIRST, NEXT), "badSignature");
  assert.equal(hand(cluster, 0, [OPERATOR, 201, 203], FIRST, NEXT), undefined);
  assert.equal(typeof cluster.results.get(written), "object");
  const choice = encodeExecutionChoice({ clusterId: 1n, cid: 1, executionHash: new Uint8Array(32) });
  for (const [inForce, refusal] of [
    [FIRST, "badSignature"],
    [NEXT, undefined],
  ] as const) {
    const keys = inForce === FIRST ? [OPERATOR] : [202, 203];
    assert.equal(order(cluster, 1, "changeSettings", settings(keys, inForce, 1)), refusal);
    assert.equal(order(cluster, 1, "chooseExecution", signWith(keys, choice, inForce)), refusal);
  }
  assert.equal(hand(cluster, 2, [OPERATOR], FIRST, FIRST), "badSignature");
  // One that has its disk, and one that takes all from the others.
  for (const member of [0, 1, 2, 3]) cluster.crash(member);
  for (const member of [0, 1, 2]) cluster.start(member);
  cluster.run(2_000);
  cluster.start(3, "lost");
  cluster.run(4_000);
  for (const { replica } of cluster.nodes) {
    assert.ok(replica.serving);
    assert.deepEqual(replica.cluster.operators, NEXT);
  }
  assert.equal(order(cluster, 3, "changeSettings", settings([201, 202], NEXT, 2)), undefined);
});

test("a master that was away follows the chain of operators to those that signed the newest view", () => {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 });
  cluster.run(50);
  cluster.kill(2);
  assert.equal(hand(cluster, 0, [OPERATOR, 201, 203], FIRST, NEXT), undefined);
  const last = operatorsOf(1, [204]);
  assert.equal(hand(cluster, 0, [201, 203, 204], NEXT, last), undefined);
  const { membership } = cluster.nodes[0]!.succession;
  const signed = signWith([204], viewChange(membership, [0, 1, 2, 4], last), last);
  assert.equal(order(cluster, 0, "changeMembers", signed), undefined);
  cluster.kill(3);
  cluster.join(signed);
  // What those that are there have kept of earlier views is gone.
  cluster.run(70_000);
  let announced = 0;
  cluster.observe = (_, output) => {
    if (output.type === "send" && unwrap(output.bytes).type === "announcement") announced += 1;
  };
  cluster.start(2);
  cluster.run(3_000);
  assert.ok(announced > 0);
  const { succession } = cluster.nodes[2]!;
  assert.equal(succession.membership.viewId, 4);
  assert.ok(succession.replica.serving);
  assert.deepEqual(succession.replica.cluster.operators, last);
});

test("who has stolen a key that was taken away leads nobody into a view of its own", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  assert.equal(hand(cluster, 0, [OPERATOR, 201, 203], FIRST, NEXT), undefined);
  const { membership } = cluster.nodes[1]!.succession;
  const forged = [
    // In place of what was decided, and on top of it.
    signWith([OPERATOR], viewChange(cluster.membership, [0, 1, 2, 4]), FIRST),
    signWith([OPERATOR], viewChange(membership, [0, 1, 2, 4]), FIRST),
  ];
  cluster.join(forged[0]!);
  for (let i = 0; i < 20; i++) {
    for (const to of [1, 2, 3]) {
      for (const from of [0, 4]) {
        for (const signed of forged) cluster.send(from, to, wrapAnnouncement([signed]));
        cluster.send(from, to, wrapAnnouncement(forged));
        cluster.send(from, to, wrapAnnouncement([]));
      }
    }
    cluster.run(50);
  }
  for (const member of [1, 2, 3]) {
    const { succession } = cluster.nodes[member]!;
    assert.deepEqual([succession.membership.viewId, succession.announcedMembers], [2, []]);
  }
});

/** Puts NEXT in force, signed with keys of masters and of those that come. */
function rescue(cluster: TestCluster, keys: readonly number[], isRescue = true): SignedChange {
  const change = decodeViewChange(viewChange(cluster.membership, [0, 1, 2, 3], NEXT));
  return signWith(keys, encodeViewChange({ ...change, isRescue }), operatorsOf(3, [0, 1, 2, 3]), NEXT);
}

test("the owners of a quorum of masters replace lost operators, no fewer can, and who was away follows", () => {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 });
  cluster.run(50);
  const submit = (signed: SignedChange) => order(cluster, 0, "changeMembers", signed);
  const enough = [1, 2, 3, 201, 202];
  assert.equal(submit(rescue(cluster, enough)), "malformed", "as earlier versions say");
  cluster.upgrade(RESCUE_RULES);
  assert.equal(submit(rescue(cluster, [1, 2, 201, 202, 203])), "badSignature");
  assert.equal(submit(rescue(cluster, [0, 1, 2, 3, 201])), "badSignature");
  assert.equal(submit(rescue(cluster, enough, false)), "badSignature");
  cluster.kill(2);
  cluster.run(3_000);
  assert.equal(submit(rescue(cluster, enough)), undefined);
  assert.equal(submit(rescue(cluster, enough)), "otherVersion");
  assert.equal(order(cluster, 0, "changeSettings", settings([OPERATOR], FIRST, 1)), "badSignature");
  assert.equal(hand(cluster, 0, [201, 202], NEXT, NEXT), undefined);
  cluster.run(70_000);
  cluster.start(2, "lost");
  cluster.run(5_000);
  assert.deepEqual(cluster.nodes[2]!.replica.cluster.operators, NEXT);
});

test("the instance that brings the rules for a rescue makes none: nobody foresaw that it ends the view", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  cluster.kill(0);
  cluster.rules[0] = RESCUE_RULES;
  cluster.start(0);
  const state = cluster.nodes[0]!.replica.cluster;
  state.beginBatch();
  for (const member of [0, 1, 2, 3]) state.knowRules(member, RESCUE_RULES);
  assert.equal(state.changeMembers(rescue(cluster, [1, 2, 3, 201, 202]), 9), "malformed");
});

test("a master that holds back newer rules is named, and keeps no rescue from a cluster that began with it", () => {
  const cluster = new TestCluster(4, {}, [], FIRST, RESCUE_RULES);
  // It never says a word.
  cluster.kill(3);
  cluster.run(2_000);
  for (const member of [0, 1, 2]) {
    cluster.kill(member);
    cluster.rules[member] = RESCUE_RULES + 1;
    cluster.start(member);
    cluster.run(3_000);
  }
  assert.deepEqual(cluster.nodes[0]!.replica.cluster.holdingBack, ["m3"]);
  assert.equal(order(cluster, 0, "changeMembers", rescue(cluster, [0, 1, 2, 201, 202])), undefined);
});

test("a signature over the digest of a long change counts once all know that, and who was away follows", () => {
  const cluster = new TestCluster(
    4,
    { certifyInstances: 4, checkpointInstances: 8 },
    [],
    FIRST,
    SHORTENED_RULES - 1,
  );
  cluster.run(50);
  const many = operatorsOf(1, [OPERATOR, ...Array.from({ length: 15 }, (_, i) => 201 + i)]);
  const byToken = (operators: Operators, signs = operators) => {
    const changeTo = (next: Operators) =>
      viewChange(cluster.nodes[0]!.succession.membership, [0, 1, 2, 3], next);
    const { change, signature } = signWith([OPERATOR], changeTo(operators), FIRST, operators);
    assert.ok(change.length > 1024);
    signature.set(testOperator.sign(shortened(changeTo(signs), testHasher)));
    return order(cluster, 0, "changeMembers", { change, signature });
  };
  assert.equal(byToken(many), "badSignature", "as earlier versions say");
  cluster.upgrade(SHORTENED_RULES);
  assert.equal(byToken(many, { ...many, needed: 2 }), "badSignature");
  cluster.kill(2);
  cluster.run(3_000);
  assert.equal(byToken(many), undefined);
  cluster.run(70_000);
  cluster.start(2, "lost");
  cluster.run(5_000);
  assert.deepEqual(cluster.nodes[2]!.replica.cluster.operators, many);
});
