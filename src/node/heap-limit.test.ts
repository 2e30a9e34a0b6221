import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { lostBytesOf } from "../store/size-book.ts";
import { heapLimitNeededMib, mapCountNeeded } from "./heap-limit.ts";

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

test("the usual limit on maps is enough for the default quota, and not for etcd's largest", () => {
  assert.equal(mapCountNeeded(2 * 2 ** 30, 65_530), undefined);
  assert.equal(mapCountNeeded(8 * 2 ** 30, 65_530), 86_016);
  assert.equal(mapCountNeeded(8 * 2 ** 30, 86_016), undefined);
});

test("keys that each get a page take no more maps than are asked for", {
  skip: process.platform !== "linux",
}, () => {
  const maps = () => readFileSync("/proc/self/maps", "latin1").split("\n").length;
  const make = () => Array.from({ length: 800 }, () => toByteString(new Uint8Array(65_001)));
  // With these the young generation grows to its full size.
  const first = make();
  const before = maps();
  const keys = make();
  const countedBytes = keys.reduce((sum, key) => sum + key.length + lostBytesOf(key), 0);
  const [small, large] = [2 ** 33, 2 ** 33 + countedBytes].map(
    (quotaBytes) => mapCountNeeded(quotaBytes, 0)!,
  );
  const taken = maps() - before;
  assert.ok(taken <= large! - small!, `${taken} maps for ${keys.length} keys behind ${first.length}`);
});
