/** A job: a piece of a run that may fail without the others, and what it is thought to take. */
import type { BenchSite } from "./bench.ts";
import type { Cost } from "./budget.ts";
import type { Step } from "./measure.ts";
import type { ExperimentOptions } from "./options.ts";
import { membersOf, type PartName, type PartResults, type Point, type Stretches, TITLES } from "./results.ts";
import type { Cast } from "./stage.ts";
import type { System } from "./subject.ts";
import { warmUpLimitMs } from "./warm-up.ts";

/** What a job works with. */
export interface Run {
  readonly site: BenchSite;
  /** On the clock that all processes share: no repetition is to end later. */
  readonly untilMs: number;
  /** What its part has brought so far. */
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

/** A flood that is to fill a link is so many times what that carries. */
export const FULL_LINKS = 2;

/** As seen on two cores: what four masters take to start, and to warm up. */
const START_MS: Readonly<Record<System, number>> = { kmmr: 7_000, etcd: 4_000, "bft-smart": 16_000 };
const WARM_UP_MS: Readonly<Record<System, number>> = { kmmr: 18_000, etcd: 3_000, "bft-smart": 90_000 };
/** The same: what a flood takes beside its window, and what iperf3 takes. */
const AROUND_FLOOD_MS = 1_300;
const BANDWIDTH_MS = 2_000;
/** The same: until a master that was taken over is back. */
const RESTART_MS = 5_000;

export function castOf(system: System, masters: number, without: string | null = null): Cast {
  return { system, masters, without };
}

/** A job of one cluster, which takes so long after its start. */
export function jobOf(
  options: ExperimentOptions,
  part: PartName,
  cast: Cast,
  cost: Cost,
  run: Job["run"],
): Job {
  const { system, masters, without } = cast;
  const title = `${membersOf(system, masters)} of ${TITLES[system]}${without === null ? "" : ` without ${without}`}`;
  return { part, system, title, ...cost, onceMs: startMs(cast, options) + cost.onceMs, run };
}

export function startMs({ system, masters }: Cast, options: ExperimentOptions): number {
  const warmUpMs = WARM_UP_MS[system] * (masters / 4) ** 2;
  return START_MS[system] + Math.min(warmUpMs, warmUpLimitMs(system, masters, options));
}

export function stepsMs(steps: readonly Step[], { isThorough }: ExperimentOptions): number {
  const backMs = RESTART_MS + (isThorough ? WARM_UP_MS.kmmr : 0);
  const each = steps.map(
    ({ windowMs, flood, triesBandwidth }) =>
      windowMs +
      (flood === undefined ? 0 : AROUND_FLOOD_MS) +
      (flood?.by === "master" ? backMs : 0) +
      (triesBandwidth === true ? BANDWIDTH_MS : 0),
  );
  return each.reduce((sum, ms) => sum + ms, 0);
}

export function courseMs({ before, flooded, after }: Stretches): number {
  return (before + flooded + after) * 1_000 + BANDWIDTH_MS;
}
