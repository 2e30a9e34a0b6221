/** The figures that KmMR is to reach, held against what was measured. */
import { formatMs } from "../bench/report.ts";
import {
  type Cell,
  membersOf,
  PART_NAMES,
  type Results,
  type Row,
  rowsOf,
  type Scenario,
} from "./results.ts";
import type { System } from "./subject.ts";
import { meanText, NOT_MEASURED, placeText, rateText, timesText } from "./words.ts";

export interface Judged {
  readonly goal: string;
  readonly outcome: "reached" | "missed" | typeof NOT_MEASURED;
  readonly findings: readonly string[];
}

/** So many times its calm time a system may take and still hold. */
const HOLDS = 2;
/** From so many times its calm time on it stands still. */
export const STANDSTILL = 50;
/** The paper's figure. */
const GAIN = 1_000;
const RUN_MAX_MINUTES = 60;

const outcomeOf = (judged: readonly unknown[], misses: readonly unknown[]): Judged["outcome"] =>
  judged.length === 0 ? NOT_MEASURED : misses.length === 0 ? "reached" : "missed";

/** Short floods without a lane that a system was measured under. */
export function floodedRows(results: Results, system: System, scenario?: Scenario): Row[] {
  return rowsOf(results, "sweep", "sizes", "floods", "bft-smart").filter(
    (row) =>
      row.flood !== null &&
      !row.hasLane &&
      row.cells[system] !== undefined &&
      row.scenario === (scenario ?? row.scenario),
  );
}

/** Datagrams at rising rates, for each size, scenario and victim. */
function sweepsOf(results: Results, system: System): Row[][] {
  const rows = rowsOf(results, "sweep", "sizes").filter(
    (row) => row.flood !== null && row.cells[system] !== undefined,
  );
  return [
    ...Map.groupBy(rows, ({ masters, scenario, victim }) => `${masters} ${scenario} ${victim}`).values(),
  ];
}

/** One finding for each size and victim. */
function missesText(misses: readonly Row[]): string[] {
  return [...Map.groupBy(misses, ({ masters, victim }) => `n = ${masters}, ${victim}`)].map(
    ([place, rows]) => {
      const each = rows.map(({ flood, allowedMbit, cells }) => {
        const rate = flood === "datagrams" ? ` at ${rateText(allowedMbit)}` : "";
        return `${flood}${rate} ${timesText(cells.kmmr!.growth)}${cells.kmmr!.hasNewLeader ? " †" : ""}`;
      });
      return `Missed at ${place}: ${each.join("; ")}.`;
    },
  );
}

function firstScenario(results: Results): Judged {
  const rows = floodedRows(results, "kmmr", 1);
  const misses = rows.filter(({ cells }) => cells.kmmr!.growth > HOLDS);
  const stalls = misses.filter(({ cells }) => cells.kmmr!.middleGrowth <= HOLDS);
  const findings =
    rows.length === 0 ? [] : [`Within ${HOLDS}x in ${rows.length - misses.length} of ${rows.length} cells.`];
  findings.push(...missesText(misses));
  if (stalls.length > 0) {
    findings.push(
      `In ${stalls.length} of the ${misses.length} misses the median request stayed within ${HOLDS}x of the calm mean, so the slower half made the miss; in ${stalls.filter(({ cells }) => cells.kmmr!.hasNewLeader).length} of those the leader changed (†).`,
    );
  }
  for (const row of rowsOf(results, "long")) {
    const { kmmr } = row.cells;
    if (row.scenario !== 1 || kmmr === undefined) continue;
    if (kmmr.growth > HOLDS) misses.push(row);
    findings.push(
      `Over ${row.windowMs / 1_000} s (${placeText(row)}): ${timesText(kmmr.growth)}; the longest request took ${formatMs(kmmr.longestMs)} ms.`,
    );
  }
  const goal = `Scenario 1: KmMR stays within ${HOLDS}x of its calm under every flood`;
  return { goal, outcome: outcomeOf(rows, misses), findings };
}

/** The lowest rate from which on a system stands still, as long as rates rise. */
function standstillText(sweep: readonly Row[], system: System): string {
  const still = sweep.map(({ cells }) => cells[system]!.growth >= STANDSTILL);
  const from = still.indexOf(true);
  if (from < 0) return "no standstill at any rate";
  const moving = sweep.slice(from).filter((_, at) => !still[from + at]);
  const but =
    moving.length === 0 ? "" : ` (but not at ${moving.map((row) => rateText(row.allowedMbit)).join(", ")})`;
  return `a standstill from ${rateText(sweep[from]!.allowedMbit)} on${but}`;
}

