import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import { Errand, Lane, Turns, UrgentLane } from "./turns.ts";

/** Keeps the thread busy. */
function work(forMs: number): void {
  const until = performance.now() + forMs;
  while (performance.now() < until);
}

/** Does its parts one by one and notes each. */
function parts(name: string, count: number, costMs: number, log: string[]): () => boolean {
  let done = 0;
  return () => {
    work(costMs);
    log.push(name);
    return ++done < count;
  };
}

async function finished(log: readonly string[], length: number): Promise<void> {
  while (log.length < length) await new Promise((resolve) => setImmediate(resolve));
}

test("who wants much waits for itself: other lanes and the rest of the process have their turns between", async () => {
  const turns = new Turns();
  const log: string[] = [];
  const greedy = new Lane();
  for (let i = 0; i < 5; i++) turns.run(greedy, parts("much", 10, 3, log));
  turns.run(new Lane(), parts("little", 1, 0, log));
  const other = (): void => {
    log.push("other");
    if (log.length < 100) setImmediate(other);
  };
  setImmediate(other);
  await finished(log, 100);
  const before = log.slice(0, log.indexOf("little"));
  assert.ok(before.filter((name) => name === "much").length < 10);
  // Three parts fill a turn; then it is over.
  for (let i = 0; i + 5 < 60; i++) assert.ok(log.slice(i, i + 5).includes("other") || i < 5, log.join(" "));
});

test("short work is done at once, in order, and long work goes on by itself", async () => {
  const turns = new Turns();
  const lane = new Lane();
  const log: string[] = [];
  turns.run(lane, parts("a", 1, 0, log));
  turns.run(lane, parts("b", 2, 0, log));
  turns.run(lane, parts("c", 1, 0, log));
  assert.deepEqual(log, ["a", "b"]);
  await finished(log, 4);
  assert.deepEqual(log, ["a", "b", "b", "c"]);
});

test("short work does not wait behind the long work of many", async () => {
  const turns = new Turns();
  const log: string[] = [];
  for (let i = 0; i < 100; i++) turns.add(new Lane(), parts("long", 3, 2, log));
  await new Promise((resolve) => setImmediate(resolve));
  while (log.length < 200) await new Promise((resolve) => setImmediate(resolve));
  const before = log.length;
  turns.add(new Lane(), parts("short", 1, 0, log));
  await finished(log, 301);
  assert.equal(log.indexOf("short"), before);
});

test("a client with many connections waits for itself, too", async () => {
  const turns = new Turns();
  const log: string[] = [];
  const greedy = {};
  for (let i = 0; i < 100; i++) turns.add(new Lane(greedy), parts("many", 1, 4, log));
  turns.add(new Lane(), parts("one", 1, 0, log));
  for (let i = 0; i < 100; i++) turns.add(new Lane(greedy), parts("many", 3, 4, log));
  turns.add(new Lane(), parts("one", 3, 1, log));
  await finished(log, 404);
  assert.ok(log.lastIndexOf("one") < 20, log.slice(0, 200).join(" "));
});

test("short work passes steps that are known to be long, also those of its own client", async () => {
  const turns = new Turns();
  const log: string[] = [];
  const client = {};
  for (let i = 0; i < 10; i++) turns.addLong(new Lane(client), parts("long", 1, 5, log));
  await finished(log, 2);
  const before = log.length;
  turns.run(new Lane(client), parts("short", 1, 0, log));
  await finished(log, 11);
  assert.equal(log.indexOf("short"), before);
});

test("what comes first holds up all other work of its client, and none of others", async () => {
  const turns = new Turns();
  const log: string[] = [];
  const client = {};
  turns.add(new Lane(client), parts("waited", 1, 0, log));
  for (let i = 0; i < 5; i++) turns.addFirst(client, parts("first", 1, 3, log));
  turns.run(new Lane(client), parts("new", 1, 0, log));
  turns.add(new Lane(), parts("other", 1, 0, log));
  await finished(log, 8);
  assert.deepEqual(log.slice(-2).toSorted(), ["new", "waited"]);
  assert.ok(log.indexOf("other") < log.lastIndexOf("first"));
});

test("a turn ends by the clock, however short the steps of its lanes are", (context) => {
  const turnsDue: (() => void)[] = [];
  context.mock.method(globalThis, "setImmediate", (turn: () => void) => turnsDue.push(turn));
  // A step takes no time, and the way to the next one a millisecond.
  let [nowMs, done] = [0, 0];
  context.mock.method(performance, "now", () => nowMs);
  const turns = new Turns();
  const client = {};
  for (let i = 0; i < 100; i++) {
    const lane = new Lane(client);
    turns.add(lane, () => ++done < 0);
    Object.defineProperty(lane, "queued", { set: () => nowMs++ });
  }
  turnsDue.shift()!();
  assert.equal(done, 4);
});

