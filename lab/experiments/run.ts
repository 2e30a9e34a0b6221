/** A run: one job after the other, each within its time. What is measured is written after each. */
import { spawnSync } from "node:child_process";
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { machineAt } from "../bench/machine.ts";
import { allowanceMs } from "./budget.ts";
import { jobsOf } from "./jobs.ts";
import { breachOf, isWholeKmmr } from "./limits.ts";
import type { ExperimentOptions } from "./options.ts";
import { Progress } from "./progress.ts";
import { formatPoint, writeResults } from "./report.ts";
import { type PartName, type PartResults, type Point, type Results, UNFINISHED } from "./results.ts";
import type { Site } from "./stage.ts";
import { sharedNowMs } from "./work-node.ts";

/** A job that takes so much longer than it may, and as long again as doing it once should, has gone wrong. */
const OVERDUE_MS = 60_000;
/** So long before the end of its time a run is to be done, and is cut off whatever it waits for. */
const RESERVE_MS = 70_000;
const CUT_OFF_MS = 15_000;

export interface Outcome {
  readonly results: Results;
  /** KmMR did what no busy machine explains, or something could not be measured. */
  readonly hasFailed: boolean;
  /** Whether the time was over before all was measured once. */
  readonly isCutOff: boolean;
}

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

/** Of the code that runs, with "-dirty" where it was changed since; null outside a repository. */
function currentCommit(): string | null {
  const parameters = ["describe", "--always", "--dirty", "--abbrev=12", "--exclude=*"];
  const { status, stdout } = spawnSync("git", parameters, { cwd: import.meta.dirname, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

/** In the next second. The system's load average would still have the run before this one in it. */
async function busyProcessors(): Promise<number> {
  const busyMs = () => cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0);
  const beforeMs = busyMs();
  await sleep(1_000);
  return (busyMs() - beforeMs) / 1_000;
}

function newPart({ seed }: ExperimentOptions, commit: string | null): PartResults {
  // Where the files are is nobody else's business.
  const command = ["npm run experiments --", ...process.argv.slice(2)]
    .join(" ")
    .replace(/ --(out|from)[ =]\S+/g, "")
    .replace(/ --$/, "");
  const nothing = { points: [], courses: [], calms: [], problems: [] };
  return { startedAt: new Date().toISOString(), command, commit, seed, durationS: 0, ...nothing };
}

/** What went wrong at a point, and whether the run fails by it. That another system does not get up again is a result. */
export function problemsOf(point: Point): { readonly text: string; readonly fails: boolean }[] {
  const where = `scenario ${point.scenario}, ${point.victim}, ${point.flood ?? "calm"}`;
  const problems = [];
  if (!point.isAttacked)
    problems.push({ text: `the attacker did not get going, or ended (${where})`, fails: true });
  const breach = breachOf(point);
  if (breach !== undefined) problems.push({ text: `${breach} (${where})`, fails: true });
  if (point.settledMs === null) {
    const what = point.recoveryMs === null ? "it did not serve" : "not all masters had caught up";
    const text = `${what} in time after a flood (${where}), and was started anew`;
    problems.push({ text, fails: isWholeKmmr(point) });
  }
  return problems;
}

/** Does all jobs. */
export async function run(
  options: ExperimentOptions,
  site: Site & { readonly hasShares: boolean },
  earlier: Results | undefined,
): Promise<Outcome> {
  const endMs = sharedNowMs() + options.budgetMs - RESERVE_MS;
  const loadBefore = Math.max(await busyProcessors(), earlier?.loadBefore ?? 0);
  // Before the first results change the files.
  const commit = currentCommit();
  const fresh: Partial<Record<PartName, PartResults>> = {};
  const resultsNow = (): Results => ({
    machine: machineAt(site.folder),
    systems: [...new Set([...(earlier?.systems ?? []), ...site.described])],
    linkMbit: options.linkMbit,
    delayMs: options.delayMs,
    delayMeans: site.wires?.means ?? null,
    hasShares: site.hasShares,
    loadBefore,
    usualRun: earlier?.usualRun,
    parts: { ...earlier?.parts, ...fresh },
  });
  const progress = new Progress();
  const jobs = jobsOf(options);
  let [hasFailed, isCutOff] = [false, false];
  const cutOff = sleep(options.budgetMs - CUT_OFF_MS).then(() => {
    isCutOff = true;
  });
  for (const [index, job] of jobs.entries()) {
    const own = fresh[job.part] ?? newPart(options, commit);
    fresh[job.part] = own;
    const fromMs = sharedNowMs();
    const left = jobs.slice(index);
    const untilMs = fromMs + allowanceMs(left, endMs - fromMs);
    const onceMs = left.reduce((sum, each) => sum + each.onceMs, 0);
    const wantedMs = left.reduce((sum, each) => sum + each.moreMs + (each.nearMs ?? 0), onceMs);
    progress.expect(Math.max(onceMs, Math.min(wantedMs, endMs - fromMs)));
    progress.say(`${job.part}: ${job.title}`);
    const note = (problem: string, fails: boolean) => {
      own.problems.push(`${job.title}: ${problem.split("\n")[0]!.replaceAll(site.folder, "")}`);
      progress.say(`${job.title}: ${problem}`);
      hasFailed ||= fails;
    };
    const onPoint = (point: Point) => {
      own.points.push(point);
      progress.say(formatPoint(point));
      for (const { text, fails } of problemsOf(point)) note(text, fails);
    };
    const check = () => {
      if (sharedNowMs() > untilMs + job.onceMs + OVERDUE_MS) throw new Error("it took far too long");
    };
    // An error that nobody waits for is not to cost the jobs that follow.
    const onStray = (error: unknown) => note(`an error of the harness: ${messageOf(error)}`, true);
    process.on("uncaughtException", onStray);
    try {
      if (!isCutOff)
        await Promise.race([job.run({ site: { ...site, note }, untilMs, own, onPoint, check }), cutOff]);
      if (isCutOff) note(`${UNFINISHED}: the time of the run was over`, false);
    } catch (error) {
      note(`${UNFINISHED}: ${messageOf(error)}`, job.system === "kmmr");
    }
    process.off("uncaughtException", onStray);
    const tookS = Math.round((sharedNowMs() - fromMs) / 1_000);
    own.durationS += tookS;
    progress.say(
      `${job.part}: ${job.title} took ${tookS} s (once was to take ${Math.round(job.onceMs / 1_000)})`,
    );
    try {
      if (options.out !== undefined) writeResults(resultsNow(), options.out);
    } catch (error) {
      // The last time it counts.
      progress.say(`could not write the results so far: ${messageOf(error)}`);
    }
  }
  progress.end();
  if (!options.isUsual) return { results: resultsNow(), hasFailed, isCutOff };
  const problems = Object.values(fresh).flatMap((part) => part.problems);
  const isWhole = !hasFailed && !problems.some((text) => text.includes(UNFINISHED));
  const usualRun = { commit, durationS: Math.ceil(process.uptime()), isWhole };
  return { results: { ...resultsNow(), usualRun }, hasFailed, isCutOff };
}
