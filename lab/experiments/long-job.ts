/** Long floods: a short one shows a change of leader, and not what lasts. */
import { Bench } from "./bench.ts";
import { DATAGRAMS } from "./floods.ts";
import { castOf, FULL_LINKS, type Job, jobOf, stepsMs } from "./job.ts";
import type { Step } from "./measure.ts";
import type { ExperimentOptions } from "./options.ts";
import type { Point, Role } from "./results.ts";
import type { Cast } from "./stage.ts";
import type { System } from "./subject.ts";

/** etcd's leader is tried with so many times what its link carries, each for this share of a long flood. */
const TRIED_LINKS = [1.4, FULL_LINKS, 4, 8];
const TRY_SHARE = 0.2;
/** In scenario 2 all stand still, however long one waits. */
const SECOND_SCENARIO_SHARE = 0.5;
/** TCP waits the longer before it tries again, the longer it has had no answer. */
const BACK_SHARE = 0.4;

/** The rate at which etcd was slowest of those under which it never lost its leader. */
export function slowestKeptMbit(points: readonly Point[]): number | undefined {
  const own = points.filter(
    ({ system, scenario, isAttacked }) => system === "etcd" && scenario === 1 && isAttacked,
  );
  const lostMbit = own.filter((point) => point.hasNewLeader).map((point) => point.allowedMbit);
  return own
    .filter((point) => !lostMbit.includes(point.allowedMbit))
    .sort((a, b) => b.times.meanMs - a.times.meanMs)[0]?.allowedMbit;
}

function secondStep({ ratesMbit, longMs }: ExperimentOptions, victim: Role): Step {
  return { victim, flood: DATAGRAMS, mbit: Math.max(...ratesMbit), windowMs: SECOND_SCENARIO_SHARE * longMs };
}

/** Scenario 2 at the paper's own sizes, where a run has the time. */
export function longAtSize(options: ExperimentOptions, cast: Cast): Job[] {
  if (!options.isThorough || !options.scenarios.includes(2)) return [];
  const steps = options.victims.map((victim) => secondStep(options, victim));
  const cost = { onceMs: (1 + BACK_SHARE) * stepsMs(steps, options), moreMs: 0 };
  const job = jobOf(options, "long", cast, cost, async ({ site, onPoint }) => {
    const bench = new Bench(site, cast);
    try {
      for (const step of steps) await bench.measure(2, step, onPoint);
    } finally {
      await bench.stop();
    }
  });
  return [job];
}

/** etcd's job comes first: it finds the rate of scenario 1, and KmMR gets the same. */
export function long(options: ExperimentOptions, system: System): Job {
  const { scenarios, longMs, linkMbit } = options;
  const cast = castOf(system, options.masters[0]!);
  const atLeader = (mbit: number, windowMs = longMs): Step => ({
    victim: "leader",
    flood: DATAGRAMS,
    mbit,
    windowMs,
  });
  const tries =
    system === "etcd"
      ? TRIED_LINKS.map((links) => atLeader(Math.round(links * linkMbit), TRY_SHARE * longMs))
      : [];
  const usualMbit = FULL_LINKS * linkMbit;
  const second = secondStep(options, "follower");
  const planned = scenarios.flatMap((scenario) =>
    scenario === 1 ? [...tries, atLeader(usualMbit)] : [second],
  );
  const cost = { onceMs: (1 + BACK_SHARE) * stepsMs(planned, options), moreMs: 0 };
  return jobOf(options, "long", cast, cost, async ({ site, own, onPoint, check }) => {
    const bench = new Bench(site, cast);
    try {
      if (scenarios.includes(1)) {
        for (const step of tries) await bench.measure(1, step, onPoint);
        const ofEtcd = own.points.findLast(({ scenario, windowMs }) => scenario === 1 && windowMs === longMs);
        const mbit = ofEtcd?.allowedMbit ?? slowestKeptMbit(own.points) ?? usualMbit;
        await bench.measure(1, atLeader(mbit), onPoint);
        // A leader that stood the try may still be lost in the long flood.
        const nextMbit = slowestKeptMbit(own.points) ?? mbit;
        if (system === "etcd" && own.points.at(-1)!.hasNewLeader && nextMbit !== mbit)
          await bench.measure(1, atLeader(nextMbit), onPoint);
      }
      check();
      if (scenarios.includes(2)) await bench.measure(2, second, onPoint);
    } finally {
      await bench.stop();
    }
  });
}
