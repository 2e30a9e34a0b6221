/** A PROPOSE that does not fit what came before convicts, and no context turns one that does against its signer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { Writer } from "../base/codec.ts";
import { CONTEXT_RULES, EXCESS_RULES, rulesForMisfit } from "../replica/proof-rules.ts";
import { put, TestCluster, testHasher, testVerifier } from "../replica/testing/cluster.ts";
import { Forge, type ForgedValue } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import {
  decodeEvidence,
  type Evidence,
  encodeEvidence,
  inContext,
  isProven,
  readEvidence,
} from "./evidence.ts";
import { decodeMessage, encodeMessage, type Message, writeCertificate } from "./messages.ts";
import { writeStatement } from "./statements.ts";
import { type Context, MISFITS } from "./unfit-values.ts";
import { decodeValue, type Value } from "./value.ts";

const forge = new Forge(new TestCluster().membership);
const { membership } = forge;
const NOWHERE = new Uint8Array(32).fill(1);
const holds = (evidence: Evidence) =>
  isProven(evidence, membership, { verifier: testVerifier, hasher: testHasher });

const LIES: readonly (readonly [Context["misfit"], (value: Value) => Partial<Value>, string?])[] = [
  ["predecessor", () => ({ previousDigest: NOWHERE })],
  ["time", ({ timestampMs }) => ({ timestampMs: timestampMs - 1_000 })],
  ["order", ({ bundles }) => ({ bundles: bundles.map((one) => ({ ...one, seq: one.seq + 1 })) })],
  ["body", ({ bundles }) => ({ bundles: bundles.map((one) => ({ ...one, sizeBytes: 1 })) })],
  [
    "body",
    ({ bundles }) => ({
      bundles: [
        { ...bundles[0]!, sizeBytes: 1 },
        { ...bundles[0]!, seq: bundles[0]!.seq + 1, digest: NOWHERE },
      ],
    }),
    ", beside one that never comes",
  ],
  [
    "bundles",
    ({ bundles: [one] }) => ({
      bundles: Array.from({ length: 9 }, (_, i) => ({
        ...one!,
        seq: one!.seq + i,
        digest: NOWHERE.with(0, i),
      })),
    }),
  ],
];

for (const [misfit, change, how = ""] of LIES) {
  test(`a leader that tells one member, and says nothing else, is convicted for ${MISFITS[misfit]}${how}`, () => {
    // Fast instances, which leave no certificates.
    const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, rulesForMisfit(misfit));
    cluster.run(200);
    for (const origin of [1, 2, 2, 3]) {
      cluster.submit(origin, put("key", "value"));
      cluster.run(20);
    }
    const cid = cluster.nodes[1]!.replica.lastDecided + 1;
    cluster.alter = (from, to, bytes) => {
      if (from !== 0) return undefined;
      const message = decodeMessage(bytes);
      if (message.type !== "propose" || to !== 2) return [];
      const value = decodeValue(message.value);
      return [encodeMessage(forge.propose(1, forge.value([], { ...value, ...change(value) })))];
    };
    const id = cluster.submit(1, put("key", "next"));
    cluster.run(100);
    assert.ok(cluster.results.has(id), "nobody has waited for a timer");
    const { records } = cluster.nodes[3]!.replica.cluster.convictions;
    assert.deepEqual(
      records.map(({ member, what, evidence }) => [member, what, holds(evidence)]),
      [[0, `signed ${MISFITS[misfit]} in instance ${cid}, regency 1`, true]],
    );
  });
}

const bundles = [forge.bundle(1, 1), forge.bundle(1, 2), forge.bundle(1, 3)] as const;
const first = forge.value([bundles[0]]);
const second = forge.value([bundles[1]], { previous: first });
const third = forge.value([bundles[2]], { previous: second });

function syncFor(regency: number, { value, digest }: ForgedValue) {
  const claims = [forge.claim([0, 1], 1, value.cid, digest)];
  const reports = [0, 1, 2].map((member) => [member, forge.stopData(member, regency, { claims })] as const);
  return forge.sync(forge.authority(regency, [0, 1, 2]), reports);
}

function certificate(members: readonly number[], cid: number, digest: Uint8Array): Uint8Array {
  const w = new Writer();
  writeCertificate(forge.decision(members, 1, cid, digest), w);
  return w.finish();
}

/** Against member 1, the leader of regency 2. */
function against(signed: ForgedValue, misfit: Context["misfit"], parts: Uint8Array[], shown = signed) {
  const statement = writeStatement(membership.digest, 2, signed.value.cid, signed.digest).slice();
  const { signature } = forge.propose(2, signed);
  return inContext({ member: 1, statement, signature }, { misfit, value: shown.encoded, parts });
}

