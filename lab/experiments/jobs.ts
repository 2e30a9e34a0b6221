/** What each part of a run consists of: jobs, of which one may fail without the others. */
import { Bench } from "./bench.ts";
import { inRounds } from "./budget.ts";
import { steps, victim } from "./course-jobs.ts";
import { type Defence, HELD_COPIES, TWO_STEPS } from "./defences.ts";
import { bftSmart, floods, sweep } from "./flood-jobs.ts";
import { DATAGRAMS, FLOODS } from "./floods.ts";
import { castOf, FULL_LINKS, type Job, type Run, startMs, stepsMs } from "./job.ts";
import { long, longAtSize } from "./long-job.ts";
import type { Step } from "./measure.ts";
import type { ExperimentOptions } from "./options.ts";
import type { PartName } from "./results.ts";
import { sharedNowMs } from "./work-node.ts";

/** Each defence's flood on masters that lack it and on masters that have all, in turns. */
function defences(options: ExperimentOptions): Job[] {
  const { windowMs, linkMbit, repeatDefences: rounds } = options;
  const masters = options.masters[0]!;
  const tried = options.defences.toSorted((a, b) => a.scenario - b.scenario);
  const stepOf = (defence: Defence): Step => {
    const flood = FLOODS.find(({ name }) => name === defence.flood)!;
    const mbit = flood === DATAGRAMS ? FULL_LINKS * linkMbit : Math.max(...options.ratesMbit);
    return { victim: "leader", flood, mbit, windowMs };
  };
  const run = async ({ site, untilMs, onPoint }: Run) => {
    for (const [index, defence] of tried.entries()) {
      const { name, scenario } = defence;
      // Both are new: one that had been through the floods before would be warmer, and make each defence seem worth more.
      const pair = [
        new Bench(site, castOf("kmmr", masters)),
        new Bench(site, castOf("kmmr", masters, name), masters),
      ];
      const ownUntilMs = sharedNowMs() + (untilMs - sharedNowMs()) / (tried.length - index);
      try {
        for (const bench of pair) {
          await bench.ready(scenario);
          bench.pause();
        }
        await inRounds(rounds, ownUntilMs, sharedNowMs, async () => {
          for (const bench of pair) {
            await bench.measure(scenario, stepOf(defence), onPoint);
            bench.pause();
          }
        });
      } finally {
        for (const bench of pair) await bench.stop();
      }
    }
  };
  const roundMs = 2 * stepsMs(tried.map(stepOf), options);
  const onceMs = 2 * tried.length * startMs(castOf("kmmr", masters), options) + roundMs;
  return [{ part: "defences", system: "kmmr", title: "KmMR", onceMs, moreMs: (rounds - 1) * roundMs, run }];
}

/** All that the options ask for, in the order in which it is to be done. */
export function jobsOf(options: ExperimentOptions): Job[] {
  const { systems, repeat, repeatOthers } = options;
  const [first, ...others] = options.masters as [number, ...number[]];
  const pair = ["etcd", "kmmr"] as const;
  const variants = [
    ...[null, TWO_STEPS.name, HELD_COPIES.name].map((without) => castOf("kmmr", first, without)),
    castOf("etcd", first),
  ];
  const jobs: Readonly<Record<PartName, readonly Job[]>> = {
    floods: pair.toReversed().flatMap((system) => floods(options, system)),
    defences: defences(options),
    steps: variants.map((cast) => steps(options, cast)),
    victim: pair.map((system) => victim(options, system)),
    sizes: others.flatMap((n) =>
      pair.flatMap((system) => sweep(options, "sizes", castOf(system, n), repeatOthers)),
    ),
    "bft-smart": bftSmart(options),
    sweep: pair.flatMap((system) => sweep(options, "sweep", castOf(system, first), repeat)),
    long: [
      ...pair.map((system) => long(options, system)),
      ...others.flatMap((n) => pair.flatMap((system) => longAtSize(options, castOf(system, n)))),
    ],
  };
  return options.parts.flatMap((part) => jobs[part]).filter(({ system }) => systems.includes(system));
}
