import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Errand } from "../turns.ts";
import { BACKLOG_TURNS_MAX, Backlog, FULL_TURN_SIZE_BYTES, STANDSTILL_MS } from "./backlog.ts";

/** Turns until a request runs that came after a silence, where the reader is behind for so many. */
async function turnsWaited(behindTurns: number): Promise<number> {
  let turns = 0;
  let hasRun = false;
  const backlog = new Backlog({ isBehind: () => turns + 1 < behindTurns, run: (step) => step() }, 0);
  backlog.heard(100, STANDSTILL_MS + 1);
  backlog.add(() => !(hasRun = true));
  if (behindTurns > 0) backlog.fellBehind();
  for (; !hasRun; turns++) await nextTurn();
  assert.ok(!backlog.lasts);
  return turns;
}

test("nothing waits on a connection that was heard within the last second", () => {
  const backlog = new Backlog({ isBehind: () => true, run: () => {} }, 0);
  for (let i = 1; i <= 5; i++) backlog.heard(100, i * STANDSTILL_MS);
  assert.ok(!backlog.lasts);
});

test("after a silence a request waits for the end of the first turn in which its socket was not held", async () => {
  assert.deepEqual([await turnsWaited(0), await turnsWaited(1), await turnsWaited(5)], [1, 2, 6]);
});

test("and in which it brought too little to have more", async () => {
  const backlog = new Backlog({ isBehind: () => false, run: () => {} }, 0);
  const lasted = [];
  for (const sizeBytes of [FULL_TURN_SIZE_BYTES, FULL_TURN_SIZE_BYTES, FULL_TURN_SIZE_BYTES - 1]) {
    for (const part of [1, sizeBytes - 1]) backlog.heard(part, STANDSTILL_MS + 1);
    await nextTurn();
    lasted.push(backlog.lasts);
  }
  assert.deepEqual(lasted, [true, true, false]);
});

test("a client that sends faster than it is read is served all the same", async () => {
  assert.equal(await turnsWaited(Number.POSITIVE_INFINITY), BACKLOG_TURNS_MAX);
});

test("requests run in their order, but for those that were given up", async () => {
  const ran: number[] = [];
  const errands = [0, 1, 2].map(() => new Errand(() => false));
  const run = (step: object) => ran.push(errands.findIndex((errand) => errand.step === step));
  const backlog = new Backlog({ isBehind: () => false, run }, 0);
  backlog.heard(100, STANDSTILL_MS + 1);
  for (const { step } of errands) backlog.add(step);
  errands[1]!.cancel();
  await nextTurn();
  assert.deepEqual(ran, [0, 2]);
});
