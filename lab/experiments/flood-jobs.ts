/** The jobs that take one cluster through many short floods. */
import { Prng } from "../../src/base/prng.ts";
import { Bench } from "./bench.ts";
import { inRounds } from "./budget.ts";
import { datagramsCourse } from "./course-jobs.ts";
import { appliesTo, DATAGRAMS } from "./floods.ts";
import { castOf, courseMs, type Job, jobOf, type Run, stepsMs } from "./job.ts";
import { HOLDS, NEAR } from "./limits.ts";
import { type Step, shuffled } from "./measure.ts";
import type { ExperimentOptions } from "./options.ts";
import { type PartName, type Row, rowsOf, type Scenario } from "./results.ts";
import type { Cast } from "./stage.ts";
import type { System } from "./subject.ts";
import { sharedNowMs } from "./work-node.ts";

/** The share of the cells that is thought to lie near the limit: few of the datagrams do. */
const NEAR_SHARE = { datagrams: 0.2, others: 0.6 };
/** Up to this share of a link's rate nothing waits in its queue. */
const EASY_SHARE = 0.8;

/** Of the steps whose cell of KmMR lies near the limit and has fewer runs than that: the one with fewest, then the nearest. */
export function nextNearLimit(steps: readonly Step[], rows: readonly Row[], runs: number): Step | undefined {
  const open = steps.flatMap((step) => {
    const isIts = ({ flood, victim, allowedMbit, hasLane }: Row) =>
      flood === step.flood?.name &&
      victim === step.victim &&
      allowedMbit === step.mbit &&
      hasLane === (step.hasLane ?? false);
    const cell = rows.find(isIts)?.cells.kmmr;
    if (cell === undefined || cell.runs >= runs || cell.growth < NEAR.from || cell.growth > NEAR.to)
      return [];
    return { step, runs: cell.runs, off: Math.abs(Math.log(cell.growth / HOLDS)) };
  });
  return open.sort((a, b) => a.runs - b.runs || a.off - b.off)[0]?.step;
}

/** One cluster through these steps of each scenario, in rounds; then those near the limit again, while there is time. */
function inScenarios(
  options: ExperimentOptions,
  part: PartName,
  cast: Cast,
  rounds: number,
  stepsOf: (scenario: Scenario) => Step[],
): Job[] {
  const scenarios = options.scenarios.filter((scenario) => stepsOf(scenario).length > 0);
  if (scenarios.length === 0) return [];
  // Java takes too long to warm up for a second cluster in the part "victim".
  const hasCourse = cast.system === "bft-smart" && scenarios.includes(2);
  const run = async ({ site, untilMs, own, onPoint, check }: Run) => {
    const bench = new Bench(site, cast);
    const prng = new Prng(options.seed);
    try {
      for (const [index, scenario] of scenarios.entries()) {
        const [steps, left] = [stepsOf(scenario), scenarios.slice(index)];
        const measure = (step: Step) => {
          check();
          return bench.measure(scenario, step, onPoint);
        };
        await bench.ready(scenario);
        const spareMs = untilMs - sharedNowMs() - stepsMs(left.flatMap(stepsOf), options);
        const ownUntilMs = sharedNowMs() + stepsMs(steps, options) + spareMs / left.length;
        await inRounds(rounds, ownUntilMs, sharedNowMs, async () => {
          for (const step of shuffled(steps, prng)) await measure(step);
        });
        // Counted, for a flood that does not start adds no run to its cell.
        for (let i = 0; cast.system === "kmmr" && i < steps.length * options.repeat; i++) {
          const rows = rowsOf({ parts: { [part]: own } }, part).filter(
            (row) => row.masters === cast.masters && row.scenario === scenario,
          );
          const step = nextNearLimit(steps, rows, options.repeat);
          if (step === undefined || sharedNowMs() + stepsMs([step], options) > ownUntilMs) break;
          await measure(step);
        }
      }
      if (hasCourse) own.courses.push(await bench.follow(2, datagramsCourse(options)));
    } finally {
      await bench.stop();
    }
  };
  const roundMs = stepsMs(scenarios.flatMap(stepsOf), options);
  const nearShare = cast.system !== "kmmr" ? 0 : part === "floods" ? NEAR_SHARE.others : NEAR_SHARE.datagrams;
  const cost = {
    onceMs: roundMs + (hasCourse ? courseMs(options.courseSeconds) : 0),
    moreMs: (rounds - 1) * roundMs,
    nearMs: Math.max(0, options.repeat - rounds) * nearShare * roundMs,
  };
  return [jobOf(options, part, cast, cost, run)];
}

/** Datagrams at every rate. The bandwidth that they leave is tried where the paper did: with most masters, in scenario 2. */
function sweptSteps(options: ExperimentOptions, cast: Cast, scenario: Scenario): Step[] {
  const { victims, ratesMbit, windowMs, masters, linkMbit } = options;
  return victims.flatMap((victim) => {
    const triesBandwidth = scenario === 2 && victim === victims[0] && cast.masters === Math.max(...masters);
    return [0, ...ratesMbit].map((mbit) => {
      // Where no request has to pass a full link, half the time has many of them.
      const isEasy = mbit <= EASY_SHARE * linkMbit || (scenario === 1 && victim === "follower");
      const flood = mbit === 0 ? undefined : DATAGRAMS;
      return { victim, flood, mbit, windowMs: isEasy ? windowMs / 2 : windowMs, triesBandwidth };
    });
  });
}

/** All other floods, and datagrams where masters have a lane. */
function floodSteps(
  { floods, victims, windowMs, ratesMbit }: ExperimentOptions,
  system: System,
  scenario: Scenario,
): Step[] {
  const mbit = Math.max(...ratesMbit);
  return floods
    .filter((flood) => appliesTo(flood, system, scenario))
    .flatMap((flood) =>
      victims.map((victim) => ({ victim, flood, mbit, windowMs, hasLane: flood === DATAGRAMS })),
    );
}

/** Datagrams at every rate. */
export function sweep(options: ExperimentOptions, part: PartName, cast: Cast, rounds: number): Job[] {
  return inScenarios(options, part, cast, rounds, (scenario) => sweptSteps(options, cast, scenario));
}

/** A master that was taken over and started anew is cold: so those floods have a cluster of their own. */
export function floods(options: ExperimentOptions, system: System): Job[] {
  return [true, false].flatMap((isTakenOver) =>
    inScenarios(options, "floods", castOf(system, options.masters[0]!), options.repeatOthers, (scenario) =>
      floodSteps(options, system, scenario).filter(({ flood }) => (flood?.by === "master") === isTakenOver),
    ),
  );
}

/** All of BFT-SMaRt on one cluster. For want of time only its leader gets the other floods. */
export function bftSmart(options: ExperimentOptions): Job[] {
  const cast = castOf("bft-smart", options.masters[0]!);
  return inScenarios(options, "bft-smart", cast, options.repeatOthers, (scenario) => [
    ...sweptSteps(options, cast, scenario),
    ...floodSteps(options, cast.system, scenario).filter(
      ({ victim, hasLane }) => victim === "leader" || hasLane,
    ),
  ]);
}
