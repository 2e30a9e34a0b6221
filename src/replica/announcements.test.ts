import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../base/codec.ts";
import { Announcements } from "./announcements.ts";
import { wrapAnnouncement } from "./envelope.ts";
import { soleOperator } from "./signed-change.ts";
import { OPERATOR, OPERATOR_KEY, put, TestCluster, testHasher, testVerifier } from "./testing/cluster.ts";
import { changeTo, signWith } from "./testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "./view-change.ts";

test("an announcement with any field at its least or most is refused, and ends nobody", () => {
  const { membership } = new TestCluster(4);
  const signed = changeTo(membership, [0, 1, 2, 4]);
  const next = decodeViewChange(signed.change);
  // Only the last one says whether the announcement is news.
  const last = { ...signed, change: encodeViewChange({ ...next, viewId: 9 }) };
  for (let at = 0; at < signed.change.length; at++) {
    for (const byte of [0, 255]) {
      const changes = [{ ...signed, change: signed.change.with(at, byte) }, last];
      const announcements = new Announcements({ hasher: testHasher, verifier: testVerifier });
      assert.throws(
        () => announcements.take(3, changes, membership, next.operators),
        DecodeError,
        `${byte} at ${at}`,
      );
    }
  }
});

test("two liars of seven lead nobody into a view of six that was signed and never ordered", () => {
  const cluster = new TestCluster(7);
  cluster.run(300);
  const announcement = wrapAnnouncement([changeTo(cluster.membership, [0, 1, 2, 3, 4, 5])]);
  for (const liar of [4, 5]) for (const to of [0, 1, 2, 3, 6]) cluster.send(liar, to, announcement);
  cluster.run(5);
  const id = cluster.submit(0, put("k", "v"));
  cluster.run(200);
  assert.equal(typeof cluster.results.get(id), "object");
  assert.ok(
    cluster.nodes.every(({ succession }) => succession.membership.viewId === 1 && !succession.isRemoved),
  );
});

test("who has the key that a change never ordered gives a number does not speak for the real member with that number", () => {
  const { membership } = new TestCluster(4);
  const operators = soleOperator(OPERATOR_KEY);
  const real = changeTo(membership, [0, 1, 2, 3, 4]);
  const view = decodeViewChange(real.change);
  const members = view.members.map((one) =>
    one.number === 4 ? { ...one, tlsKeyFingerprint: "e".repeat(64) } : one,
  );
  const kept = signWith([OPERATOR], encodeViewChange({ ...view, members }), operators);
  for (const before of [[], [kept]]) {
    const announcements = new Announcements({ hasher: testHasher, verifier: testVerifier });
    for (const change of before) announcements.take(3, [change], membership, operators);
    announcements.take(4, [real], membership, operators);
    assert.equal(announcements.take(1, [real], membership, operators)?.isInForce, false);
  }
});
