/** Figures of the experiments as the page says them. */
import { formatMs } from "../bench/report.ts";
import { type Cell, type Row, UNLIMITED_MBIT } from "./results.ts";

export const NOT_MEASURED = "not measured";

/** Such as "a, b, and c". */
export function listed(names: readonly string[]): string {
  return new Intl.ListFormat("en").format(names);
}

/** Such as "1.4x" and "1,200x". */
export function timesText(ratio: number): string {
  const digits = ratio < 0.1 ? 2 : ratio < 10 ? 1 : 0;
  return `${ratio.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits })}x`;
}

/** Such as "0.5x to 0.8x", or "22x" where all come to the same. */
export function timesRangeText(ratios: readonly number[]): string {
  return [...new Set([Math.min(...ratios), Math.max(...ratios)].map(timesText))].join(" to ");
}

/** The mean in ms. */
export function meanText({ meanMs, isAtLeast }: Cell): string {
  return `${isAtLeast ? "over " : ""}${formatMs(meanMs)}`;
}

/** The same with the spread of its repetitions. */
export function spreadText(cell: Cell): string {
  const spread = cell.runs > 1 ? ` (${formatMs(cell.lowMs)} to ${formatMs(cell.highMs)})` : "";
  return `${meanText(cell)}${spread}${cell.hasNewLeader ? " †" : ""}`;
}

/** What an attacker may send. */
export function rateText(allowedMbit: number): string {
  return allowedMbit === UNLIMITED_MBIT ? "full rate" : `${allowedMbit} Mbit/s`;
}

/** Such as "12 %". */
export function percentText(share: number): string {
  return `${(100 * share).toFixed(0)} %`;
}

/** Such as "syn" and "datagrams at 100 Mbit/s". */
export function floodText({ flood, allowedMbit }: Row): string {
  return flood === "datagrams" ? `${flood} at ${rateText(allowedMbit)}` : `${flood}`;
}

/** Such as "n = 4, leader, datagrams at 100 Mbit/s". */
export function placeText({ masters, victim, flood, allowedMbit }: Row): string {
  return `n = ${masters}, ${victim}, ${flood} at ${rateText(allowedMbit)}`;
}
