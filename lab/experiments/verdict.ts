/** The figures that KmMR is to reach, held against what was measured. */
import { formatMs } from "../bench/report.ts";
import { floodedRows, type Judged, outcomeOf, standstillText, sweepsOf } from "./judged.ts";
import { HOLDS, LOSS_MAX, LOSS_NONE } from "./limits.ts";
import { type Results, type Row, rowsOf, type Scenario, UNFINISHED } from "./results.ts";
import { besideEtcd } from "./verdict-etcd.ts";
import {
  floodText,
  meanText,
  NOT_MEASURED,
  percentText,
  placeText,
  rateText,
  timesRangeText,
  timesText,
} from "./words.ts";

const RUN_MAX_MINUTES = 60;

const isMiss = ({ cells }: Row) => cells.kmmr!.growth > HOLDS;

/** A change of leader explains a cell only where most of its runs had one. */
const usualChange = ({ cells }: Row) => (cells.kmmr!.hasNewLeader ? cells.kmmr!.change : undefined);

/** One finding for each size and victim. */
function missesText(misses: readonly Row[]): string[] {
  return [...Map.groupBy(misses, ({ masters, victim }) => `n = ${masters}, ${victim}`)].map(
    ([place, rows]) => {
      const each = rows.map((row) => {
        const { growth, hasNewLeader, loss, runs } = row.cells.kmmr!;
        const change = usualChange(row);
        const notes = [
          runs === 1 ? "1 run" : `${runs} runs`,
          ...(change === undefined ? [] : [`${timesText(change.growth)} after the change`]),
          ...(loss < LOSS_NONE ? [] : [`${percentText(loss)} lost`]),
        ];
        // One decimal would show a miss as the limit itself.
        const ratio = growth < HOLDS + 0.05 ? `just over ${HOLDS}x` : timesText(growth);
        return `${floodText(row)} ${ratio}${hasNewLeader ? " †" : ""} (${notes.join(", ")})`;
      });
      return `Missed at ${place}: ${each.join("; ")}.`;
    },
  );
}

/** The whole KmMR is measured in the part "defences", too: what it misses there counts. */
function missesBesideDefences({ parts: { defences } }: Results, scenario: Scenario): Row[] {
  if (defences === undefined) return [];
  const points = defences.points.filter((point) => point.without === null && point.scenario === scenario);
  return rowsOf({ parts: { defences: { ...defences, points } } }, "defences").filter(isMiss);
}

function besideText(misses: readonly Row[]): string[] {
  return missesText(misses).map(
    (text) => `${text} That was with all defences, in turns with a second cluster.`,
  );
}

function firstScenario(results: Results): Judged {
  const rows = floodedRows(results, "kmmr", 1);
  const misses = rows.filter(isMiss);
  const beside = missesBesideDefences(results, 1);
  const findings =
    rows.length === 0 ? [] : [`Within ${HOLDS}x in ${rows.length - misses.length} of ${rows.length} cells.`];
  findings.push(...missesText(misses), ...besideText(beside));
  misses.push(...beside);
  const changes = misses.flatMap((row) => usualChange(row) ?? []);
  if (changes.length > 0) {
    findings.push(
      `In ${changes.length} of the ${misses.length} misses the leader was replaced within the window, and in ${changes.filter(({ growth }) => growth <= HOLDS).length} of those the time was within ${HOLDS}x from then on. They count as misses all the same.`,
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

/** How KmMR fares by what the victim's link drops. */
function lossText(rows: readonly Row[]): string[] {
  const bands = [
    [`less than ${percentText(LOSS_NONE)}`, 0, LOSS_NONE],
    [`${percentText(LOSS_NONE)} to ${percentText(LOSS_MAX)}`, LOSS_NONE, LOSS_MAX],
    [`${percentText(LOSS_MAX)} or more, which is not judged`, LOSS_MAX, Number.POSITIVE_INFINITY],
  ] as const;
  return bands.flatMap(([name, from, to]) => {
    const own = rows.filter(({ cells }) => cells.kmmr!.loss >= from && cells.kmmr!.loss < to);
    if (own.length === 0) return [];
    const growths = own.map(({ cells }) => cells.kmmr!.growth);
    return `Where the link drops ${name}: within ${HOLDS}x in ${own.length - own.filter(isMiss).length} of ${own.length} cells (${timesRangeText(growths)}).`;
  });
}

function secondScenario(results: Results): Judged {
  const rows = floodedRows(results, "kmmr", 2);
  const passing = rows.filter(({ cells }) => cells.kmmr!.loss < LOSS_MAX);
  const misses = passing.filter(isMiss);
  const ends = sweepsOf(results, "kmmr")
    .filter(([row]) => row!.scenario === 2)
    .map((sweep) => {
      const beyond = sweep.findIndex(isMiss);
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
  const goal = `Scenario 2: the same, as long as votes can pass the victim's link of ${results.linkMbit} Mbit/s at all, here: while it drops less than ${percentText(LOSS_MAX)} of all packets`;
  const more = missesBesideDefences(results, 2);
  const findings = [...lossText(rows), ...ends, ...lanes, ...missesText(misses), ...besideText(more)];
  return { goal, outcome: outcomeOf(passing, [...misses, ...more]), findings };
}

function duration({ parts, machine, usualRun }: Results): Judged {
  const goal = `A run of all takes at most ${RUN_MAX_MINUTES} minutes`;
  const allS = Object.values(parts).reduce((sum, part) => sum + part.durationS, 0);
  const all = `What is here took ${Math.ceil(allS / 60)} min`;
  if (usualRun === undefined)
    return { goal, outcome: NOT_MEASURED, findings: [`${all}, and is not of a run of all without options.`] };
  const { durationS, commit, isWhole } = usualRun;
  const minutes = Math.ceil(durationS / 60);
  return {
    goal,
    outcome: isWhole && minutes <= RUN_MAX_MINUTES ? "reached" : "missed",
    findings: [
      `\`npm run experiments\` took ${minutes} min on ${machine.processors} processors (commit ${commit ?? "unknown"}), and ${isWhole ? "measured every cell" : UNFINISHED}. It leaves repetitions out so as to end in time.`,
      ...(allS > durationS + 60 ? [`Some parts were measured again since. ${all}.`] : []),
    ],
  };
}

/** One for each goal. */
export function verdictOf(results: Results): Judged[] {
  return [firstScenario, secondScenario, besideEtcd, duration].map((judge) => judge(results));
}
