/**
 * The simulator's command: `npm run simulate -- --seeds 1000`. Exits with 1 when a seed violates a rule, 2 for
 * bad arguments.
 */
import { writeSync } from "node:fs";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { MUTANTS } from "../mutants/catalogue.ts";
import type { OptionLimits, SimulationOptions } from "./options.ts";
import { runTasks } from "./pool.ts";
import { type Besieger, optionsOfSiege } from "./siege.ts";
import { besiegersNamed, runSieges } from "./siege-table.ts";
import { optionsOf, simulationOf, type TaskResult } from "./work.ts";

const USAGE = `usage: npm run simulate -- [options]
  --seeds N            how many seeds to run (100)
  --start N            the first one (drawn from the clock)
  --seed S             this one only; with --trace every event of it
  --byzantine on|off   Byzantine members in every seed or in none (in every second one)
  --mutant NAME        plant one bug in the core
  --mutants            plant each bug in turn and report the seed that finds it (of 400 at most)
  --count              with --mutants: run all seeds and report how many find it
  --siege NAME,...     a scheme or a behaviour of rushing liars against a quiet cluster: what do clients notice of it?
                       "all" stands for all schemes, "behaviours" for all behaviours
  --seconds N          with --siege: how long the attack lasts (20)
  --members N          with --siege: the size of the cluster (4 and 7; for behaviours 4); with --twins, too (4)
  --twins              seeds are the numbers of scenarios in which f members run as two processes each
  --schemes            rushing liars with a common plan in every seed; with --views they rush without a plan
  --views              members change in every seed
  --rules              rules say who may change what, in every seed
  --losses             members lose their disks in turn, in every seed
  --doublecheck        run each seed twice and compare the runs
  --keep-going         go on after a failing seed
  --workers N          threads (one for each core)
  --output json        one line of JSON for each seed and one at the end`;

const STANDARD_OUTPUT = 1;
const FAILURES_SHOWN_MAX = 200;
/** Seeds for each mutant. */
const MUTANT_SEEDS = 400;

interface Arguments {
  readonly seeds: number;
  readonly start: number;
  readonly single: boolean;
  readonly trace: boolean;
  readonly limits: OptionLimits;
  readonly mutants: boolean;
  readonly count: boolean;
  /** As it was given. */
  readonly siege: string | undefined;
  readonly besiegers: readonly Besieger[];
  readonly seconds: number | undefined;
  readonly members: readonly number[];
  readonly twice: boolean;
  readonly keepGoing: boolean;
  readonly workers: number;
  readonly json: boolean;
}

class UsageError extends Error {}

function wholeNumber(text: string | undefined, name: string): number | undefined {
  if (text === undefined) return undefined;
  if (!/^\d{1,15}$/.test(text)) throw new UsageError(`--${name} wants a whole number, not "${text}"`);
  return Number(text);
}

