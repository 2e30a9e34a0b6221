/** Runs every scheme against clusters of several sizes and prints what clients noticed of each. */
import { runTasks } from "./pool.ts";
import { SCHEME_NAMES, SCHEMES, type SchemeName } from "./schemes/catalogue.ts";
import type { Task, TaskResult } from "./work.ts";

export interface SiegeArguments {
  readonly schemes: readonly SchemeName[];
  readonly sizes: readonly number[];
  readonly seed: number;
  /** A bug planted in the core, or "". */
  readonly mutant: string;
  readonly workers: number;
  readonly json: boolean;
  readonly print: (text: string) => void;
}

const COLUMNS = [
  "scheme",
  "n",
  "calm/s",
  "attacked",
  "least",
  "gap ms",
  "again",
  "latency",
  "wait ms",
  "again",
  "log KB",
  "held KB",
  "regency",
] as const;
const WIDTHS = [20, 3, 7, 9, 6, 7, 6, 8, 8, 6, 8, 8, 8];

/** Exit code: 1 when a scheme does harm that is not known. */
export async function runSieges(args: SiegeArguments): Promise<number> {
  const { schemes, sizes, seed, mutant, workers, json, print } = args;
  const limits = { byzantine: "on", mutant } as const;
  const tasks: Task[] = sizes.flatMap((n) =>
    schemes.map((scheme) => ({ seed, limits, twice: false, siege: { scheme, n } })),
  );
  if (!json) print(row(COLUMNS));
  let unknown = 0;
  const harmful = new Set<string>();
  await runTasks(
    workers,
    () => tasks.shift(),
    (result) => {
      const { scheme } = result.task.siege!;
      const isHarm = result.violations.length > 0;
      if (isHarm) harmful.add(scheme);
      if (isHarm && SCHEMES[scheme].open === undefined) unknown++;
      if (json) print(JSON.stringify({ ...result.task.siege, ...result, task: undefined }));
      else printSiege(result, print);
      return true;
    },
  );
  for (const name of schemes) {
    const { open } = SCHEMES[name];
    if (open !== undefined && !harmful.has(name) && !json) {
      print(`${name} does no harm here any more: take "open" away in schemes/catalogue.ts`);
    }
  }
  return unknown > 0 ? 1 : 0;
}

function printSiege({ task, pace, counts, violations }: TaskResult, print: (text: string) => void): void {
  const { scheme, n } = task.siege!;
  if (pace !== undefined) {
    const [gapMs = 0, againMs = 0] = pace.gapsMs;
    const attacked = `${Math.round((100 * pace.attackedPerSecond) / pace.calmPerSecond)} %`;
    const least = `${Math.round(100 * pace.worstMemberShare)} %`;
    const latency = pace.attackedMedianMs / pace.calmMedianMs;
    const numbers = [
      ...[gapMs, againMs].map((ms) => ms.toFixed(0)),
      Number.isFinite(latency) ? `${Math.round(100 * latency)} %` : "-",
      ...[pace.longestWaitMs, pace.nextWaitMs].map((ms) => ms.toFixed(0)),
    ];
    print(
      row([
        scheme,
        String(n),
        pace.calmPerSecond.toFixed(0),
        attacked,
        least,
        ...numbers,
        ((counts?.logSizeBytes ?? 0) / 1000).toFixed(0),
        ((counts?.heldSizeBytes ?? 0) / 1000).toFixed(0),
        `${counts?.regency}`,
      ]),
    );
  }
  const known = SCHEMES[scheme].open;
  for (const { checker, message } of violations) {
    print(`  ${known === undefined ? "FAILED" : "known"}: ${checker}: ${message}`);
  }
}

function row(cells: readonly string[]): string {
  return cells
    .map((cell, index) => (index === 0 ? cell.padEnd(WIDTHS[0]!) : cell.padStart(WIDTHS[index]!)))
    .join(" ");
}

/** @throws Error naming what there is */
export function schemesNamed(text: string): readonly SchemeName[] {
  if (text === "all") return SCHEME_NAMES;
  const name = SCHEME_NAMES.find((known) => known === text);
  if (name === undefined)
    throw new Error(`no scheme is named "${text}"; there are all, ${SCHEME_NAMES.join(", ")}`);
  return [name];
}
