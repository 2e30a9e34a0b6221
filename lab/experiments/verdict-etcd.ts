/** The paper's figure: KmMR beside an etcd that stands still. */
import { formatMs } from "../bench/report.ts";
import { floodedRows, type Judged, outcomeOf, standsStill, standstillText, sweepsOf } from "./judged.ts";
import { membersOf, type Results, type Row, rowsOf } from "./results.ts";
import { meanText, placeText, rateText, timesRangeText, timesText } from "./words.ts";

const GAIN = 1_000;

/** How many times shorter KmMR's time is than etcd's, in a row that has both. */
function gainOf({ cells }: Row): number {
  return cells.etcd!.meanMs / cells.kmmr!.meanMs;
}

/** Then the ratio of their times hangs on how many requests slipped through. */
const bothWaited = ({ cells }: Row) => cells.etcd!.isAtLeast && cells.kmmr!.isAtLeast;

/** How the two compare in these rows. */
export function gainsText(rows: readonly Row[]): string {
  const gains = rows.filter((row) => !bothWaited(row)).map(gainOf);
  const waited = rows.filter(bothWaited);
  const longer = waited.filter((row) => gainOf(row) < 1).length;
  return [
    ...(gains.length === 0 ? [] : [`in ${gains.length} its time is ${timesRangeText(gains)} that of KmMR`]),
    ...(waited.length === 0
      ? []
      : [
          `in ${waited.length} both still waited at the end, with KmMR's time the longer one in ${longer} of those`,
        ]),
  ].join(", and ");
}

/** The most that a long flood in scenario 1 shows, and what keeps it there. */
function ceiling(results: Results): string[] {
  const rows = rowsOf(results, "long").filter(({ scenario }) => scenario === 1);
  const ofEtcd = rows.filter(({ cells }) => cells.etcd !== undefined);
  if (ofEtcd.length === 0) return [];
  const each = ofEtcd.map(
    ({ allowedMbit, windowMs, cells }) =>
      `${rateText(allowedMbit)} for ${windowMs / 1_000} s: ${meanText(cells.etcd!)} ms${cells.etcd!.hasNewLeader ? " †" : ""}`,
  );
  const findings = [`etcd's leader under longer floods in scenario 1: ${each.join("; ")}.`];
  const lostRows = ofEtcd.filter(({ cells }) => cells.etcd!.hasNewLeader);
  // A rate does not last if a longer flood of it cost the leader.
  const kept = ofEtcd.filter((row) => !lostRows.some(({ allowedMbit }) => allowedMbit === row.allowedMbit));
  const slowest = kept.toSorted((a, b) => b.cells.etcd!.meanMs - a.cells.etcd!.meanMs)[0];
  if (slowest === undefined) return [...findings, "At none of these rates did it always keep its leader."];
  const calmMs = rows.find(({ cells }) => cells.kmmr !== undefined)?.cells.kmmr?.calmMs;
  if (calmMs === undefined) return findings;
  const { meanMs, isAtLeast } = slowest.cells.etcd!;
  const most = `The ceiling of what lasts: of the rates that never cost it its leader, etcd was slowest at ${rateText(slowest.allowedMbit)} for ${slowest.windowMs / 1_000} s, ${isAtLeast ? "over " : ""}${timesText(meanMs / calmMs)} KmMR's calm of ${formatMs(calmMs)} ms.`;
  if (meanMs / calmMs >= GAIN) return [...findings, most];
  const lost = lostRows.length;
  const stronger =
    lost === 0
      ? "It did so in none of these floods."
      : `In ${lost} of these ${ofEtcd.length} floods another one led afterwards (†).`;
  return [
    ...findings,
    `${most} For ${GAIN}x each of its requests would have to take ${((GAIN * calmMs) / 1_000).toFixed(1)} s. But a leader of etcd steps down when it has not heard from a majority for an election time-out, 1 s, and then the flood is at a master that nobody needs. ${stronger}`,
  ];
}

export function besideEtcd(results: Results): Judged {
  const begins = sweepsOf(results, "etcd").map((sweep) => {
    const { masters, scenario, victim } = sweep[0]!;
    return {
      who: `${membersOf("etcd", masters)} of etcd`,
      text: `scenario ${scenario}, ${victim}: ${standstillText(sweep, "etcd")}`,
    };
  });
  const findings = [...Map.groupBy(begins, ({ who }) => who)].map(
    ([who, own]) => `${who}, under short floods: ${own.map(({ text }) => text).join("; ")}.`,
  );
  const hasBoth = ({ cells }: Row) => cells.etcd !== undefined && cells.kmmr !== undefined;
  const isStill = (row: Row) => standsStill(row, "etcd");
  const still = floodedRows(results, "etcd").filter(hasBoth).filter(isStill);
  for (const [scenario, own] of Map.groupBy(still, (row) => row.scenario)) {
    findings.push(
      `Under short floods in scenario ${scenario} etcd stands still in ${own.length} of the cells: ${gainsText(own)}.`,
    );
  }
  const long = rowsOf(results, "long").filter(hasBoth);
  for (const row of long) {
    const { etcd, kmmr } = row.cells;
    const says = bothWaited(row) ? "both still waited at the end" : timesText(gainOf(row));
    findings.push(
      `Over ${row.windowMs / 1_000} s in scenario ${row.scenario} (${placeText(row)}): etcd ${meanText(etcd!)} ms, KmMR ${meanText(kmmr!)} ms: ${says}.`,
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
  return { goal, outcome: outcomeOf(judged, misses), findings: [...findings, ...ceiling(results)] };
}
