/** What the verdicts on all goals are made of. */
import { STANDSTILL } from "./limits.ts";
import { type Results, type Row, rowsOf, type Scenario } from "./results.ts";
import type { System } from "./subject.ts";
import { NOT_MEASURED, rateText } from "./words.ts";

export interface Judged {
  readonly goal: string;
  readonly outcome: "reached" | "missed" | typeof NOT_MEASURED;
  readonly findings: readonly string[];
}

export const outcomeOf = (judged: readonly unknown[], misses: readonly unknown[]): Judged["outcome"] =>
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
export function sweepsOf(results: Results, system: System): Row[][] {
  const rows = rowsOf(results, "sweep", "sizes").filter(
    (row) => row.flood !== null && row.cells[system] !== undefined,
  );
  return [
    ...Map.groupBy(rows, ({ masters, scenario, victim }) => `${masters} ${scenario} ${victim}`).values(),
  ];
}

/** A window cuts all times off: where calm is slow, a cluster that answers nothing would else not count. */
export function standsStill({ cells, windowMs }: Row, system: System): boolean {
  const { growth, meanMs } = cells[system]!;
  return growth >= STANDSTILL || meanMs >= windowMs / 2;
}

/** The lowest rate from which on a system stands still, as long as rates rise. */
export function standstillText(sweep: readonly Row[], system: System): string {
  const still = sweep.map((row) => standsStill(row, system));
  const from = still.indexOf(true);
  if (from < 0) return "no standstill at any rate";
  const moving = sweep.slice(from).filter((_, at) => !still[from + at]);
  const but =
    moving.length === 0 ? "" : ` (but not at ${moving.map((row) => rateText(row.allowedMbit)).join(", ")})`;
  return `a standstill from ${rateText(sweep[from]!.allowedMbit)} on${but}`;
}