test("a leader that proposes another value than its own SYNC binds is convicted", () => {
  const solo = new Solo({ self: 3 });
  const sync = syncFor(2, first);
  solo.receive(1, sync, forge.propose(2, forge.value([]), { authority: sync.sync.authority }));
  solo.receive(1, bundles[0].message);
  for (const member of [0, 2]) solo.receive(member, forge.decided(member, 1, first.digest));
  solo.receive(0, { type: "value", cid: 1, value: first.encoded });
  solo.run(50);
  const [proof] = solo.sent.flatMap(({ message }) => (message.type === "proof" ? [message.evidence] : []));
  const evidence = decodeEvidence(proof!);
  assert.equal(readEvidence(evidence, membership).what, `signed ${MISFITS.binding} in instance 1, regency 2`);
  assert.ok(holds(evidence));
});

test("not where that value was decided after all, nor by a SYNC that is not its own for that regency", () => {
  const other = forge.value([]);
  const isConvicted = (sync: Message, decided: ForgedValue) =>
    holds(against(other, "binding", [encodeMessage(sync), certificate([0, 2, 3], 1, decided.digest)]));
  assert.ok(isConvicted(syncFor(2, first), first));
  assert.ok(!isConvicted(syncFor(2, first), other));
  for (const sync of [syncFor(2, other), syncFor(3, first), syncFor(6, first)])
    assert.ok(!isConvicted(sync, first));
});

test("proofs are executed, and hold messages: who changes these bytes needs new rules of execution", () => {
  const parts = [encodeMessage(syncFor(2, first)), certificate([0, 2, 3], 1, first.digest)];
  assert.equal(crc32(encodeEvidence(against(forge.value([]), "binding", parts))), 790854946);
});

test("a later certificate shows a false predecessor, with the values down to it", () => {
  const lie = forge.value([], { previous: first, previousDigest: NOWHERE });
  const parts = [certificate([0, 2, 3], 3, third.digest), third.encoded, second.encoded];
  assert.ok(holds(against(lie, "predecessor", parts)));
  assert.ok(!holds(against(lie, "predecessor", parts.with(0, Uint8Array.of(...parts[0]!, 0)))), "padded");
});

test("a first bundle is out of order only where it comes twice: in a new view origins begin anew", () => {
  const before = [second.encoded, first.encoded];
  const anew = forge.bundle(1, 1, { content: "in the next view" });
  assert.ok(!holds(against(forge.value([anew], { previous: second }), "order", before)));
  assert.ok(holds(against(forge.value([bundles[0]], { previous: second }), "order", before)));
});

test("nothing that was said, or that liars can make, convicts for a right value", async () => {
  const rival = forge.value([forge.bundle(1, 9)], { previous: second, timestampMs: 1 });
  const values = [first, second, third, rival];
  const unsigned = { ...syncFor(2, rival).sync, signature: new Uint8Array(64) };
  const material = [
    ...[...values, ...bundles, forge.bundle(2, 7)].map(({ encoded }) => encoded),
    ...[first, second, third].map(({ value, digest }) => certificate([0, 2, 3], value.cid, digest)),
    certificate([0], 2, NOWHERE),
    ...[syncFor(2, third), syncFor(3, rival), syncFor(6, rival)].map(encodeMessage),
    encodeMessage({ type: "sync", sync: unsigned }),
  ];
  const misfits = Object.keys(MISFITS) as Context["misfit"][];
  for (const misfit of misfits) {
    for (const shown of values) {
      for (const parts of material.flatMap((one) => [[one], ...material.map((other) => [one, other])]))
        assert.ok(!holds(against(third, misfit, parts, shown)), misfit);
    }
  }
  const damaged = fc
    .tuple(fc.constantFrom(...material), fc.nat(), fc.nat(255))
    .map(([bytes, at, byte]) => bytes.with(at % bytes.length, byte));
  await fc.assert(
    fc.property(
      fc.constantFrom(...misfits),
      fc.array(damaged, { maxLength: 3 }),
      (misfit, parts) => !holds(against(third, misfit, parts)),
    ),
    { numRuns: 2_000 },
  );
});

/** Bundles of one origin, with so many operations each. */
function bundlesOf(...counts: number[]) {
  return counts.map((length, i) =>
    forge.bundle(0, i + 1, { operations: Array.from({ length }, () => Uint8Array.of(1)) }),
  );
}