test("work for each of many goes in turns, and is not begun again meanwhile", async () => {
  const [turns, lane] = [new Turns(), new Lane()];
  const log: string[] = [];
  const slowly = (item: string) => void parts(item, 1, 3, log)();
  turns.forEach(lane, () => [..."abcde"], slowly);
  turns.forEach(lane, () => assert.fail("they are listed again"), slowly);
  assert.equal(log.length, 1);
  await finished(log, 5);
  assert.deepEqual(log.toSorted(), [..."abcde"]);
});

test("steps that are called off leave their lane at its next turn", async () => {
  const [turns, lane] = [new Turns(), new Lane()];
  const log: string[] = [];
  for (let i = 0; i < 9; i++) turns.add(lane, parts("slow", 1, 5, log));
  const errand = new Errand(() => assert.fail("it was called off"));
  turns.add(lane, errand.step);
  errand.cancel();
  await finished(log, 1);
  assert.ok(lane.steps.length > 0 && !lane.steps.includes(errand.step));
});

test("what a step throws is told once, at once or in a later turn, and its lane goes on", async () => {
  const faults: unknown[] = [];
  const [turns, lane] = [new Turns((error) => faults.push(error)), new Lane()];
  const log: string[] = [];
  turns.run(lane, () => assert.fail("now"));
  turns.add(lane, () => assert.fail("later"));
  turns.add(lane, parts("next", 2, 1, log));
  await finished(log, 2);
  assert.deepEqual(
    faults.map((error) => (error as Error).message),
    ["now", "later"],
  );
});

test("an item that throws costs no other one its turn", async () => {
  const log: string[] = [];
  new Turns(() => log.push("fault")).forEach(
    new Lane(),
    () => ["last", "bad", "first"],
    (item) => (item === "bad" ? assert.fail() : log.push(item)),
  );
  await finished(log, 3);
  assert.deepEqual(log, ["first", "fault", "last"]);
});

test("urgent lanes get half of their client's parts, however many they are, and none of another's", async () => {
  const turns = new Turns();
  const log: string[] = [];
  const client = {};
  for (let i = 0; i < 4; i++) turns.addLong(new UrgentLane(client), parts("!", 1, 1, log));
  turns.addLong(new Lane(client), parts("a", 3, 2, log));
  turns.addLong(new Lane(), parts("b", 6, 2, log));
  await finished(log, 13);
  assert.equal(log.join(""), "!bab!bab!bab!");
});

test("what is begun within a step waits once that step has taken the turn's time", async () => {
  const turns = new Turns();
  const log: string[] = [];
  turns.run(new Lane(), () => {
    for (let i = 0; i < 40; i++) turns.run(new Lane(), parts("within", 1, 1, log));
    return false;
  });
  assert.ok(log.length <= 4, `${log.length} at once`);
  await finished(log, 40);
});

/** An event loop that goes round when it is told to, and a clock that only work moves on. */
function loopOf(context: TestContext) {
  const due: (() => void)[] = [];
  const loop = {
    nowMs: 0,
    /** `afterwardsMs`: what follows the turn at once, as behind an `await`. */
    goRound(afterwardsMs = 0): void {
      const [turn, ...rest] = due.splice(0);
      turn!();
      loop.nowMs += afterwardsMs;
      for (const next of rest) next();
    },
  };
  context.mock.method(globalThis, "setImmediate", (next: () => void) => due.push(next));
  context.mock.method(performance, "now", () => loop.nowMs);
  return loop;
}

test("long work has short turns while all else has little to do, and two thirds of the time when that has more", (context) => {
  const loop = loopOf(context);
  new Turns().addLong(new Lane(), () => (loop.nowMs += 0.25) > 0);
  const turnMsAfter = (betweenMs: number): number => {
    const fromMs = (loop.nowMs += betweenMs);
    loop.goRound();
    return loop.nowMs - fromMs;
  };
  assert.deepEqual([50, 0, 0.25, 0.5, 50, 0].map(turnMsAfter), [0.25, 0.25, 0.5, 1, 4, 0.25]);
});

test("what follows from a turn does not make the next one longer", (context) => {
  const loop = loopOf(context);
  let steps = 0;
  new Turns().addLong(new Lane(), () => (loop.nowMs += 0.25) > 0 && ++steps > 0);
  for (let i = 0; i < 10; i++) loop.goRound(2);
  assert.equal(steps, 10);
});

test("in short turns a lane of short steps gets as much time as one of long steps", (context) => {
  const loop = loopOf(context);
  const turns = new Turns();
  const workedMs = [0, 0];
  for (const [at, stepMs] of [1, 1 / 64].entries()) {
    turns.addLong(new Lane(), () => {
      loop.nowMs += stepMs;
      workedMs[at]! += stepMs;
      return true;
    });
  }
  while (workedMs[0]! < 11) loop.goRound();
  assert.deepEqual(workedMs, [11, 10]);
});
