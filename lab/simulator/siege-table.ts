/** Runs schemes and behaviours against clusters of several sizes and prints what clients noticed of each. */
import { BEHAVIOUR_NAMES } from "./byzantine/catalogue.ts";
import { runTasks } from "./pool.ts";
import { SCHEME_NAMES, SCHEMES } from "./schemes/catalogue.ts";
import type { Besieger } from "./siege.ts";
import type { Task, TaskResult } from "./work.ts";

export interface SiegeArguments {
  readonly besiegers: readonly Besieger[];
  readonly attackMs: number | undefined;
  readonly sizes: readonly number[];
  readonly seed: number;
  /** A bug planted in the core, or "". */
  readonly mutant: string;
  readonly workers: number;
  readonly json: boolean;
  readonly print: (text: string) => void;
}

const COLUMNS = [
  "siege",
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
  "acted",
] as const;
const WIDTHS = [20, 3, 7, 9, 6, 7, 6, 8, 8, 6, 8, 8, 8, 7];

/** Exit code: 1 when a siege does harm that is not known, or a behaviour never acted. */
export async function runSieges(args: SiegeArguments): Promise<number> {
  const { besiegers, attackMs, sizes, seed, mutant, workers, json, print } = args;
  const limits = { byzantine: "on", mutant } as const;
  const tasks: Task[] = sizes.flatMap((n) =>
    besiegers.map((besieger) => ({ seed, limits, twice: false, siege: { ...besieger, n, attackMs } })),
  );
  if (!json) print(row(COLUMNS));
  let unknown = 0;
  const harmful = new Set<string>();
  await runTasks(
    workers,
    () => tasks.shift(),
    (result) => {
      const siege = result.task.siege!;
      const isHarm = result.violations.length > 0;
      if (isHarm && siege.scheme !== undefined) harmful.add(siege.scheme);
      if (isHarm && knownHarm(siege) === undefined) unknown++;
      if (json) print(JSON.stringify({ ...result.task.siege, ...result, task: undefined }));
      else printSiege(result, print);
      return true;
    },
  );
  for (const besieger of besiegers) {
    if (knownHarm(besieger) !== undefined && !harmful.has(besieger.scheme!) && !json) {
      print(`${besieger.scheme} does no harm here any more: take "open" away in schemes/catalogue.ts`);
    }
  }
  return unknown > 0 ? 1 : 0;
}

function knownHarm({ scheme }: Besieger): string | undefined {
  return scheme && SCHEMES[scheme].open;
}

function printSiege({ task, pace, counts, violations }: TaskResult, print: (text: string) => void): void {
  const siege = task.siege!;
  const name = siege.scheme ?? siege.behaviour;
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
        name,
        String(siege.n),
        pace.calmPerSecond.toFixed(0),
        attacked,
        least,
        ...numbers,
        ((counts?.logSizeBytes ?? 0) / 1000).toFixed(0),
        ((counts?.heldSizeBytes ?? 0) / 1000).toFixed(0),
        `${counts?.regency}`,
        `${counts?.acted[name] ?? 0}`,
      ]),
    );
  }
  const known = knownHarm(siege);
  for (const { checker, message } of violations) {
    print(`  ${known === undefined ? "FAILED" : "known"}: ${checker}: ${message}`);
  }
}

function row(cells: readonly string[]): string {
  return cells
    .map((cell, index) => (index === 0 ? cell.padEnd(WIDTHS[0]!) : cell.padStart(WIDTHS[index]!)))
    .join(" ");
}

/**
 * @param text names with commas between them; where a scheme has a behaviour's name, that is `behaviour:NAME`
 * @throws Error naming what there is
 */
export function besiegersNamed(text: string): readonly Besieger[] {
  return text.split(",").flatMap((name): Besieger[] => {
    if (name === "all") return SCHEME_NAMES.map((scheme) => ({ scheme }));
    if (name === "behaviours") return BEHAVIOUR_NAMES.map((behaviour) => ({ behaviour }));
    const scheme = SCHEME_NAMES.find((known) => known === name);
    if (scheme !== undefined) return [{ scheme }];
    const behaviour = BEHAVIOUR_NAMES.find((known) => known === name || `behaviour:${known}` === name);
    if (behaviour !== undefined) return [{ behaviour }];
    throw new Error(
      `no siege is named "${name}"; there are all (${SCHEME_NAMES.join(", ")}) and behaviours (${BEHAVIOUR_NAMES.join(", ")})`,
    );
  });
}
