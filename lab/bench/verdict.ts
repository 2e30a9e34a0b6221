/** From what was measured of a case to whether its goal is reached, and the words for that. */
import { CASES, type Case, type CaseName, caseNames } from "./cases.ts";

/** Something of each cluster that ran. */
export type Both<T> = { kmmr?: T; etcd?: T };

/** The same for each cluster. */
export function mapBoth<T, U>({ kmmr, etcd }: Both<T>, map: (one: T) => U): Both<U> {
  return { ...(kmmr !== undefined && { kmmr: map(kmmr) }), ...(etcd !== undefined && { etcd: map(etcd) }) };
}

/** What was measured of a case. */
export interface Finding {
  readonly name: CaseName;
  /** In the unit of the case. */
  readonly rounds: readonly Both<number>[];
  /** Requests that failed, and rounds in which none was answered. */
  readonly failed?: Both<number>;
  readonly note?: string;
  /** Why the figures cannot be held against the goal. */
  readonly doubt?: string | undefined;
}

/** A case with the figures of its middle round. */
export interface Verdict extends Case, Both<number> {
  readonly name: CaseName;
  readonly outcome: "reached" | "missed" | "not judged";
  /** The goal in the unit of the case. */
  readonly bound: number | undefined;
  readonly notes: string;
}

/** Only figures of one round are compared, so that drift cancels out. Of two middle rounds the worse one counts. */
export function judge({ name, rounds, failed, note, doubt }: Finding): Verdict {
  const { goal, unit }: Case = CASES[name];
  const scoreOf = ({ kmmr, etcd }: Both<number>) =>
    goal.isOfEtcd && kmmr !== undefined && etcd ? kmmr / etcd : (kmmr ?? etcd ?? 0);
  const sign = goal.relation === "≤" ? 1 : -1;
  const bestFirst = rounds.toSorted((one, other) => sign * (scoreOf(one) - scoreOf(other)));
  const middle = bestFirst[Math.floor(rounds.length / 2)] ?? {};
  const bound = goal.isOfEtcd ? (middle.etcd ? goal.limit * middle.etcd : undefined) : goal.limit;
  const isWithin = (round: Both<number>) => sign * scoreOf(round) <= sign * goal.limit;
  const verdict = (outcome: Verdict["outcome"], why?: string): Verdict => {
    const notes = [note, why].filter(Boolean).join("; ");
    return { name, ...CASES[name], ...middle, outcome, bound, notes };
  };
  if (failed?.kmmr) return verdict("missed", `failures of KmMR: ${failed.kmmr}`);
  if (doubt !== undefined) return verdict("not judged", doubt);
  if (failed?.etcd && goal.isOfEtcd) return verdict("not judged", `failures of etcd: ${failed.etcd}`);
  // Nothing here costs nothing: 0 is what a system without /proc gives.
  if (!middle.kmmr || bound === undefined) return verdict("not judged", "a figure is missing");
  const scores = bestFirst.map((round) => formatFigure(scoreOf(round), goal.isOfEtcd ? "x" : unit));
  const isClear = rounds.every((round) => isWithin(round) === isWithin(middle));
  const spread = isClear ? undefined : `rounds disagree: ${scores[0]} to ${scores.at(-1)}`;
  return verdict(isWithin(middle) ? "reached" : "missed", spread);
}

/** In the order of the cases; of one that was measured again the last finding counts. */
export function judgeAll(findings: readonly Finding[]): Verdict[] {
  return caseNames.flatMap((name) => findings.findLast((one) => one.name === name) ?? []).map(judge);
}

/** Such as "3 of 5 goals reached, 2 missed". */
export function headline(verdicts: readonly Verdict[]): string {
  if (verdicts.length === 0) return "No case with a goal was measured";
  const count = (outcome: string) => verdicts.filter((one) => one.outcome === outcome).length;
  const others = ["missed", "not judged"].filter(count).map((outcome) => `, ${count(outcome)} ${outcome}`);
  return `${count("reached")} of ${verdicts.length} goals reached${others.join("")}`;
}

const withUnit = (text: string, unit: Case["unit"]) =>
  text + (unit === "x" || unit === "/s" ? "" : " ") + unit;

function formatFigure(value: number | undefined, unit: Case["unit"]): string {
  if (value === undefined || !Number.isFinite(value)) return "-";
  return withUnit(
    value >= 100 ? Math.round(value).toLocaleString("en-US") : value.toFixed(value >= 10 ? 1 : 2),
    unit,
  );
}

/** The figures of a verdict as terminal, page and document print them. */
export function wordsOf({ kmmr, etcd, unit, goal }: Verdict) {
  return {
    kmmr: formatFigure(kmmr, unit),
    etcd: formatFigure(etcd, unit),
    ratio: formatFigure(kmmr !== undefined && etcd ? kmmr / etcd : undefined, "x"),
    goal: `${goal.relation} ${goal.isOfEtcd ? `${goal.limit}x etcd` : withUnit(String(goal.limit), unit)}`,
  };
}
