import assert from "node:assert/strict";
import { test } from "node:test";
import { ratioOf } from "./ratio.ts";

const rounded = (above: number[], below: number[]) =>
  Object.values(ratioOf(above, below)).map((figure) => figure.toFixed(2));

test("drift that hits both alike leaves no doubt, and rounds that contradict each other do", () => {
  assert.deepEqual(rounded([90, 450, 9], [100, 500, 10]), ["0.90", "0.90", "0.90"]);
  assert.deepEqual(rounded([200, 50], [100, 100]), ["1.00", "0.25", "4.00"]);
});
