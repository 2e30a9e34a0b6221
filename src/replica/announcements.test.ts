import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../base/codec.ts";
import { Announcements } from "./announcements.ts";
import { TestCluster, testHasher, testVerifier } from "./testing/cluster.ts";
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
