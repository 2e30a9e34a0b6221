import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { BACKEND_STATUS, StatusError } from "../errors.ts";
import { Undoings } from "./undoings.ts";

const MIB = 2 ** 20;

/** So many undoings of a MiB at a master that gets nothing done. */
async function failing(context: TestContext, count: number) {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const seen = { countedBytes: 0, tries: 0, isDown: true, nowMs: 0 };
  context.mock.method(performance, "now", () => seen.nowMs);
  const undoings = new Undoings();
  const memory = { addRequest: (sizeBytes: number) => void (seen.countedBytes += sizeBytes) };
  const work = async (): Promise<void> => {
    seen.tries++;
    if (seen.isDown) throw new StatusError(BACKEND_STATUS.tooManyRequests);
  };
  for (let i = 0; i < count; i++) undoings.add(work, MIB, memory).catch(() => {});
  await settled();
  const pass = (durationMs: number): Promise<void> => {
    seen.nowMs += durationMs;
    context.mock.timers.tick(durationMs);
    return settled();
  };
  return { undoings, seen, pass };
}

test("while nothing gets done one of them is tried each second, and afterwards all", async (context) => {
  const { undoings, seen, pass } = await failing(context, 100);
  assert.deepEqual([seen.tries, seen.countedBytes, undoings.areMany], [2, 100 * MIB, true]);
  for (let i = 0; i < 5; i++) await pass(1_000);
  assert.equal(seen.tries, 7);
  seen.isDown = false;
  await pass(1_000);
  assert.deepEqual([seen.tries, seen.countedBytes, undoings.areMany], [107, 0, false]);
});

test("after an hour they are given up", async (context) => {
  const { seen, pass } = await failing(context, 100);
  await pass(3_600_000);
  assert.deepEqual([seen.tries, seen.countedBytes], [2, 0]);
});

test("only a few looks are done at once, and then one for each second, also where none waits for another", async (context) => {
  let [nowMs, done] = [0, 0];
  context.mock.method(performance, "now", () => nowMs);
  const undoings = new Undoings();
  const doneAfter = async (durationMs: number): Promise<number> => {
    [nowMs, done] = [nowMs + durationMs, 0];
    for (let i = 0; i < 100; i++) await undoings.look(async () => void done++);
    return done;
  };
  assert.deepEqual([await doneAfter(0), await doneAfter(3_000), await doneAfter(3_600_000)], [32, 3, 32]);
});

test("a look earns no other by taking long, and costs none where nothing gets done", async (context) => {
  let [nowMs, done] = [0, 0];
  context.mock.method(performance, "now", () => nowMs);
  const undoings = new Undoings();
  const refused = () => Promise.reject(new StatusError(BACKEND_STATUS.tooManyRequests));
  for (let i = 0; i < 20; i++) await assert.rejects(undoings.look(refused));
  for (let i = 0; i < 100; i++) {
    await undoings.look(async () => {
      nowMs += 2_000;
      done++;
    });
  }
  assert.equal(done, 32);
});
