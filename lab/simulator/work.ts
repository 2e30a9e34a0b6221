/** What a worker is told to do and what it answers. One seed at a time. */
import { EXECUTION_RULES } from "../../src/replica/cluster-state.ts";
import { focusOf } from "../mutants/catalogue.ts";
import { planted } from "../mutants/plant.ts";
import type { Pace } from "./checkers/pace.ts";
import type { Violation } from "./history.ts";
import { withLosses } from "./losses.ts";
import { type OptionLimits, optionsOfSeed, type SimulationOptions } from "./options.ts";
import { withRules } from "./parties.ts";
import { optionsOfSiege, type Siege } from "./siege.ts";
import type { Simulation } from "./simulation.ts";
import { twinOptions } from "./twins.ts";
import type { RunCounts, Verdict } from "./verdict.ts";
import { withViews } from "./views.ts";

export interface Task {
  readonly seed: number;
  readonly limits: OptionLimits;
  /** Run it twice and compare. */
  readonly twice: boolean;
  /** An attack on a quiet cluster, instead of what the seed stands for. */
  readonly siege?: Siege;
}

/** Of so many seeds in a row members change in one, and rules say who may write what in another. */
const KINDS = 5;

/** What a task runs. */
export function optionsOf({
  seed,
  limits,
  siege,
}: Pick<Task, "seed" | "limits" | "siege">): SimulationOptions {
  if (siege !== undefined) return optionsOfSiege(siege, seed);
  if (limits.twins !== undefined) return twinOptions(seed, limits.twins);
  const drawn = optionsOfSeed(seed, limits);
  // As new clusters begin. The others begin with rules 1 and are upgraded, unless a liar holds that back.
  const focus = focusOf(limits.mutant);
  const isNew = focus?.cuts || (limits.schemes && seed % 4 !== 3);
  const options = isNew ? { ...drawn, firstExecutionRules: EXECUTION_RULES } : drawn;
  if (limits.losses || focus?.losses) {
    return limits.views ? withViews(withLosses(options)) : withLosses(options);
  }
  if (limits.rules || focus?.rules) return withRules(options);
  if (limits.views || focus?.views) return withViews(options);
  // A planted bug is looked for where its focus says.
  if (limits.mutant !== "") return options;
  if (seed % KINDS === 3 && !limits.schemes) return withViews(options);
  return seed % KINDS === 4 ? withRules(options) : options;
}

export interface TaskResult {
  readonly task: Task;
  readonly violations: readonly Violation[];
  readonly counts: RunCounts | undefined;
  readonly pace: Pace | undefined;
  readonly byzantineMembers: number;
  readonly elapsedMs: number;
}

/** The simulation of clusters with this bug in all their members, or "". */
export async function simulationOf(mutant: string): Promise<typeof Simulation> {
  const path = "lab/simulator/simulation.ts";
  return (await planted<typeof import("./simulation.ts")>(mutant, path)).Simulation;
}

/** Runs one seed. Whatever is thrown is a violation too: the simulator or a member is broken. */
export async function runTask(task: Task): Promise<TaskResult> {
  const Simulation = await simulationOf(task.limits.mutant);
  const startedMs = performance.now();
  const options = optionsOf(task);
  const byzantineMembers = options.faulty.filter(({ kind }) => kind === "byzantine").length;
  const done = (
    violations: readonly Violation[],
    { counts, pace }: Partial<Pick<Verdict, "counts" | "pace">> = {},
  ): TaskResult => ({
    task,
    violations,
    counts,
    pace,
    byzantineMembers,
    elapsedMs: performance.now() - startedMs,
  });
  try {
    const verdict = new Simulation(options).run();
    const violations = [...verdict.violations];
    if (task.twice) {
      const second = new Simulation(options).run();
      if (second.fingerprint !== verdict.fingerprint) {
        const message = `fingerprints ${verdict.fingerprint} and ${second.fingerprint}`;
        violations.push({ checker: "determinism", message });
      }
    }
    return done(violations, verdict);
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
    return done([{ checker: "simulator", message }]);
  }
}
