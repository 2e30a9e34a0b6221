/** What each part of a run consists of: jobs, of which one may fail without the others. */
import { Prng } from "../../src/base/prng.ts";
import { type Cost, inRounds } from "./budget.ts";
import { followCourse, measureCalm } from "./course.ts";
import { TWO_STEPS } from "./defences.ts";
import { appliesTo, DATAGRAMS, FLOODS } from "./floods.ts";
import { Bench, type Step, shuffled } from "./measure.ts";
import type { ExperimentOptions } from "./options.ts";
import {
  membersOf,
  type PartName,
  type PartResults,
  type Point,
  type Results,
  rowsOf,
  type Scenario,
  TITLES,
} from "./results.ts";
import { type Cast, type Site, Stage } from "./stage.ts";
import type { System } from "./subject.ts";
import { sharedNowMs } from "./work-node.ts";

/** What a job works with. */
export interface Run {
  readonly site: Site;
  /** On the clock that all processes share: no repetition is to end later. */
  readonly untilMs: number;
  /** Those of all parts so far, and of its own. */
  readonly results: Pick<Results, "parts">;
  readonly own: PartResults;
  readonly onPoint: (point: Point) => void;
  /** Throws where the job has taken so long that those after it would suffer. */
  readonly check: () => void;
}

export interface Job extends Cost {
  readonly part: PartName;
  readonly system: System;
  readonly title: string;
  readonly run: (run: Run) => Promise<void>;
}

/** As seen on two cores: what a cluster takes to start before it warms up, and what a point takes beside its window. */
const START_MS: Readonly<Record<System, number>> = { kmmr: 6_000, etcd: 3_000, "bft-smart": 15_000 };
const AROUND_POINT_MS: Readonly<Record<System, number>> = { kmmr: 1_600, etcd: 1_600, "bft-smart": 2_000 };
/** The part of a job's time that is for scenario 1, after whose floods clusters come back sooner. */
const FIRST_SCENARIO_SHARE = 0.5;
/** A course's flood is so many times what the link carries. */
const COURSE_LINKS = 2;

const castOf = (system: System, masters: number, without: string | null = null): Cast => ({
  system,
  masters,
  without,
});

function titleOf({ system, masters, without }: Cast): string {
  return `${membersOf(system, masters)} of ${TITLES[system]}${without === null ? "" : ` without ${without}`}`;
}

function startMs(system: System, { warmUpMaxMs }: ExperimentOptions): number {
  return START_MS[system] + (system === "etcd" ? 0 : warmUpMaxMs);
}

/** One cluster through these steps of each scenario, in rounds. */
function inScenarios(
  options: ExperimentOptions,
  part: PartName,
  cast: Cast,
  rounds: number,
  stepsOf: (scenario: Scenario) => Step[],
): Job[] {
  const { system } = cast;
  const scenarios = options.scenarios.filter((scenario) => stepsOf(scenario).length > 0);
  if (scenarios.length === 0) return [];
  const roundMs = scenarios
    .flatMap(stepsOf)
    .reduce(
      (sum, { windowMs, flood }) => sum + windowMs + (flood === undefined ? 0 : AROUND_POINT_MS[system]),
      0,
    );
  const run = async ({ site, untilMs, onPoint, check }: Run) => {
    const bench = new Bench(site, cast);
    const prng = new Prng(options.seed);
    try {
      for (const scenario of scenarios) {
        await bench.ready(scenario);
        const share = scenario === scenarios.at(-1) ? 1 : FIRST_SCENARIO_SHARE;
        await inRounds(rounds, sharedNowMs() + share * (untilMs - sharedNowMs()), sharedNowMs, async () => {
          for (const step of shuffled(stepsOf(scenario), prng)) {
            check();
            await bench.measure(scenario, step, onPoint);
          }
        });
      }
    } finally {
      await bench.stop();
    }
  };
  const cost = { onceMs: startMs(system, options) + roundMs, moreMs: (rounds - 1) * roundMs };
  return [{ part, system, title: titleOf(cast), ...cost, run }];
}

