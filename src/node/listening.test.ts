import assert from "node:assert/strict";
import { test } from "node:test";
import { holdUntilServing } from "./listening.ts";

test("clients are kept waiting while a master gets on with catching up, and not for ever", async (context) => {
  let seconds = 0;
  context.mock.method(performance, "now", () => seconds * 1_000);
  const alive = setInterval(() => {}, 1_000);
  context.after(() => clearInterval(alive));
  const heldFor = async (executesUntil: number, servesAt: number) => {
    seconds = 0;
    await holdUntilServing({ hold: () => {} }, () => {
      seconds += 5;
      return { serving: seconds >= servesAt, leader: "m1", headway: Math.min(seconds, executesUntil) };
    });
    return seconds;
  };
  assert.equal(await heldFor(100, 25), 25);
  assert.equal(await heldFor(20, 100), 30);
  assert.equal(await heldFor(100, 100), 60);
});
