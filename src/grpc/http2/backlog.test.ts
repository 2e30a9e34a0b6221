import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Errand } from "../turns.ts";
import { BACKLOG_TURNS_MAX, Backlog, STANDSTILL_MS } from "./backlog.ts";

/** A chunk that comes in a turn, and how things are at its end. */
interface Turn {
  readonly heard?: number;
  readonly buffered?: number;
  readonly isBehind?: boolean;
}

/** Turns until a request runs that came after a silence. The last turn that is given repeats. */
async function turnsWaited(...turns: Turn[]): Promise<number> {
  let now = turns[0]!;
  let hasRun = false;
  const backlog = new Backlog(
    { isBehind: () => now.isBehind ?? false, bufferedBytes: () => now.buffered ?? 0, run: (step) => step() },
    0,
  );
  // Before the silence, and no part of what comes after it.
  backlog.heard(1_000, 0);
  let count = 0;
  for (; !hasRun; count++) {
    now = turns[count] ?? now;
    if (now.heard !== undefined) backlog.heard(now.heard, STANDSTILL_MS + 1);
    if (count === 0) backlog.add(() => !(hasRun = true));
    await nextTurn();
  }
  assert.ok(!backlog.lasts);
  return count;
}

const IDLE = { isBehind: () => false, bufferedBytes: () => 0, run: () => {} };

test("nothing waits on a connection that was heard within the last second", () => {
  const backlog = new Backlog(IDLE, 0);
  for (let i = 1; i <= 5; i++) backlog.heard(100, i * STANDSTILL_MS);
  assert.ok(!backlog.lasts);
});

test("after a silence a request waits until all that came with it is read", async () => {
  assert.equal(await turnsWaited({ heard: 100 }), 1);
  assert.equal(await turnsWaited({ heard: 100, isBehind: true }, { isBehind: true }, {}), 3);
  assert.equal(await turnsWaited({ heard: 100, buffered: 50 }, { heard: 50, isBehind: true }, {}), 3);
});

test("and not for what comes later, of which a busy master always has some unread", async () => {
  assert.equal(await turnsWaited({ heard: 100, isBehind: true }, { heard: 100, isBehind: true }), 2);
});

test("nor for ever", async () => {
  assert.equal(await turnsWaited({ heard: 100, isBehind: true }, { isBehind: true }), BACKLOG_TURNS_MAX);
});

test("requests run in their order, but for those that were given up", async () => {
  const ran: number[] = [];
  const errands = [0, 1, 2].map(() => new Errand(() => false));
  const run = (step: object) => ran.push(errands.findIndex((errand) => errand.step === step));
  const backlog = new Backlog({ ...IDLE, run }, 0);
  backlog.heard(100, STANDSTILL_MS + 1);
  for (const { step } of errands) backlog.add(step);
  errands[1]!.cancel();
  await nextTurn();
  assert.deepEqual(ran, [0, 2]);
});