/** Datagrams at every rate. The bandwidth that they leave is tried where the paper did: with most masters, in scenario 2. */
function sweptSteps(
  { victims, ratesMbit, windowMs, masters }: ExperimentOptions,
  cast: Cast,
  scenario: Scenario,
): Step[] {
  return victims.flatMap((victim) => {
    const triesBandwidth = scenario === 2 && victim === victims[0] && cast.masters === Math.max(...masters);
    // Calm has hundreds of requests in half the time.
    const calm = { victim, flood: undefined, mbit: 0, windowMs: windowMs / 2, triesBandwidth };
    return [calm, ...ratesMbit.map((mbit) => ({ victim, flood: DATAGRAMS, mbit, windowMs, triesBandwidth }))];
  });
}

function sweep(options: ExperimentOptions, part: PartName, cast: Cast, rounds: number): Job[] {
  return inScenarios(options, part, cast, rounds, (scenario) => sweptSteps(options, cast, scenario));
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

/** A master that was taken over and started anew is cold: so those floods have a cluster of their own. */
function floods(options: ExperimentOptions, system: System): Job[] {
  return [false, true].flatMap((isTakenOver) =>
    inScenarios(options, "floods", castOf(system, options.masters[0]!), options.repeatOthers, (scenario) =>
      floodSteps(options, system, scenario).filter(({ flood }) => (flood?.by === "master") === isTakenOver),
    ),
  );
}

/** Each defence's flood on masters that lack it and on masters that have all, in turns. */
function defences(options: ExperimentOptions): Job[] {
  const { windowMs, linkMbit, repeatDefences: rounds } = options;
  const masters = options.masters[0]!;
  const tried = options.defences.toSorted((a, b) => a.scenario - b.scenario);
  const run = async ({ site, untilMs, onPoint }: Run) => {
    const whole = new Bench(site, castOf("kmmr", masters));
    try {
      for (const [index, { name, scenario, flood: against }] of tried.entries()) {
        const flood = FLOODS.find((candidate) => candidate.name === against)!;
        const mbit = flood === DATAGRAMS ? COURSE_LINKS * linkMbit : Math.max(...options.ratesMbit);
        const lacking = new Bench(site, castOf("kmmr", masters, name), masters);
        const ownUntilMs = sharedNowMs() + (untilMs - sharedNowMs()) / (tried.length - index);
        try {
          await lacking.ready(scenario);
          await inRounds(rounds, ownUntilMs, sharedNowMs, async () => {
            for (const bench of [lacking, whole]) {
              await bench.measure(scenario, { victim: "leader", flood, mbit, windowMs }, onPoint);
              bench.pause();
            }
          });
        } finally {
          await lacking.stop();
        }
      }
    } finally {
      await whole.stop();
    }
  };
  const roundMs = tried.length * 2 * (windowMs + AROUND_POINT_MS.kmmr);
  const onceMs = (tried.length + 1) * startMs("kmmr", options) + roundMs;
  return [{ part: "defences", system: "kmmr", title: "KmMR", onceMs, moreMs: (rounds - 1) * roundMs, run }];
}

/** A job of one cluster that takes so long after its start. */
function onStage(
  options: ExperimentOptions,
  part: PartName,
  cast: Cast,
  takesMs: number,
  use: (stage: Stage, own: PartResults) => Promise<void>,
): Job {
  const run = async ({ site, own }: Run) => {
    // Where trips are counted, a request is not to wait for another one's instance.
    const workNodes = part === "steps" ? site.workNodes.slice(0, 1) : site.workNodes;
    const stage = await Stage.start({ ...site, workNodes }, cast);
    try {
      await use(stage, own);
    } finally {
      await stage.stop();
    }
  };
  const { system } = cast;
  return { part, system, title: titleOf(cast), onceMs: startMs(system, options) + takesMs, moreMs: 0, run };
}

const courseMs = ({ courseSeconds: { before, flooded, after } }: ExperimentOptions) =>
  (before + flooded + after) * 1_000;

/** Calm with hosts side by side, calm with hosts apart, and then a flood. */
function steps(options: ExperimentOptions, cast: Cast): Job {
  const { windowMs, repeat, courseSeconds, linkMbit } = options;
  return onStage(options, "steps", cast, (repeat + 1) * windowMs + courseMs(options), async (stage, own) => {
    const { wires, isDelayed } = stage.site;
    if (wires !== undefined && !isDelayed) {
      own.calms.push(await measureCalm(stage, windowMs, 0));
      await stage.setApart();
      await stage.mustSettle();
    }
    for (let i = 0; i < repeat; i++) own.calms.push(await measureCalm(stage, windowMs, wires?.delayMs ?? 0));
    own.courses.push(await followCourse(stage, courseSeconds, COURSE_LINKS * linkMbit, false));
  });
}

/** What the victim uses and has left, in scenario 2 as in the paper. */
function victim(options: ExperimentOptions, system: System): Job {
  return onStage(
    options,
    "victim",
    castOf(system, options.masters[0]!),
    courseMs(options),
    async (stage, own) => {
      await stage.enter(2);
      own.courses.push(
        await followCourse(stage, options.courseSeconds, COURSE_LINKS * options.linkMbit, true),
      );
    },
  );
}

/** The flood of a scenario under which etcd was slowest; without figures of etcd, the strongest at the leader. */
export function worstForEtcd(
  results: Pick<Results, "parts">,
  scenario: Scenario,
): Omit<Step, "windowMs"> | undefined {
  const rows = rowsOf(results, "floods", "sweep").filter(
    ({ flood, hasLane, ...row }) => row.scenario === scenario && !hasLane && flood !== null,
  );
  const row = rows.toSorted((a, b) => (a.cells.etcd?.meanMs ?? 0) - (b.cells.etcd?.meanMs ?? 0)).at(-1);
  return (
    row && { victim: row.victim, flood: FLOODS.find(({ name }) => name === row.flood), mbit: row.allowedMbit }
  );
}

/** A short window caps how much slower a system can look: so one long flood in each scenario. */
function long(options: ExperimentOptions, system: System): Job {
  const { scenarios, longMs: windowMs, linkMbit } = options;
  const cast = castOf(system, options.masters[0]!);
  const run = async ({ site, results, onPoint }: Run) => {
    const bench = new Bench(site, cast);
    try {
      for (const scenario of scenarios) {
        const step = worstForEtcd(results, scenario) ?? {
          victim: "leader",
          flood: DATAGRAMS,
          mbit: COURSE_LINKS * linkMbit,
        };
        await bench.measure(scenario, { ...step, windowMs }, onPoint);
      }
    } finally {
      await bench.stop();
    }
  };
  // TCP waits the longer before it tries again, the longer it has had no answer.
  const onceMs = startMs(system, options) + scenarios.length * (1.25 * windowMs + AROUND_POINT_MS[system]);
  return { part: "long", system, title: titleOf(cast), onceMs, moreMs: 0, run };
}

/** All that the options ask for, in the order in which it is to be done. */
export function jobsOf(options: ExperimentOptions): Job[] {
  const { systems, repeat, repeatOthers } = options;
  const [first, ...others] = options.masters as [number, ...number[]];
  const pair = ["etcd", "kmmr"] as const;
  const smart = castOf("bft-smart", first);
  const variants = [castOf("kmmr", first), castOf("kmmr", first, TWO_STEPS.name), castOf("etcd", first)];
  const jobs: Readonly<Record<PartName, readonly Job[]>> = {
    floods: pair.flatMap((system) => floods(options, system)),
    defences: defences(options),
    steps: variants.map((cast) => steps(options, cast)),
    victim: systems.map((system) => victim(options, system)),
    sizes: others.flatMap((n) =>
      pair.flatMap((system) => sweep(options, "sizes", castOf(system, n), repeatOthers)),
    ),
    "bft-smart": inScenarios(options, "bft-smart", smart, repeatOthers, (scenario) => [
      ...sweptSteps(options, smart, scenario),
      ...floodSteps(options, smart.system, scenario),
    ]),
    sweep: pair.flatMap((system) => sweep(options, "sweep", castOf(system, first), repeat)),
    long: pair.map((system) => long(options, system)),
  };
  return options.parts.flatMap((part) => jobs[part]).filter(({ system }) => systems.includes(system));
}
