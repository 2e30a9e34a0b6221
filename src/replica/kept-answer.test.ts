import assert from "node:assert/strict";
import { test } from "node:test";
import { weighed } from "./kept-answer.ts";

function answerWith(keySizeBytes: number) {
  const numbers = { createRevision: 2, modRevision: 2, version: 1, lease: 0n };
  const prevKvs = [{ key: "k".repeat(keySizeBytes), value: new Uint8Array(0), ...numbers }];
  return weighed({ type: "deleteRange", deleteRange: { revision: 3, deleted: 1, prevKvs } });
}

test("a kept answer counts a long key for what it takes of the heap, and is no longer for that", () => {
  const [empty, short, long] = [0, 100, 65_536].map(answerWith);
  assert.equal(short!.heldSizeBytes - empty!.heldSizeBytes, 100);
  assert.equal(long!.heldSizeBytes - empty!.heldSizeBytes, 2 * 65_536);
  assert.equal(long!.sizeBytes - empty!.sizeBytes, 65_536);
});