function secondScenario(results: Results): Judged {
  const rows = floodedRows(results, "kmmr", 2);
  const cannotPass = ({ attackMbit, growth }: Cell) => attackMbit > results.linkMbit && growth >= STANDSTILL;
  const misses = rows.filter(({ cells }) => cells.kmmr!.growth > HOLDS && !cannotPass(cells.kmmr!));
  const ends = sweepsOf(results, "kmmr")
    .filter(([row]) => row!.scenario === 2)
    .map((sweep) => {
      const beyond = sweep.findIndex(({ cells }) => cells.kmmr!.growth > HOLDS);
      const last = beyond < 0 ? sweep.at(-1) : sweep[beyond - 1];
      const holds = last === undefined ? "holds at no rate" : `holds up to ${rateText(last.allowedMbit)}`;
      return `n = ${sweep[0]!.masters}, ${sweep[0]!.victim}: ${holds}; ${standstillText(sweep, "kmmr")}.`;
    });
  const lanes = rowsOf(results, "floods").flatMap((row) => {
    const { kmmr, etcd } = row.cells;
    if (!row.hasLane || row.scenario !== 2 || kmmr === undefined) return [];
    const plain = rows.find((other) => placeText(other) === placeText(row))?.cells.kmmr;
    const without =
      plain && `, ${timesText(plain.meanMs / kmmr.meanMs)} shorter than the ${meanText(plain)} ms without`;
    const beside = etcd && ` etcd with the same lane: ${meanText(etcd)} ms.`;
    return `With a lane (${placeText(row)}): ${meanText(kmmr)} ms, ${timesText(kmmr.growth)} its calm${without ?? ""}.${beside ?? ""}`;
  });
  const goal = `Scenario 2: the same, as long as votes can pass the victim's link of ${results.linkMbit} Mbit/s at all`;
  const leftOut = rows.filter(({ cells }) => cannotPass(cells.kmmr!)).length;
  const findings = [...ends, ...lanes, ...missesText(misses)];
  if (leftOut > 0) {
    findings.push(
      `Not counted as misses: ${leftOut} of ${rows.length} cells in which KmMR stood still under more than the link carries. That no votes passed there is assumed, not measured.`,
    );
  }
  return { goal, outcome: outcomeOf(rows, misses), findings };
}

/** How many times shorter KmMR's time is than etcd's, in a row that has both. */
export function gainOf({ cells }: Row): number {
  return cells.etcd!.meanMs / cells.kmmr!.meanMs;
}

function besideEtcd(results: Results): Judged {
  const begins = sweepsOf(results, "etcd").map((sweep) => {
    const { masters, scenario, victim } = sweep[0]!;
    return {
      who: `${membersOf("etcd", masters)} of etcd`,
      text: `scenario ${scenario}, ${victim}: ${standstillText(sweep, "etcd")}`,
    };
  });
  const findings = [...Map.groupBy(begins, ({ who }) => who)].map(
    ([who, own]) => `${who}: ${own.map(({ text }) => text).join("; ")}.`,
  );
  const hasBoth = ({ cells }: Row) => cells.etcd !== undefined && cells.kmmr !== undefined;
  const isStill = ({ cells }: Row) => cells.etcd!.growth >= STANDSTILL;
  const still = floodedRows(results, "etcd").filter(hasBoth).filter(isStill);
  for (const [scenario, own] of Map.groupBy(still, (row) => row.scenario)) {
    const gains = own.map(gainOf);
    const cap = Math.max(...own.map(({ windowMs, cells }) => windowMs / cells.kmmr!.meanMs));
    const capped =
      scenario === 1
        ? ` A window of ${own[0]!.windowMs / 1_000} s cannot show much more than ${timesText(cap)}.`
        : "";
    findings.push(
      `Where etcd stands still in scenario ${scenario} (${own.length} of the cells) its time is ${timesText(Math.min(...gains))} to ${timesText(Math.max(...gains))} that of KmMR.${capped}`,
    );
  }
  const long = rowsOf(results, "long").filter(hasBoth);
  for (const row of long) {
    const { etcd, kmmr } = row.cells;
    findings.push(
      `Over ${row.windowMs / 1_000} s in scenario ${row.scenario} (${placeText(row)}): etcd ${meanText(etcd!)} ms, KmMR ${meanText(kmmr!)} ms: ${timesText(gainOf(row))}.`,
    );
  }
  // A long flood speaks for its scenario: a short one caps the ratio.
  const longStill = long.filter(isStill);
  const judged = [
    ...longStill,
    ...still.filter((row) => !longStill.some(({ scenario }) => scenario === row.scenario)),
  ];
  const misses = judged.filter((row) => gainOf(row) < GAIN);
  const goal = `KmMR's time is ${GAIN}x shorter than etcd's wherever etcd comes to a standstill`;
  return { goal, outcome: outcomeOf(judged, misses), findings };
}

function duration({ parts, machine }: Results): Judged {
  const minutes = Math.ceil(Object.values(parts).reduce((sum, part) => sum + part.durationS, 0) / 60);
  const isWhole =
    PART_NAMES.every((name) => name === "bft-smart" || parts[name] !== undefined) &&
    !Object.values(parts).some(({ command }) => command.includes("--short"));
  return {
    goal: `A run of all takes at most ${RUN_MAX_MINUTES} minutes`,
    outcome: !isWhole ? NOT_MEASURED : minutes <= RUN_MAX_MINUTES ? "reached" : "missed",
    findings: [`What is here took ${minutes} min on ${machine.processors} processors.`],
  };
}

/** One for each goal. */
export function verdictOf(results: Results): Judged[] {
  return [firstScenario, secondScenario, besideEtcd, duration].map((judge) => judge(results));
}