test("a leader is convicted for too many operations, also beside a bundle that never comes or fits no proof", () => {
  const large = forge.bundle(1, 1, { operations: [new Uint8Array(1 << 20)] });
  const withheld = forge.bundle(2, 1);
  for (const named of [
    bundlesOf(256, 256, 1),
    [withheld, ...bundlesOf(256, 256)],
    [large, ...bundlesOf(256)],
  ]) {
    const solo = new Solo({ self: 3 });
    solo.receive(0, forge.propose(1, forge.value(named)));
    for (const one of named) if (one !== withheld) solo.receive(one.reference.origin, one.message);
    solo.run(50);
    const [proof] = solo.sent.flatMap(({ message }) => (message.type === "proof" ? [message.evidence] : []));
    const evidence = decodeEvidence(proof!);
    assert.equal(
      readEvidence(evidence, membership).what,
      `signed ${MISFITS.operations} in instance 1, regency 1`,
    );
    assert.ok(holds(evidence));
  }
});

test("not for as many as a value may have, whatever bundles are shown, and how often", () => {
  const all = bundlesOf(256, 256, 256);
  for (const shown of [
    [0, 1],
    [0, 1, 2],
    [0, 1, 1],
  ]) {
    const parts = shown.map((i) => all[i]!.encoded);
    assert.ok(!holds(against(forge.value(all.slice(0, 2)), "operations", parts)));
  }
});

test("bundles are read until they show too much: who changes these verdicts needs new rules of execution", () => {
  const all = bundlesOf(256, 256, 256);
  const parts = all.map(({ encoded }) => encoded);
  assert.ok(holds(against(forge.value(all), "operations", [...parts, NOWHERE])));
  assert.ok(!holds(against(forge.value(all), "operations", [parts[0]!, ...parts])));
});

test("a slander is read no further than to a bundle that is foreign, or comes again", (context) => {
  const [one] = bundlesOf(230);
  const slanders = [[], [one!]].map((named) =>
    against(forge.value(named), "operations", new Array(200).fill(one!.encoded)),
  );
  const { mock } = context.mock.method(testHasher, "hash");
  assert.ok(!slanders.some(holds));
  assert.ok(mock.callCount() < 20, `${mock.callCount()} hashes`);
});

const nine = bundlesOf(...new Array(9).fill(1));
const PROOFS_AND_SLANDERS = [
  [
    CONTEXT_RULES,
    against(forge.value([], { previous: first, timestampMs: 1 }), "time", [first.encoded]),
    against(second, "time", [first.encoded]),
  ],
  [
    EXCESS_RULES,
    against(forge.value(nine), "bundles", []),
    against(forge.value([...nine.slice(0, 8), bundles[0]]), "bundles", []),
  ],
] as const;

test("such a proof counts once all but the accused know its rules, and until all do a slander is refused as of old", () => {
  for (const [rules, proof, slander] of PROOFS_AND_SLANDERS) {
    const refusals = (old: number) => {
      const cluster = new TestCluster(4, {}, [], undefined, rules - 1);
      for (const member of [0, 1, 2, 3]) {
        cluster.kill(member);
        if (member !== old) cluster.rules[member] = rules;
        cluster.start(member);
        cluster.run(500);
      }
      // One that really runs the old version cannot execute its conviction.
      if (old === 1) cluster.kill(old);
      return [slander, proof].map((evidence) => {
        const id = cluster.submit(3, { type: "convict", evidence });
        cluster.run(1_000);
        return cluster.clusterResults.get(id)!.refusal;
      });
    };
    assert.deepEqual(refusals(2), ["malformed", "malformed"]);
    assert.deepEqual(refusals(1), ["malformed", undefined]);
    assert.deepEqual(refusals(-1), ["badSignature", undefined]);
  }
});

test("a proof that waits for its rules does not shield its signer from one that counts", () => {
  const cluster = new TestCluster(4, {}, [], undefined, CONTEXT_RULES);
  cluster.run(500);
  const shutOut = PROOFS_AND_SLANDERS.toReversed().map(([, proof]) => {
    cluster.send(3, 2, encodeMessage({ type: "proof", evidence: encodeEvidence(proof) }));
    cluster.run(2_000);
    return [...cluster.nodes[0]!.replica.cluster.convictions.shutOut];
  });
  assert.deepEqual(shutOut, [[], [1]]);
});
