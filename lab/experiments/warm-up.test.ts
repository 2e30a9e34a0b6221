import assert from "node:assert/strict";
import { test } from "node:test";
import { hasStoppedFalling } from "./warm-up.ts";

test("times have stopped falling when the last ones bring no new best", () => {
  assert.equal(hasStoppedFalling([9, 9, 9, 9]), false);
  assert.equal(hasStoppedFalling([40, 30, 20, 15, 12, 10]), false);
  assert.equal(hasStoppedFalling([40, 10, 12, 9.8, 11, 10]), true);
});

test("one slow stretch does not end the warm-up", () => {
  assert.equal(hasStoppedFalling([40, 30, 20, 15, 12, 80]), false);
});
