/** Members change while writes are on their way and one member lies, in each view until it has to be removed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { unwrap, wrap } from "../replica/envelope.ts";
import { CONTEXT_RULES, FLAW_RULES } from "../replica/proof-rules.ts";
import { put, TestCluster, testHasher, testSigner } from "../replica/testing/cluster.ts";
import { changeTo } from "../replica/testing/operator.ts";
import { decodeOperation } from "../store/operation.ts";
import { replicas } from "./contradictions.ts";
import type { Bend } from "./lie.ts";
import { LIE_NAMES, LIES, type LieName, PROVABLE } from "./lies.ts";

/** It has the first place, and so each view begins under its lead. */
const LIAR = 0;
/**
 * The members of one view after the other. From rules 9 on, one of four that is silent or shut out has to be replaced before
 * any other (view-readiness.ts): the members behind the bar are taken then.
 */
const JOURNEYS = [
  ["from four to seven and back", EXECUTION_RULES, "01234 012345 0123456 023456 03456 3456"],
  ["all four are replaced", EXECUTION_RULES, "0234 0345|2345 0456|3456 4567"],
  ["all four are replaced under older rules, the liar last", FLAW_RULES, "0234 0345 0456 4567"],
] as const;

function withLiar(name: LieName, rules: number): TestCluster {
  const options = { certifyInstances: 8, checkpointInstances: 16 };
  const cluster = new TestCluster(4, options, [], undefined, rules);
  const bends = new Map<number, Bend>();
  cluster.alter = (from, to, bytes) => {
    if (from !== LIAR) return undefined;
    const envelope = unwrap(bytes);
    const { membership, replica } = cluster.nodes[LIAR]!.succession;
    const { viewId } = membership;
    if (envelope.type !== "ofView" || envelope.viewId !== viewId) return [];
    const bend =
      bends.get(viewId) ??
      LIES[name].make({ membership, self: 0, signer: testSigner(LIAR), hasher: testHasher });
    bends.set(viewId, bend);
    const told = bend(decodeMessage(envelope.bytes), membership.placeOf(to), replica.leader);
    return told?.map((message) => wrap(viewId, encodeMessage(message)));
  };
  return cluster;
}

function travel(cluster: TestCluster, views: readonly string[], name: LieName): number[] {
  let members = [1, 2, 3];
  const ids: number[] = [];
  // Checkpoints come so often here that who is left out takes a state, and cannot say what came of its writes in it.
  const isAnswered = (id: number) =>
    typeof cluster.results.get(id) === "object" ||
    (name === "one-ear" && cluster.results.get(id) === "timeout");
  const until = (what: string, writers: readonly number[], isSo: () => boolean) => {
    for (let round = 0; round < 5 || !isSo(); round++) {
      assert.ok(round < 1_000, what);
      for (const member of writers) ids.push(cluster.submit(member, put(`of${member}`, `${round}`)));
      if (writers.length > 0) cluster.submit(LIAR, decodeOperation(replicas("3")));
      cluster.run(round < 10 ? 2 : 20);
    }
  };
  const order = (view: string) => {
    const next = [...view].map(Number);
    const staying = members.filter((member) => next.includes(member));
    const signed = changeTo(cluster.nodes[staying[0]!]!.succession.membership, next);
    const id = cluster.submit(staying[0]!, { type: "changeMembers", ...signed });
    until(`${view} is ordered`, staying, () => cluster.clusterResults.has(id));
    return { view, next, staying, signed, ...cluster.clusterResults.get(id)! };
  };
  let hasLiar = true;
  for (const choices of views.map((text) => text.split("|"))) {
    let ordered = order(choices.at(hasLiar ? 0 : -1)!);
    if (ordered.refusal === "notReady") ordered = order(choices.at(-1)!);
    const { view, next, staying, signed, refusal } = ordered;
    assert.equal(refusal, undefined, view);
    hasLiar = next.includes(LIAR);
    if (next.includes(cluster.nodes.length)) cluster.join(signed);
    members = next.filter((member) => member !== LIAR);
    until(`${view} serve`, staying, () => members.every((member) => cluster.nodes[member]!.replica.serving));
    until(`${view} answer every write`, [], () => ids.every(isAnswered));
  }
  cluster.run(500);
  return members;
}

for (const [journey, rules, views] of JOURNEYS) {
  for (const name of LIE_NAMES) {
    const isProvable = PROVABLE.includes(name) && (name !== "false-order" || rules >= CONTEXT_RULES);
    test(`${journey}: ${name}`, () => {
      const cluster = withLiar(name, rules);
      cluster.run(200);
      const last = travel(cluster, views.split(" "), name).map((member) => cluster.nodes[member]!.replica);
      assert.equal(new Set(last.map(({ store }) => store.revision)).size, 1);
      assert.ok(!cluster.traces.some(({ member, event }) => member !== LIAR && event.kind === "diverged"));
      for (const replica of last) {
        const convicted = replica.cluster.convictions.records.map(({ member }) => member);
        for (const member of convicted) assert.equal(member, LIAR);
        // It leads each view from its beginning, and never takes over.
        if (isProvable && LIES[name].needs !== "newLead")
          assert.notDeepEqual(convicted, [], "newcomers hold the proof, too");
      }
    });
  }
}
