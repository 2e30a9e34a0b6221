/** Each lie, told by the leader and by another member: the others go on alike, and convict nobody but the liar. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Offence } from "../consensus/evidence.ts";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { CONTEXT_RULES, FLAW_RULES } from "../replica/proof-rules.ts";
import { put, TestCluster, testHasher, testSigner } from "../replica/testing/cluster.ts";
import { decodeOperation } from "../store/operation.ts";
import { replicas } from "./contradictions.ts";
import { isSelfBetrayal, lieOf } from "./lie.ts";
import { DISSENTING, LIE_NAMES, LIES, type LieName, PROVABLE } from "./lies.ts";

/** What these are convicted of, and of nothing that their liar does beside. */
const OFFENCES: Partial<Record<LieName, Offence>> = {
  "two-beginnings": "sync",
  "false-proposal": "falseValue",
  "false-order": "unfitValue",
  "false-report": "falseReport",
  "hidden-vote": "hidden",
};

function told(name: LieName, liar: number, onLie = () => {}): TestCluster {
  const options = { certifyInstances: 16, checkpointInstances: 16 };
  const earliest = OFFENCES[name] === "unfitValue" ? CONTEXT_RULES : FLAW_RULES;
  // What is to convict nobody must not do so by the rules of a demo, which know more offences than the first ones.
  const rules = !PROVABLE.includes(name) ? EXECUTION_RULES : name in OFFENCES ? earliest : 1;
  const cluster = new TestCluster(4, options, [], undefined, rules);
  cluster.run(200);
  const { membership } = cluster;
  const bend = LIES[name].make({ membership, self: liar, signer: testSigner(liar), hasher: testHasher });
  cluster.alter = (from, to, bytes) => {
    if (from !== liar) return undefined;
    const message = decodeMessage(bytes);
    if (isSelfBetrayal(message)) return [];
    const said = lieOf(message, bend(message, to, cluster.nodes[to]!.replica.leader));
    if (said !== undefined) onLie();
    return said;
  };
  return cluster;
}

for (const name of LIE_NAMES) {
  test(`${name}: a master that ${LIES[name].about}`, () => {
    let lies = 0;
    for (const liar of [0, 2]) {
      const cluster = told(name, liar, () => {
        lies += 1;
      });
      const correct = [0, 1, 2, 3].filter((member) => member !== liar);
      const { needs } = LIES[name];
      if (needs === "newLead" && liar !== 0)
        cluster.submit(0, { type: "moveLeader", regency: 1, target: liar });
      let done = 0;
      for (let round = 0; round < 40; round++) {
        cluster.submit(liar, decodeOperation(replicas("3")));
        const ids = correct.map((member) => cluster.submit(member, put(`of${member}`, `${round}`)));
        ids.push(cluster.fence(correct[round % correct.length]!));
        // So many at once make no fast instance, and there are ACCEPTs to lie in.
        if (round === 20) for (let i = 0; i < 20; i++) cluster.submit(1, put("many", `${i}`));
        for (let ms = 0; ms < 10_000 && !ids.every((id) => cluster.results.has(id)); ms += 10)
          cluster.run(10);
        done += ids.filter((id) => cluster.results.has(id)).length;
      }
      assert.equal(done, 40 * (correct.length + 1), `as member ${liar}`);
      // Some lies wait for a heartbeat.
      cluster.run(500);
      const states = correct.map((member) => cluster.nodes[member]!.replica);
      const caught = states.map(({ cluster: { convictions } }) =>
        convictions.records.map(({ member }) => member),
      );
      for (const members of caught) for (const member of members) assert.equal(member, liar);
      if (!PROVABLE.includes(name)) assert.deepEqual(caught.flat(), [], `as member ${liar}`);
      const isTold = needs === undefined || (needs === "lead") === (liar === 0);
      if (PROVABLE.includes(name) && isTold)
        assert.ok(
          caught.every((members) => members.length > 0),
          `member ${liar} is convicted`,
        );
      for (const { offence } of states[0]!.cluster.convictions.records)
        assert.equal(offence, OFFENCES[name] ?? offence);
      const wrong = cluster.traces.filter(
        ({ member, event }) => member !== liar && event.kind === "diverged",
      );
      assert.deepEqual(wrong, []);
      for (const state of states) {
        const onRecord = state.cluster.convictions.dissents.map(({ member }) => member);
        assert.deepEqual(onRecord, DISSENTING.includes(name) ? [liar] : []);
      }
    }
    assert.ok(lies > 0, "the lie was told");
  });
}

for (const [name, liar, duty] of [
  ["silence", 2, "voting"],
  ["no-proposals", 0, "leading"],
  ["censorship", 0, "leading"],
] as const) {
  test(`${name} cannot be proven: more than f complain of that master, and of no other`, () => {
    const cluster = told(name, liar);
    for (let round = 0; round < 80; round++) {
      for (const member of [1, 3]) cluster.submit(member, put("key", `${round}`));
      cluster.run(30);
    }
    const complaints = cluster.traces.flatMap(({ member: by, event }) =>
      by !== liar && event.kind === "complaint" ? [{ by, ...event }] : [],
    );
    assert.deepEqual(new Set(complaints.map(({ member }) => member)), new Set([liar]));
    assert.ok(new Set(complaints.filter((one) => one.duty === duty).map(({ by }) => by)).size > 1);
  });
}

for (const [name, reason] of [
  ["censorship", "the leader is slow"],
  ["false-time", "invalid PROPOSE: time is too far ahead of this member's clock"],
] as const) {
  test(`${name} costs the lead for what it is: ${reason}`, () => {
    const cluster = told(name, 0);
    const { replica } = cluster.nodes[1]!;
    const own = cluster.submit(0, put("own", "1"));
    const others: number[] = [];
    let doneUnderLiar: boolean[] = [];
    for (let ms = 0; ms < 3_000 && replica.leader === 0; ms++) {
      doneUnderLiar = [cluster.results.has(own), others.some((id) => cluster.results.has(id))];
      if (ms % 30 === 0) others.push(cluster.submit(1, put("key", `${ms}`)));
      cluster.run(1);
    }
    assert.deepEqual(doneUnderLiar, [name === "censorship", false]);
    cluster.run(200);
    assert.equal(replica.leader, 1);
    assert.ok(others.every((id) => cluster.results.has(id)));
    const reasons = cluster.traces.flatMap(({ member, event }) =>
      member !== 0 && event.kind === "complaint" && event.duty === "leading" ? [event.what] : [],
    );
    assert.deepEqual(new Set(reasons), new Set([reason]));
    assert.deepEqual(replica.cluster.convictions.records, []);
  });
}

test("to say the same in other words is no lie, and is not confessed", () => {
  const fence: Message = { type: "fence", nonce: 1 };
  assert.equal(lieOf(fence, [{ ...fence }]), undefined);
  for (const said of [[], [fence, fence], [{ ...fence, nonce: 2 }]])
    assert.equal(lieOf(fence, said)?.length, said.length);
});
