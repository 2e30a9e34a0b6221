/** How often each cell was measured, and what a change of leader cost, as parts of the page. */
import { formatMs } from "../bench/report.ts";
import type { Block } from "./document.ts";
import { floodedRows } from "./judged.ts";
import { NEAR } from "./limits.ts";
import { membersOf, type PartName, type Results, type Row, rowsOf, SYSTEMS, TITLES } from "./results.ts";
import type { System } from "./subject.ts";
import { floodText, timesText } from "./words.ts";

const OF_SHORT_FLOODS: readonly PartName[] = ["sweep", "sizes", "floods", "bft-smart"];

/** Such as "30 cells once, 2 cells 5 times". */
function runsText(rows: readonly Row[], system: System): string {
  const runs = rows.flatMap(({ cells }) => cells[system]?.runs ?? []).sort((a, b) => a - b);
  const each = [...Map.groupBy(runs, (count) => count)].map(
    ([count, { length }]) =>
      `${length} ${length === 1 ? "cell" : "cells"} ${count === 1 ? "once" : `${count} times`}`,
  );
  return each.join(", ") || "-";
}

/** What has how many runs, and which clusters were not warm. */
export function runsBlocks(results: Results): Block[] {
  const rows = rowsOf(results, ...OF_SHORT_FLOODS);
  if (rows.length === 0) return [];
  const groups = Map.groupBy(rows, ({ flood, hasLane, masters }) => {
    const isSwept = flood === null || (flood === "datagrams" && !hasLane);
    return `${isSwept ? "datagrams at every rate" : "other floods, and the lane"}, n = ${masters}`;
  });
  const lines = [...groups].map(([name, own]) => [name, ...SYSTEMS.map((system) => runsText(own, system))]);
  const cold = Object.entries(results.parts).flatMap(([name, { points }]) =>
    points
      .filter(({ isWarm }) => !isWarm)
      .map(({ system, masters }) => `${TITLES[system]} with n = ${membersOf(system, masters)} in "${name}"`),
  );
  return [
    {
      text: `Not every cell can be measured five times within an hour. What time is left goes to KmMR's cells between ${NEAR.from}x and ${NEAR.to}x of calm, those with fewest runs first; every run counts. So often each was measured:`,
    },
    {
      table: [["what", ...SYSTEMS.map((system) => TITLES[system])], ...lines],
      wordColumns: 1 + SYSTEMS.length,
    },
    ...(cold.length === 0
      ? []
      : [
          {
            text: `The time for warming up was over before these were known to be warm, so their first floods may look worse, and their calm may be longer, than later on: ${[...new Set(cold)].join("; ")}.`,
          },
        ]),
  ];
}

/** The floods of scenario 1 in which a leader was replaced. */
export function changesSection(results: Results): Block[] {
  const long = rowsOf(results, "long");
  const lines = SYSTEMS.flatMap((system) =>
    [...floodedRows(results, system, 1), ...long].flatMap((row) => {
      const cell = row.cells[system];
      if (cell?.change === undefined) return [];
      const { runs, tookMs, lastingMs, growth } = cell.change;
      const figures = [timesText(cell.growth), formatMs(tookMs), formatMs(lastingMs), timesText(growth)];
      return [
        [
          TITLES[system],
          floodText(row),
          String(row.masters),
          String(row.windowMs / 1_000),
          ...figures,
          `${runs} of ${cell.runs}`,
        ],
      ];
    }),
  );
  if (lines.length === 0) return [];
  const header = [
    "system",
    "flood at the leader",
    "n",
    "window, s",
    "all of it, of calm",
    "the change, ms",
    "afterwards, ms",
    "of calm",
    "runs with a change",
  ];
  return [
    { heading: "Where a flooded leader is replaced", level: 2 },
    {
      text: 'In scenario 1 a change of leader is paid once, and weighs the more the shorter the window is. "The change" lasts from the start of the flood until a master names another leader and every work node has had an answer since; it is looked for ten times a second, so it is up to 0.3 s too long. "Afterwards" is the consensus time from then on, while the flood goes on. All systems are treated alike; a flood that is not listed saw no change through, or is one of the defences below within its window.',
    },
    { table: [header, ...lines], wordColumns: 2 },
  ];
}
