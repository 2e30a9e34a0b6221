import assert from "node:assert/strict";
import { test } from "node:test";
import { chart, ticksOf } from "./chart.ts";

test("an axis ends at the first round number beyond its values", () => {
  assert.deepEqual(ticksOf([0, 100], false), [0, 25, 50, 75, 100]);
  assert.deepEqual(ticksOf([45, 70], true), [20, 50, 100]);
  assert.deepEqual(ticksOf([4, 2_000], true), [3, 10, 30, 100, 300, 1_000, 3_000]);
});

test("an axis has two ends, whatever there is to show", () => {
  for (const values of [[], [0], [10]])
    for (const isLogarithmic of [false, true]) assert.ok(ticksOf(values, isLogarithmic).length >= 2);
});

test("the legend explains only the marks that are drawn", () => {
  const drawn = (areOver: boolean[]) =>
    chart(
      [{ title: "", labels: ["1"], lines: [{ name: "a", values: [5], areOver }], isLogarithmic: true }],
      "",
    );
  assert.match(drawn([true]), /still waiting/);
  assert.doesNotMatch(drawn([false]), /still waiting/);
});
