import assert from "node:assert/strict";
import { test } from "node:test";
import { allowanceMs, inRounds } from "./budget.ts";
import { jobsOf } from "./jobs.ts";
import { parseOptions } from "./options.ts";
import { PART_NAMES } from "./results.ts";

test("repetitions share what is left when all was done once", () => {
  const costs = [
    { onceMs: 10, moreMs: 30 },
    { onceMs: 20, moreMs: 10 },
  ];
  assert.deepEqual(
    [5, 50].map((leftMs) => allowanceMs(costs, leftMs)),
    [10, 25],
  );
});

test("the first round is done however late it is, and no other that would end too late", async () => {
  const roundsUntil = async (untilMs: number) => {
    let rounds = 0;
    await inRounds(
      5,
      untilMs,
      () => rounds * 10,
      async () => void rounds++,
    );
    return rounds;
  };
  assert.deepEqual(await Promise.all([-1, 39, 40, 1_000].map(roundsUntil)), [1, 3, 4, 5]);
});

test("the usual run and the short one have every part, and time to do all once", () => {
  for (const argv of [[], ["--short"]]) {
    const options = parseOptions(argv);
    const jobs = jobsOf(options);
    assert.deepEqual([...new Set(jobs.map(({ part }) => part))], PART_NAMES);
    const onceMs = jobs.reduce((sum, job) => sum + job.onceMs, 0);
    assert.ok(onceMs < options.budgetMs, `${onceMs} ms`);
  }
});

test("with earlier results nothing is measured but the parts that are named", () => {
  assert.deepEqual(parseOptions(["--from", "x"]).parts, []);
  assert.deepEqual(parseOptions(["--from", "x", "--parts", "long,sweep"]).parts, ["sweep", "long"]);
});
