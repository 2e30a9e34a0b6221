/** The jobs that follow a flood second by second. */
import { Bench } from "./bench.ts";
import { type CoursePlan, followCourse, measureCalm } from "./course.ts";
import { HELD_COPIES } from "./defences.ts";
import { appliesTo, DATAGRAMS } from "./floods.ts";
import { castOf, courseMs, FULL_LINKS, type Job, jobOf, startMs } from "./job.ts";
import type { ExperimentOptions } from "./options.ts";
import type { Cast } from "./stage.ts";
import type { System } from "./subject.ts";

/** Datagrams that fill a follower's link, with what is left of that. */
export function datagramsCourse({ courseSeconds, linkMbit }: ExperimentOptions): CoursePlan {
  return { flood: DATAGRAMS, mbit: FULL_LINKS * linkMbit, seconds: courseSeconds, triesBandwidth: true };
}

/** Calm with hosts side by side, calm with hosts apart, and then a flood. */
export function steps(options: ExperimentOptions, cast: Cast): Job {
  const { windowMs, repeat, courseSeconds } = options;
  const hasCourse = cast.without !== HELD_COPIES.name;
  const isOnlyApart = options.isShort || options.delayMs > 0;
  const nearMs = isOnlyApart ? 0 : startMs(cast, options) + repeat * windowMs;
  const cost = {
    onceMs: nearMs + repeat * windowMs + (hasCourse ? courseMs(courseSeconds) : 0),
    moreMs: 0,
  };
  return jobOf(options, "steps", cast, cost, async ({ site, own }) => {
    const { wires } = site;
    const delaysMs = wires === undefined ? [0] : isOnlyApart ? [wires.delayMs] : [0, wires.delayMs];
    for (const delayMs of delaysMs) {
      // Where trips are counted, a request is not to wait for another one's instance.
      const workNodes = site.workNodes.slice(0, 1);
      const stage = await new Bench({ ...site, workNodes, isDelayed: delayMs > 0 }, cast).ready(1);
      try {
        for (let i = 0; i < repeat; i++) own.calms.push(await measureCalm(stage, windowMs, delayMs));
        if (!hasCourse || delayMs !== delaysMs.at(-1)) continue;
        // Another one may lead by now, and the victim is to be a follower.
        await stage.mustSettle();
        own.courses.push(await followCourse(stage, { ...datagramsCourse(options), triesBandwidth: false }));
      } finally {
        await stage.stop();
      }
    }
  });
}

/** What the victim uses and has left under each flood: in scenario 2 as in the paper, where the flood has one. */
export function victim(options: ExperimentOptions, system: System): Job {
  const cast = castOf(system, options.masters[0]!);
  const { floods, ratesMbit, shortCourseSeconds: seconds } = options;
  const others = floods
    .filter((flood) => flood !== DATAGRAMS && appliesTo(flood, system, 1))
    .map((flood) => ({ flood, mbit: Math.max(...ratesMbit), seconds, triesBandwidth: true }));
  const scenarioOf = ({ flood }: CoursePlan) => (appliesTo(flood, system, 2) ? 2 : 1);
  const plans = [datagramsCourse(options), ...others].sort((a, b) => scenarioOf(a) - scenarioOf(b));
  const cost = { onceMs: plans.reduce((sum, plan) => sum + courseMs(plan.seconds), 0), moreMs: 0 };
  return jobOf(options, "victim", cast, cost, async ({ site, own, check }) => {
    const bench = new Bench(site, cast);
    try {
      for (const plan of plans) {
        check();
        own.courses.push(await bench.follow(scenarioOf(plan), plan));
      }
    } finally {
      await bench.stop();
    }
  });
}
