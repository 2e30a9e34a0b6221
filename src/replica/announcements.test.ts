import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../base/codec.ts";
import { Announcements } from "./announcements.ts";
import { wrapAnnouncement } from "./envelope.ts";
import { put, TestCluster, testHasher, testVerifier } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";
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