function readArguments(argv: readonly string[]): Arguments {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      seeds: { type: "string" },
      start: { type: "string" },
      seed: { type: "string" },
      byzantine: { type: "string" },
      mutant: { type: "string" },
      workers: { type: "string" },
      output: { type: "string" },
      trace: { type: "boolean" },
      mutants: { type: "boolean" },
      count: { type: "boolean" },
      siege: { type: "string" },
      seconds: { type: "string" },
      twins: { type: "boolean" },
      schemes: { type: "boolean" },
      views: { type: "boolean" },
      rules: { type: "boolean" },
      losses: { type: "boolean" },
      members: { type: "string" },
      doublecheck: { type: "boolean" },
      "keep-going": { type: "boolean" },
      help: { type: "boolean" },
    },
  });
  if (values.help === true) throw new UsageError("");
  const { byzantine = "mixed", mutant = "", output = "text" } = values;
  if (byzantine !== "on" && byzantine !== "off" && byzantine !== "mixed") {
    throw new UsageError(`--byzantine is on or off, not "${byzantine}"`);
  }
  if (mutant !== "" && !MUTANTS.some(({ name }) => name === mutant)) {
    throw new UsageError(
      `no mutant is named "${mutant}"; there are ${MUTANTS.map(({ name }) => name).join(", ")}`,
    );
  }
  if (output !== "text" && output !== "json")
    throw new UsageError(`--output is json or text, not "${output}"`);
  if (values.schemes && (byzantine === "off" || mutant !== "" || values.mutants || values.twins)) {
    throw new UsageError("--schemes does not go with --byzantine off, --twins or mutants");
  }
  if (values.losses && (values.schemes || values.rules || values.twins))
    throw new UsageError("--losses does not go with --schemes, --rules or --twins");
  const members = wholeNumber(values.members, "members");
  if (members !== undefined && members < 4) throw new UsageError("--members is 4 or more");
  if (members !== undefined && values.siege === undefined && values.twins !== true)
    throw new UsageError("--members goes with --siege or --twins: other seeds draw their size");
  const seconds = wholeNumber(values.seconds, "seconds");
  // The rate is measured after the first three.
  if (seconds !== undefined && seconds < 5) throw new UsageError("--seconds is 5 or more");
  const besiegers = values.siege === undefined ? [] : besiegersNamed(values.siege);
  const sizes = besiegers.some(({ scheme }) => scheme !== undefined) ? [4, 7] : [4];
  const seed = wholeNumber(values.seed, "seed");
  const defaultSeeds = values.mutants === true ? MUTANT_SEEDS : 100;
  return {
    seeds: seed === undefined ? (wholeNumber(values.seeds, "seeds") ?? defaultSeeds) : 1,
    start: seed ?? wholeNumber(values.start, "start") ?? Math.floor(Date.now() / 1000) * 1000,
    single: seed !== undefined,
    trace: values.trace ?? false,
    limits: {
      byzantine,
      mutant,
      twins: values.twins === true ? (members ?? 4) : undefined,
      schemes: values.schemes ?? false,
      views: values.views ?? false,
      rules: values.rules ?? false,
      losses: values.losses ?? false,
    },
    mutants: values.mutants ?? false,
    count: values.count ?? false,
    siege: values.siege,
    besiegers,
    seconds,
    members: members === undefined ? sizes : [members],
    twice: values.doublecheck ?? false,
    keepGoing: values["keep-going"] ?? false,
    workers: Math.max(1, wholeNumber(values.workers, "workers") ?? availableParallelism()),
    json: output === "json",
  };
}

function replayCommand(seed: number, limits: OptionLimits): string {
  const byzantine = limits.byzantine === "mixed" ? "" : ` --byzantine ${limits.byzantine}`;
  const mutant = limits.mutant === "" ? "" : ` --mutant ${limits.mutant}`;
  const twins = ` --twins --members ${limits.twins}`;
  const kind = limits.twins ? twins : limits.views ? " --views" : limits.rules ? " --rules" : "";
  const more = limits.schemes ? " --schemes" : limits.losses ? " --losses" : "";
  return `npm run simulate -- --seed ${seed}${kind}${more}${byzantine}${mutant} --trace`;
}

/** The command that runs all the seeds of these arguments again. */
function repeatCommand(args: Arguments): string {
  const { start, seeds, limits, single, trace, mutants, count, twice, keepGoing, siege, members } = args;
  const options = [
    ...(siege === undefined ? [] : ["--siege", siege]),
    ...(args.seconds === undefined ? [] : ["--seconds", args.seconds]),
    ...(siege !== undefined && members.length === 1 ? ["--members", members[0]] : []),
    ...(single ? ["--seed", start] : ["--start", start, "--seeds", seeds]),
    ...(limits.twins ? ["--twins", "--members", limits.twins] : []),
    ...(limits.schemes ? ["--schemes"] : []),
    ...(limits.views ? ["--views"] : []),
    ...(limits.rules ? ["--rules"] : []),
    ...(limits.losses ? ["--losses"] : []),
    ...(limits.byzantine === "mixed" ? [] : ["--byzantine", limits.byzantine]),
    ...(limits.mutant === "" ? [] : ["--mutant", limits.mutant]),
    ...(trace ? ["--trace"] : []),
    ...(mutants ? ["--mutants"] : []),
    ...(count ? ["--count"] : []),
    ...(twice ? ["--doublecheck"] : []),
    ...(keepGoing ? ["--keep-going"] : []),
  ];
  return `npm run simulate -- ${options.join(" ")}`;
}

