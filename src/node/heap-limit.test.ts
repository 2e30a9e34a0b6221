import assert from "node:assert/strict";
import { test } from "node:test";
import { heapLimitNeededMib } from "./heap-limit.ts";

test("a heap limit below the quota and what is needed beside it is found", () => {
  const GIB = 2 ** 30;
  assert.equal(heapLimitNeededMib(2 * GIB, 4 * GIB), undefined);
  assert.equal(heapLimitNeededMib(2 * GIB, 2.5 * GIB), undefined);
  assert.equal(heapLimitNeededMib(2 * GIB, 2 * GIB), 2560);
  assert.equal(heapLimitNeededMib(GIB, GIB), 1536);
});

test("a large quota takes four fifths of the heap at most", () => {
  assert.equal(heapLimitNeededMib(8 * 2 ** 30, 9 * 2 ** 30), 10_240);
});
