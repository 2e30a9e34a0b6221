import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Bench, type BenchSite } from "./bench.ts";
import { jobsOf } from "./jobs.ts";
import type { Step } from "./measure.ts";
import { parseOptions } from "./options.ts";
import type { Point, Scenario } from "./results.ts";
import { Stage } from "./stage.ts";
import { point, resultsOf } from "./test-results.ts";
import { sharedNowMs } from "./work-node.ts";

/** The points of the jobs of one part, where no cluster is started and each flood ends as said. */
async function pointsOfJobs(
  t: TestContext,
  argv: string,
  outcome: (step: Step) => Partial<Point> & { readonly meanMs: number },
): Promise<Point[]> {
  const own = resultsOf({ sweep: { points: [] } }).parts.sweep!;
  t.mock.method(Bench.prototype, "ready", async () => undefined);
  for (const { system, run } of jobsOf(parseOptions(argv.split(" ")))) {
    const measure = async (scenario: Scenario, step: Step, onPoint: (point: Point) => void) => {
      const { meanMs, ...more } = outcome(step);
      const { victim, flood, windowMs, hasLane = false } = step;
      onPoint(
        point(system, scenario, step.mbit, meanMs, {
          victim,
          flood: flood?.name ?? null,
          windowMs,
          hasLane,
          ...more,
        }),
      );
    };
    t.mock.method(Bench.prototype, "measure", measure);
    const onPoint = (each: Point) => own.points.push(each);
    await run({ site: {} as BenchSite, untilMs: sharedNowMs() + 600_000, own, onPoint, check: () => {} });
  }
  return own.points;
}

test("a cell near the limit gets five runs in each scenario, and the others one", async (t) => {
  const points = await pointsOfJobs(
    t,
    "--parts floods --only kmmr --floods syn,resets --victims leader",
    ({ flood }) => ({
      meanMs: flood?.name === "resets" ? 8 : 4,
    }),
  );
  const runs = (flood: string) => points.filter((each) => each.flood === flood).length;
  assert.deepEqual([runs("syn"), runs("resets")], [2, 10]);
});

test("where etcd loses its leader only in the long flood, it gets the next rate, and KmMR that one", async (t) => {
  const points = await pointsOfJobs(t, "--parts long --scenarios 1", ({ mbit, windowMs }) => ({
    meanMs: mbit,
    hasNewLeader: mbit > 100 || (mbit === 100 && windowMs === 30_000),
  }));
  assert.deepEqual(
    points
      .filter(({ windowMs }) => windowMs === 30_000)
      .map(({ system, allowedMbit }) => `${system} ${allowedMbit}`),
    ["etcd 100", "etcd 70", "kmmr 70"],
  );
});

test("a thorough run has five rounds, long floods at the paper's sizes, and fits its time", async (t) => {
  const points = await pointsOfJobs(
    t,
    "--thorough --parts long,sizes --only kmmr --scenarios 2 --rates 100",
    () => ({
      meanMs: 4,
    }),
  );
  const lasting = (ms: number) => points.filter(({ flood, windowMs }) => flood !== null && windowMs === ms);
  assert.deepEqual([lasting(2_000).length, lasting(15_000).length], [2 * 2 * 5, 1 + 2 * 2]);
  const options = parseOptions(["--thorough"]);
  const plannedMs = jobsOf(options).reduce((sum, { onceMs, moreMs }) => sum + onceMs + moreMs, 0);
  assert.ok(plannedMs < options.budgetMs, `${plannedMs / 60_000} minutes`);
});

test("a cluster that had to be started twice is told of", async (t) => {
  const start = t.mock.method(Stage, "start", async () => ({ enter: () => {} }) as unknown as Stage);
  start.mock.mockImplementationOnce(() => Promise.reject(new Error("no rest")));
  const problems: string[] = [];
  const site = { note: (problem: string) => problems.push(problem) } as unknown as BenchSite;
  await new Bench(site, { system: "kmmr", masters: 4, without: null }).ready(1);
  assert.deepEqual(problems, ["once more, with a new cluster: no rest"]);
});