function print(text: string): void {
  // At once: a run does not yield, and what a stream would hold back of its trace can be gigabytes.
  let bytes = Buffer.from(`${text}\n`);
  while (bytes.length > 0) {
    try {
      bytes = bytes.subarray(writeSync(STANDARD_OUTPUT, bytes));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      // A full pipe: whoever reads it needs a moment.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    }
  }
}

function printFailure(result: TaskResult): void {
  const { seed, limits } = result.task;
  print(`seed ${seed} FAILED`);
  for (const { checker, message } of result.violations) print(`  ${checker}: ${message}`);
  print(`  options: ${JSON.stringify(optionsOf({ seed, limits }))}`);
  print(`  replay:  ${replayCommand(seed, limits)}`);
}

/** One run with its trace on standard output. */
async function traced(options: SimulationOptions, mutant: string): Promise<number> {
  const Simulation = await simulationOf(mutant);
  print(JSON.stringify(options, undefined, 1));
  const verdict = new Simulation(options, { line: print }).run();
  print(JSON.stringify(verdict.counts));
  for (const { checker, message } of verdict.violations) print(`${checker}: ${message}`);
  return verdict.violations.length > 0 ? 1 : 0;
}

interface Totals {
  seeds: number;
  byzantineSeeds: number;
  failed: number;
  decided: number;
  answered: number;
  virtualMs: number;
  transfers: number;
  /**
   * Byzantine members that signed what could convict them, whether it reached anybody or not; those of them against which a
   * correct member held a proof, if only until it restarted; and those that were convicted.
   */
  liars: number;
  witnessed: number;
  convicted: number;
  /** The witnessed ones that were not, by the reason. */
  readonly escaped: Record<string, number>;
  /** How often each behaviour of Byzantine members did something, in all seeds together. */
  readonly acted: Record<string, number>;
}

async function runSeeds(args: Arguments): Promise<number> {
  const startedMs = performance.now();
  const totals: Totals = {
    seeds: 0,
    byzantineSeeds: 0,
    failed: 0,
    decided: 0,
    answered: 0,
    virtualMs: 0,
    transfers: 0,
    liars: 0,
    witnessed: 0,
    convicted: 0,
    escaped: {},
    acted: {},
  };
  const perMinute = () => Math.round((totals.seeds / (performance.now() - startedMs)) * 60_000);
  let next = args.start;
  let shownMs = startedMs;
  const done = (result: TaskResult): boolean => {
    totals.seeds++;
    if (result.byzantineMembers > 0) totals.byzantineSeeds++;
    totals.decided += result.counts?.decided ?? 0;
    totals.answered += result.counts?.answered ?? 0;
    totals.virtualMs += result.counts?.virtualMs ?? 0;
    totals.transfers += result.counts?.transfers ?? 0;
    for (const { isWitnessed, isolatedAfterMs, escape: why } of result.counts?.liars ?? []) {
      totals.liars++;
      if (isWitnessed) totals.witnessed++;
      if (isolatedAfterMs !== undefined) totals.convicted++;
      if (why !== undefined) totals.escaped[why] = (totals.escaped[why] ?? 0) + 1;
    }
    for (const [name, times] of Object.entries(result.counts?.acted ?? {})) {
      totals.acted[name] = (totals.acted[name] ?? 0) + times;
    }
    if (args.json) print(JSON.stringify({ seed: result.task.seed, ...result, task: undefined }));
    if (result.violations.length > 0) {
      totals.failed++;
      if (!args.json && totals.failed <= FAILURES_SHOWN_MAX) printFailure(result);
      return args.keepGoing;
    }
    if (!args.json && performance.now() - shownMs > 10_000) {
      shownMs = performance.now();
      print(`${totals.seeds} of ${args.seeds} seeds, ${totals.failed} failed, ${perMinute()} seeds a minute`);
    }
    return true;
  };
  const take = () =>
    next < args.start + args.seeds ? { seed: next++, limits: args.limits, twice: args.twice } : undefined;
  await runTasks(Math.min(args.workers, args.seeds), take, done);
  const summary = {
    ...totals,
    seedsPerMinute: perMinute(),
    elapsedSeconds: Math.round((performance.now() - startedMs) / 1000),
  };
  if (args.json) print(JSON.stringify(summary));
  else {
    print(
      `${totals.seeds} seeds (${totals.byzantineSeeds} with Byzantine members), ${totals.failed} failed; ` +
        `${totals.decided} instances decided, ${totals.answered} requests answered, ${totals.transfers} states transferred, ` +
        `${totals.liars} signed a lie, against ${totals.witnessed} a correct member held a proof, ${totals.convicted} convicted, ` +
        `${Math.round(totals.virtualMs / 60_000)} virtual minutes in ${summary.elapsedSeconds} s, ` +
        `${summary.seedsPerMinute} seeds a minute`,
    );
    for (const [why, count] of Object.entries(totals.escaped))
      print(`${count} not convicted in spite of a proof: ${why}`);
  }
  return totals.failed > 0 ? 1 : 0;
}

async function runMutants(args: Arguments): Promise<number> {
  let missed = 0;
  const asked = args.limits.mutant;
  for (const mutant of MUTANTS.filter(({ name }) => asked === "" || name === asked)) {
    const limits: OptionLimits = { byzantine: args.limits.byzantine, mutant: mutant.name };
    const checkers = new Map<string, number>();
    let next = args.start;
    let run = 0;
    let found = 0;
    let first: number | undefined;
    await runTasks(
      args.workers,
      () => (next < args.start + args.seeds ? { seed: next++, limits, twice: false } : undefined),
      (result) => {
        run++;
        const violation = result.violations[0];
        if (violation !== undefined) {
          found++;
          first = Math.min(first ?? result.task.seed, result.task.seed);
          checkers.set(violation.checker, (checkers.get(violation.checker) ?? 0) + 1);
        }
        return found === 0 || args.count;
      },
    );
    if (found === 0) missed++;
    const by = Object.fromEntries(checkers);
    if (args.json) print(JSON.stringify({ mutant: mutant.name, found, seeds: run, first, checkers: by }));
    else {
      const verdict = found > 0 ? `found in ${found} of ${run} seeds` : `NOT FOUND in ${run} seeds`;
      print(
        `${mutant.name.padEnd(28)} ${verdict.padEnd(28)} ${JSON.stringify(by)} ${first === undefined ? "" : `first ${first}`}`,
      );
    }
  }
  return missed > 0 ? 1 : 0;
}

async function besiege(args: Arguments): Promise<number> {
  const { besiegers, seconds, members: sizes, start: seed, workers, json, trace } = args;
  const { mutant } = args.limits;
  const attackMs = seconds && seconds * 1000;
  if (!trace) return runSieges({ besiegers, attackMs, sizes, seed, mutant, workers, json, print });
  return traced(optionsOfSiege({ ...besiegers[0]!, n: sizes[0]!, attackMs }, seed), mutant);
}

async function main(): Promise<number> {
  let args: Arguments;
  try {
    args = readArguments(process.argv.slice(2));
  } catch (error) {
    const text = (error as Error).message;
    process.stderr.write(text === "" ? `${USAGE}\n` : `${text}\n${USAGE}\n`);
    return 2;
  }
  // Before anything can go wrong: the clock may have drawn it. Standard output is kept for lines of JSON.
  const first = `seed ${args.start}: ${repeatCommand(args)}`;
  if (args.json) process.stderr.write(`${first}\n`);
  else print(first);
  if (args.siege !== undefined) return besiege(args);
  if (args.mutants) return runMutants(args);
  if (args.single && args.trace)
    return traced(optionsOf({ seed: args.start, limits: args.limits }), args.limits.mutant);
  return runSeeds(args);
}

process.exitCode = await main();
