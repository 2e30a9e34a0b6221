import assert from "node:assert/strict";
import { test } from "node:test";
import { allowanceMs } from "./budget.ts";
import { nextNearLimit } from "./flood-jobs.ts";
import { DATAGRAMS } from "./floods.ts";
import { jobsOf } from "./jobs.ts";
import { slowestKeptMbit } from "./long-job.ts";
import { parseOptions } from "./options.ts";
import { type Point, rowsOf, type UsualRun } from "./results.ts";
import { problemsOf } from "./run.ts";
import { point, resultsOf } from "./test-results.ts";
import { verdictOf } from "./verdict.ts";

const fails = (each: Point) => problemsOf(each).some((problem) => problem.fails);

test("a run fails by a flood that did not start and by a broken bound, not by a missed figure", () => {
  assert.ok(fails(point("etcd", 1, 100, 2, { isAttacked: false })));
  assert.ok(fails(point("kmmr", 1, 100, 300, { windowMs: 5_000 })));
  assert.ok(fails(point("kmmr", 1, 100, 11_000)));
  assert.ok(fails(point("kmmr", 2, 100, 5, { victimMemoryBytes: 2 ** 32 })));
  assert.ok(fails(point("kmmr", 2, 100, 5, { settledMs: null })));
  assert.ok(!fails(point("kmmr", 1, 100, 300)));
  assert.ok(!fails(point("kmmr", 2, 100, 15_000)));
  assert.ok(!fails(point("kmmr", 1, 100, 11_000, { without: "slow-leader" })));
  assert.ok(!fails(point("etcd", 1, 100, 11_000, { settledMs: null })));
});

test("of the cells near the limit the one with fewest runs is next, then the nearest", () => {
  const steps = [10, 20, 30, 40].map(
    (mbit) => ({ victim: "leader", flood: DATAGRAMS, mbit, windowMs: 2_000 }) as const,
  );
  const points = [5, 11, 8.2, 40].map((meanMs, at) => point("kmmr", 1, steps[at]!.mbit, meanMs));
  const next = () => nextNearLimit(steps, rowsOf(resultsOf({ sweep: { points } }), "sweep"), 2)?.mbit;
  assert.equal(next(), 30);
  points.push(points[2]!);
  assert.equal(next(), 20);
  points.push(points[1]!);
  assert.equal(next(), undefined);
});

test("the long flood has the rate at which etcd was slowest and never lost its leader", () => {
  const points = [
    point("etcd", 1, 100, 300),
    point("etcd", 1, 200, 500),
    point("etcd", 1, 400, 900, { hasNewLeader: true }),
  ];
  assert.equal(slowestKeptMbit(points), 200);
  assert.equal(slowestKeptMbit([...points, point("etcd", 1, 200, 9, { hasNewLeader: true })]), 100);
});

test("cells near the limit have only the time that planned repetitions leave", () => {
  const costs = [
    { onceMs: 10, moreMs: 0, nearMs: 5 },
    { onceMs: 10, moreMs: 30 },
  ];
  assert.deepEqual(
    [40, 70].map((leftMs) => allowanceMs(costs, leftMs)),
    [10, 30],
  );
});

test("what a whole run plans fits its time", () => {
  const options = parseOptions([]);
  const plannedMs = jobsOf(options).reduce((sum, { onceMs, moreMs }) => sum + onceMs + moreMs, 0);
  assert.ok(plannedMs < 0.95 * options.budgetMs, `${plannedMs / 60_000} minutes`);
});

test("the hour is judged by a run without options, and missed by one that left cells out", () => {
  const outcome = (usualRun?: UsualRun) => verdictOf({ ...resultsOf({}), usualRun }).at(-1)!.outcome;
  const whole = { commit: "abc", durationS: 3_600, isWhole: true };
  assert.deepEqual(
    [undefined, whole, { ...whole, durationS: 3_601 }, { ...whole, isWhole: false }].map(outcome),
    ["not measured", "reached", "missed", "missed"],
  );
  const commands = [[], ["--out", "x"], ["--short"], ["--rates", "10"], ["--from", "x"]];
  assert.deepEqual(
    commands.map((argv) => parseOptions(argv).isUsual),
    [true, true, false, false, false],
  );
});
