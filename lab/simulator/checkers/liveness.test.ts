import assert from "node:assert/strict";
import { test } from "node:test";
import { BARRED, HANDING_OVER } from "../../../src/consensus/turns.ts";
import { siegeOptions } from "../siege.ts";
import { Leaders } from "./liveness.ts";

/** Member 0 of four lies, and leads regencies 1, 5, 9. */
function judge(
  healed: number,
  last: number,
  worked: readonly number[],
  restarts = 0,
  barred: readonly number[] = [],
  reason: string = BARRED,
): string {
  const leaders = new Leaders(siegeOptions("censor", 4, 1));
  leaders.mishap();
  leaders.healed(healed);
  for (let regency = 1; regency <= last; regency++) leaders.installed(regency, (regency - 1) % 4);
  for (const regency of worked) leaders.decidedIn(regency);
  for (let i = 0; i < restarts; i++) leaders.mishap();
  for (const regency of barred) leaders.stopped(1, regency + 1, reason);
  const found: string[] = [];
  leaders.check(last, ({ message }) => found.push(message));
  return found.join();
}

test("among liars a healed cluster may lose one correct leader, and one for each restart", () => {
  assert.equal(judge(4, 7, [1, 2, 3, 4, 5, 7]), "");
  assert.match(judge(4, 7, [4, 6, 7]), /2 correct leaders fall at work \(at most 1\)/);
  assert.equal(judge(4, 7, [4, 6, 7], 1), "");
});

test("a leader that hands over as an operator has asked is no fall; one that is found slow is", () => {
  assert.equal(judge(4, 7, [4, 6, 7], 0, [6], HANDING_OVER.asked), "");
  assert.match(judge(4, 7, [4, 6, 7], 0, [6], "the leader is slow"), /2 correct leaders fall/);
});

test("where nobody lies a healed cluster changes its leader only in the steps of an operator's move", () => {
  const leaders = new Leaders(siegeOptions("censor", 4, 1));
  const found: string[] = [];
  leaders.stopped(3, 9, HANDING_OVER.asked);
  leaders.healed(8);
  leaders.stopped(0, 10, HANDING_OVER.passedOver);
  leaders.stopped(2, 11, "the leader is slow");
  leaders.stopped(2, 12, HANDING_OVER.asked);
  for (const last of [8, 9, 10, 12]) leaders.checkCalm(last, ({ message }) => found.push(message));
  assert.deepEqual(found, ["the healed cluster goes on from regency 10 to 12, though nobody lies"]);
});

test("where nobody lies a move may come to a dead member, and to f that are barred", () => {
  const leaders = new Leaders({ ...siegeOptions("censor", 4, 1), leftDead: [3] });
  const found: string[] = [];
  for (let regency = 1; regency <= 7; regency++) leaders.installed(regency, (regency - 1) % 4);
  leaders.healed(4);
  for (const regency of [6, 7]) leaders.stopped(1, regency, BARRED);
  for (const last of [5, 6, 7]) leaders.checkCalm(last, ({ message }) => found.push(message));
  assert.deepEqual(found, ["the healed cluster goes on from regency 6 to 7, though nobody lies"]);
});

test("where nobody lies the turn of a member ends whose damaged log keeps it from starting, and the next one stays", () => {
  const leaders = new Leaders(siegeOptions("censor", 4, 1));
  const found: string[] = [];
  for (let regency = 1; regency <= 4; regency++) leaders.installed(regency, regency - 1);
  leaders.healed(2);
  leaders.died(1);
  for (const last of [3, 4]) leaders.checkCalm(last, ({ message }) => found.push(message));
  assert.deepEqual(found, ["the healed cluster goes on from regency 3 to 4, though nobody lies"]);
});

test("where nobody lies a leader whose disk was put back may be convicted, and the next one stays", () => {
  const leaders = new Leaders(siegeOptions("censor", 4, 1));
  const found: string[] = [];
  for (let regency = 1; regency <= 3; regency++) leaders.installed(regency, regency - 1);
  leaders.healed(1);
  leaders.convicted(0);
  for (const last of [2, 3]) leaders.checkCalm(last, ({ message }) => found.push(message));
  assert.deepEqual(found, ["the healed cluster goes on from regency 2 to 3, though nobody lies"]);
});

test("a turn that is passed over is no fall, though a value slipped through; it still counts as a change", () => {
  assert.equal(judge(4, 7, [4, 6, 7], 0, [6]), "");
  assert.match(judge(4, 9, [4, 6, 7, 8], 0, [6, 7, 8]), /at most 4 changes/);
});

test("turns in which nothing is decided come to an end, too", () => {
  assert.equal(judge(4, 8, [4]), "");
  assert.match(judge(4, 9, [4]), /from regency 4 to 9 \(at most 4 changes\)/);
});
